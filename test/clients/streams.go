package clients

import "context"

// Streams is Kafka Streams. Its program has only one command:
//
//	rekey BOOTSTRAP TOPIC
var Streams = Library{Name: "streams", tools: Java.tools,
	install: "mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars && javac -cp 'jars/*' Rekey.java",
	run:     append(java[:len(java)-1:len(java)-1], "Rekey")}

// Rekey starts a program with Kafka Streams that gives each record of a topic a new key. So it creates the topic
// TOPIC-all-repartition, and deletes from it what it has read. When ctx ends, it is killed.
func Rekey(ctx context.Context, bootstrap, topic string) (*Untuned, error) {
	return Streams.untuned(ctx, "rekey", []string{bootstrap}, topic, func(string) {})
}
