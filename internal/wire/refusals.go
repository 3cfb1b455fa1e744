package wire

// NeverStored reports whether a broker returns this error for a batch only before it appends it
// (Kafka's ReplicaManager.appendRecords and UnifiedLog.append). Then the batch is not stored.
// After any other error it may be.
func NeverStored(code int16) bool {
	switch code {
	case 2, // CORRUPT_MESSAGE
		3,   // UNKNOWN_TOPIC_OR_PARTITION
		10,  // MESSAGE_TOO_LARGE
		17,  // INVALID_TOPIC_EXCEPTION
		18,  // RECORD_LIST_TOO_LARGE
		19,  // NOT_ENOUGH_REPLICAS
		21,  // INVALID_REQUIRED_ACKS
		29,  // TOPIC_AUTHORIZATION_FAILED
		31,  // CLUSTER_AUTHORIZATION_FAILED
		32,  // INVALID_TIMESTAMP
		35,  // UNSUPPORTED_VERSION
		42,  // INVALID_REQUEST
		43,  // UNSUPPORTED_FOR_MESSAGE_FORMAT
		44,  // POLICY_VIOLATION
		48,  // INVALID_TXN_STATE
		49,  // INVALID_PRODUCER_ID_MAPPING
		76,  // UNSUPPORTED_COMPRESSION_TYPE
		87,  // INVALID_RECORD
		90,  // PRODUCER_FENCED
		100, // UNKNOWN_TOPIC_ID
		120: // TRANSACTION_ABORTABLE
		return true
	}
	return false
}
