// Package pods installs the chart in a Kubernetes cluster, and runs producers in real pods. Kafka
// and the faults are in the test's own process and its children. run.sh starts the tests.
package pods
