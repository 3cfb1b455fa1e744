package model

import "github.com/oncegate/oncegate/dedup/produceerr"

// LateErrors returns the errors that a broker may give after it has appended a batch. It is written
// from Kafka's DelayedProduce and ReplicaManager, not from package produceerr.
func LateErrors(offset int64) []produceerr.Response {
	return []produceerr.Response{
		{Code: 7, Offset: -1},  // REQUEST_TIMED_OUT
		{Code: 20, Offset: -1}, // NOT_ENOUGH_REPLICAS_AFTER_APPEND
		{Code: 6, Offset: -1},  // NOT_LEADER_OR_FOLLOWER
		{Code: 56, Offset: -1}, // KAFKA_STORAGE_ERROR
		{Code: -1, Offset: -1}, // UNKNOWN_SERVER_ERROR
		{Code: 9999, Offset: -1},
		// UNKNOWN_TOPIC_OR_PARTITION. Only its offset tells it from a refusal. The worlds' logs count
		// from 0, and this one from 1: at offset 0, nothing tells them apart.
		{Code: 3, Offset: offset + 1},
	}
}

// Refusal is an error that a broker gives before it appends a batch: NOT_ENOUGH_REPLICAS.
var Refusal = produceerr.Response{Code: 19, Offset: -1}

// Misread is a planted bug: the error with this code is taken for a refusal. 0 plants none.
type Misread int16

// Misreadings names such bugs. A model check whose broker gives LateErrors has to find each.
var Misreadings = map[string]Misread{
	"REQUEST_TIMED_OUT is taken for a refusal":                 7,
	"NOT_ENOUGH_REPLICAS_AFTER_APPEND is taken for a refusal":  20,
	"NOT_LEADER_OR_FOLLOWER is taken for a refusal":            6,
	"an error that nobody knows is taken for a refusal":        9999,
	"UNKNOWN_TOPIC_OR_PARTITION is always taken for a refusal": 3,
}

// Of returns the meaning of an answer, with the bug.
func (m Misread) Of(a produceerr.Response) produceerr.Meaning {
	if m != 0 && a.Code == int16(m) {
		a.Code, a.Offset = Refusal.Code, Refusal.Offset
	}
	return produceerr.Of(a)
}
