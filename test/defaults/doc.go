// Package defaults tests that Oncegate is never worse than Kafka alone.
//
// Real client libraries run with nothing set but their bootstrap server, on real Kafka with node
// ids from 1001. Each library has an Oncegate of its own, and a twin that gets the same messages
// and goes straight to Kafka. Both go through everyday situations, and referee.go compares what
// they have suffered. If only brokers fail, the producer behind Oncegate must suffer nothing. Only
// -full compares order, last values and waits, and has a distant Kafka.
//
// The situations are a backlog under a quota, a rolling restart, an added and a replaced broker, too few replicas, and
// restarts of Oncegate under a consumer group. distance_test.go has elections, killed and frozen leaders, and cut
// connections: without a rule, with ids in memory, and with ids in Redis.
//
// around_test.go has what stands around producers: consumers, admin clients and Kafka Streams.
// down_test.go has programs that must connect while brokers are down. It needs root.
//
//	go test ./test/defaults                        # some libraries, each situation once
//	go test ./test/defaults -full                  # all libraries and situations, each more often
//	go test ./test/defaults -only sarama,kafkajs   # these libraries
//
// ONCEGATE_TEST_BINARY may name another build of Oncegate.
package defaults
