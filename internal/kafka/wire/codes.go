package wire

import "github.com/IBM/sarama"

// These are sarama's error codes under Kafka's names, with the type that they have in messages.
// Only those are listed that Oncegate sends or reads. Package kafkaerr turns a code into an error.
const (
	None                         = int16(sarama.ErrNoError)
	OffsetOutOfRange             = int16(sarama.ErrOffsetOutOfRange)
	CorruptMessage               = int16(sarama.ErrInvalidMessage)
	UnknownTopicOrPartition      = int16(sarama.ErrUnknownTopicOrPartition)
	LeaderNotAvailable           = int16(sarama.ErrLeaderNotAvailable)
	NotLeaderOrFollower          = int16(sarama.ErrNotLeaderForPartition)
	RequestTimedOut              = int16(sarama.ErrRequestTimedOut)
	MessageTooLarge              = int16(sarama.ErrMessageSizeTooLarge)
	NetworkException             = int16(sarama.ErrNetworkException)
	InvalidTopicException        = int16(sarama.ErrInvalidTopic)
	RecordListTooLarge           = int16(sarama.ErrMessageSetSizeTooLarge)
	NotEnoughReplicas            = int16(sarama.ErrNotEnoughReplicas)
	NotEnoughReplicasAfterAppend = int16(sarama.ErrNotEnoughReplicasAfterAppend)
	InvalidRequiredAcks          = int16(sarama.ErrInvalidRequiredAcks)
	TopicAuthorizationFailed     = int16(sarama.ErrTopicAuthorizationFailed)
	GroupAuthorizationFailed     = int16(sarama.ErrGroupAuthorizationFailed)
	ClusterAuthorizationFailed   = int16(sarama.ErrClusterAuthorizationFailed)
	InvalidTimestamp             = int16(sarama.ErrInvalidTimestamp)
	UnsupportedSASLMechanism     = int16(sarama.ErrUnsupportedSASLMechanism)
	IllegalSASLState             = int16(sarama.ErrIllegalSASLState)
	UnsupportedVersion           = int16(sarama.ErrUnsupportedVersion)
	InvalidRequest               = int16(sarama.ErrInvalidRequest)
	UnsupportedForMessageFormat  = int16(sarama.ErrUnsupportedForMessageFormat)
	PolicyViolation              = int16(sarama.ErrPolicyViolation)
	OutOfOrderSequenceNumber     = int16(sarama.ErrOutOfOrderSequenceNumber)
	DuplicateSequenceNumber      = int16(sarama.ErrDuplicateSequenceNumber)
	InvalidProducerEpoch         = int16(sarama.ErrInvalidProducerEpoch)
	InvalidTxnState              = int16(sarama.ErrInvalidTxnState)
	InvalidProducerIDMapping     = int16(sarama.ErrInvalidProducerIDMapping)
	KafkaStorageError            = int16(sarama.ErrKafkaStorageError)
	SASLAuthenticationFailed     = int16(sarama.ErrSASLAuthenticationFailed)
	UnknownProducerID            = int16(sarama.ErrUnknownProducerID)
	UnsupportedCompressionType   = int16(sarama.ErrUnsupportedCompressionType)
	InvalidRecord                = int16(sarama.ErrInvalidRecord)
	ProducerFenced               = int16(sarama.ErrProducerFenced)
	UnknownTopicID               = int16(100) // sarama has no constant for it
	TransactionAbortable         = int16(120) // sarama has no constant for it
)
