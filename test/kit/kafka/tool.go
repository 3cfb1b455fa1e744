package kafka

import "os/exec"

// Java returns a command that runs one of Kafka's own tools, such as
// org.apache.kafka.tools.ConsoleProducer, in the cluster's version.
func (c *Cluster) Java(class string, args ...string) *exec.Cmd {
	return c.brokers[0].java(append([]string{class}, args...)...)
}
