// Package kafkaid names the ids that Kafka gives out. It imports nothing, so that the cores can use it.
package kafkaid

// TopicID tells a topic from an earlier one of the same name. Kafka has had such ids since 2.8.
type TopicID = [16]byte

// NoTopicID stands for the id of a topic that has none, or whose id is not known.
var NoTopicID TopicID
