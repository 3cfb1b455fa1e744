package produceerr

// Cause is what an error is about.
type Cause uint8

const (
	Other        Cause = iota // anything else, or no error
	Records                   // the records are corrupt, invalid or too large
	Topic                     // the topic's name is invalid, or the user may not write to it
	NoTopic                   // the broker doesn't know the topic or the partition
	NotLeader                 // another broker leads the partition
	SlowReplicas              // the leader has the batch, and its followers took too long
	LostReplicas              // the leader has the batch, and too few replicas are left
	Sequence                  // the sequence number is not the next one
	ProducerID                // the broker has forgotten the producer id, or treats it as transactional
	UserStamps                // the user may not write batches with a producer id
	TopicStamps               // the topic's message format has no producer ids, or lacks the batch's codec
)

// Retry says which clients send a batch again after an error.
type Retry uint8

const (
	Never     Retry = iota
	Sometimes       // some clients retry, and others give up
	Always
)

const duplicateSequence = 46

// causeOf returns what an error is about. beforeAppend is true if a broker gives the error before it appends
// the batch, whatever the slot holds. See KafkaApis.handleProduceRequest and UnifiedLog.append in Kafka's
// source.
func causeOf(code int16) (_ Cause, beforeAppend bool) {
	switch code {
	case 2, // CORRUPT_MESSAGE
		10, // MESSAGE_TOO_LARGE
		18, // RECORD_LIST_TOO_LARGE
		32, // INVALID_TIMESTAMP
		76, // UNSUPPORTED_COMPRESSION_TYPE
		87: // INVALID_RECORD
		return Records, true
	case 17, // INVALID_TOPIC_EXCEPTION
		29: // TOPIC_AUTHORIZATION_FAILED
		return Topic, true
	case 3, // UNKNOWN_TOPIC_OR_PARTITION; if the partition exists after all, it may have come after the append
		100: // UNKNOWN_TOPIC_ID
		return NoTopic, true
	case 19, // NOT_ENOUGH_REPLICAS
		21, // INVALID_REQUIRED_ACKS
		35, // UNSUPPORTED_VERSION
		42, // INVALID_REQUEST
		44: // POLICY_VIOLATION
		return Other, true
	case 31: // CLUSTER_AUTHORIZATION_FAILED
		return UserStamps, true
	case 43: // UNSUPPORTED_FOR_MESSAGE_FORMAT
		return TopicStamps, true
	case 48, // INVALID_TXN_STATE
		49,  // INVALID_PRODUCER_ID_MAPPING
		90,  // PRODUCER_FENCED
		120: // TRANSACTION_ABORTABLE
		return ProducerID, true
	case 47, // INVALID_PRODUCER_EPOCH
		59: // UNKNOWN_PRODUCER_ID
		return ProducerID, false
	case 45, // OUT_OF_ORDER_SEQUENCE_NUMBER
		duplicateSequence:
		return Sequence, false
	case 6: // NOT_LEADER_OR_FOLLOWER
		return NotLeader, false
	case 7: // REQUEST_TIMED_OUT
		return SlowReplicas, false
	case 20: // NOT_ENOUGH_REPLICAS_AFTER_APPEND
		return LostReplicas, false
	}
	return Other, false
}

// retryOf returns which clients send a batch again after an error.
func retryOf(code int16) Retry {
	switch code {
	case 3, // UNKNOWN_TOPIC_OR_PARTITION
		5,   // LEADER_NOT_AVAILABLE
		6,   // NOT_LEADER_OR_FOLLOWER
		7,   // REQUEST_TIMED_OUT
		13,  // NETWORK_EXCEPTION
		19,  // NOT_ENOUGH_REPLICAS
		20,  // NOT_ENOUGH_REPLICAS_AFTER_APPEND
		56,  // KAFKA_STORAGE_ERROR
		100: // UNKNOWN_TOPIC_ID
		return Always
	case 2, // CORRUPT_MESSAGE
		8,  // BROKER_NOT_AVAILABLE
		9,  // REPLICA_NOT_AVAILABLE
		74, // FENCED_LEADER_EPOCH
		75, // UNKNOWN_LEADER_EPOCH
		89: // THROTTLING_QUOTA_EXCEEDED
		return Sometimes
	case 14, 15, 16, 41, 70, 71, 72, 78, 80, 83, 84, 88, 103, 106, 133: // retriable, but meant for other requests
		return Sometimes
	}
	return Never
}

// PassesByItself reports whether an error ends once the partition has a working leader again. The writer waits such
// errors out. It handles errors about its own stamps too, and passes the rest on to the client.
func PassesByItself(code int16) bool {
	switch code {
	case 3, // UNKNOWN_TOPIC_OR_PARTITION, unless metadata confirms it
		5,   // LEADER_NOT_AVAILABLE
		6,   // NOT_LEADER_OR_FOLLOWER
		7,   // REQUEST_TIMED_OUT
		8,   // BROKER_NOT_AVAILABLE
		9,   // REPLICA_NOT_AVAILABLE
		13,  // NETWORK_EXCEPTION
		56,  // KAFKA_STORAGE_ERROR
		74,  // FENCED_LEADER_EPOCH
		75,  // UNKNOWN_LEADER_EPOCH
		100: // UNKNOWN_TOPIC_ID, unless metadata confirms it
		return true
	}
	return false
}

// DeniesLeading reports whether a broker says by an error that it does not lead the partition.
func DeniesLeading(code int16) bool {
	const timedOut, networkException = 7, 13
	return PassesByItself(code) && code != timedOut && code != networkException
}

// LacksReplicas reports whether an error is NOT_ENOUGH_REPLICAS or NOT_ENOUGH_REPLICAS_AFTER_APPEND.
func LacksReplicas(code int16) bool { return code == 19 || code == 20 }

// BlamesFollowers is LacksReplicas, or REQUEST_TIMED_OUT. A leader gives that after waiting in vain for its followers.
func BlamesFollowers(code int16) bool { return LacksReplicas(code) || code == 7 }

// RefusesCodec reports whether an error for a compressed batch is about its codec. UNSUPPORTED_FOR_MESSAGE_FORMAT can also be
// about a stamp, which the caller must rule out.
func RefusesCodec(code int16) bool { return code == 43 || code == 76 }

// IsTooLarge reports whether an error is MESSAGE_TOO_LARGE or RECORD_LIST_TOO_LARGE.
func IsTooLarge(code int16) bool { return code == 10 || code == 18 }
