package wire

// Kafka's error codes, under Kafka's names. Only those are listed that Oncegate sends or reads.
const (
	None                         = 0
	OffsetOutOfRange             = 1
	CorruptMessage               = 2
	UnknownTopicOrPartition      = 3
	LeaderNotAvailable           = 5
	NotLeaderOrFollower          = 6
	RequestTimedOut              = 7
	MessageTooLarge              = 10
	NetworkException             = 13
	InvalidTopicException        = 17
	RecordListTooLarge           = 18
	NotEnoughReplicas            = 19
	NotEnoughReplicasAfterAppend = 20
	InvalidRequiredAcks          = 21
	TopicAuthorizationFailed     = 29
	ClusterAuthorizationFailed   = 31
	InvalidTimestamp             = 32
	UnsupportedSASLMechanism     = 33
	IllegalSASLState             = 34
	UnsupportedVersion           = 35
	InvalidRequest               = 42
	UnsupportedForMessageFormat  = 43
	PolicyViolation              = 44
	OutOfOrderSequenceNumber     = 45
	DuplicateSequenceNumber      = 46
	InvalidProducerEpoch         = 47
	InvalidTxnState              = 48
	InvalidProducerIDMapping     = 49
	KafkaStorageError            = 56
	SASLAuthenticationFailed     = 58
	UnknownProducerID            = 59
	UnsupportedCompressionType   = 76
	InvalidRecord                = 87
	ProducerFenced               = 90
	UnknownTopicID               = 100
	TransactionAbortable         = 120
)
