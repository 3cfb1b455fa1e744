// Package restore puts messages from a dead-letter topic back into their own topic.
//
// The dead letters include true repeats, and copies of messages that are stored. Only an id can tell these from
// the messages that a wrong rule has left out. So the topic is searched for the letters' ids first.
//
// If the rule is right, but a sender has given two messages the same id, the parts that the rule compares tell them apart.
// The id and these parts together then serve as the id.
//
// A Request says what is wanted. A Survey reads both topics, and tells what would happen. Only a Writer changes anything.
package restore
