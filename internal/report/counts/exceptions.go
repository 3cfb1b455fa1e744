package counts

// Exception is one of the limits in docs/reference/limits.md that Oncegate can detect when they happen.
type Exception uint8

// These are the exceptions. With OtherPartition to Unreadable, the message is probably stored twice.
const (
	OtherPartition Exception = iota
	OtherClient
	TooLate
	NewerValue
	StoppedWaiting
	Resent
	Unreadable
	Deleted
	TooFewReplicas
	UnknownOffset
	Overtaken
)

// IsDuplicate reports whether the message is probably stored twice.
func (e Exception) IsDuplicate() bool { return e <= Unreadable }

// Words holds the texts that tell a user about an exception.
type Words struct {
	Name         string // in metrics and JSON
	What, Remedy string // the notice
	// Unprotected says why the client's retries are not protected. It is empty if most of them are.
	Unprotected string
	Mild        bool // nothing is lost or stored twice by mistake, so the log does not warn
}

// Exceptions has the words for each Exception.
var Exceptions = [...]Words{
	OtherPartition: {
		Name:        "other_partition",
		What:        "a client got no acknowledgement for a message, and sent an equal one to another partition; such a retry is stored twice",
		Remedy:      "give each message a record key and use a partitioner that hashes it, or name a fixed partition, or give the messages ids and set a rule",
		Unprotected: "has sent retries to another partition",
	},
	OtherClient: {
		Name:        "other_client",
		What:        "a new client sent a message for which another client got no acknowledgement; such a retry is stored twice",
		Remedy:      "if your program makes a new producer for a retry, set a fixed client id; if the retry comes from another host or user, give the messages ids and set a rule",
		Unprotected: "has retried messages of another client",
	},
	TooLate: {
		Name:   "too_late",
		What:   "a client sent an unacknowledged message again after IN_DOUBT_TTL had passed; such a retry is stored twice",
		Remedy: "raise IN_DOUBT_TTL, or give the messages ids and set a rule",
	},
	NewerValue: {
		Name:   "newer_value",
		What:   "a client sent an unacknowledged message again after a newer value of its record key; it is stored twice, so that the last value sent is the last in Kafka",
		Remedy: "after an error, send the failed values again in their order, before any new one; or give the messages ids and set a rule",
	},
	StoppedWaiting: {
		Name:   "stopped_waiting",
		What:   "a client sent an equal message while it was still waiting for the acknowledgement of the first; such a retry is stored twice",
		Remedy: "use the library's timeout instead of your own; in kafkajs, set enforceRequestTimeout: false; or give the messages ids and set a rule",
	},
	Resent: {
		Name:        "resent",
		What:        "after a failure, a client sent messages again that were acknowledged already; they are stored twice",
		Remedy:      "give the messages ids and set a rule, such as IDEMPOTENCY_KEYS='TOPIC json:id enforce'; 'oncegate audit --topic TOPIC --suggest' looks for an id",
		Unprotected: "has sent acknowledged messages again",
	},
	Unreadable: {
		Name:   "unreadable",
		What:   "a client sent an unacknowledged message again, and Oncegate could not read from the topic whether it is stored; such a retry may be stored twice",
		Remedy: "give the user that the brokers see READ on the topic",
	},
	Deleted: {
		Name:   "deleted",
		What:   "a client sent a message again that Kafka has deleted; its id is still known, so it is acknowledged and not stored",
		Remedy: "if it is to be stored again, give it a new id or the header oncegate-again",
	},
	TooFewReplicas: {
		Name:   "too_few_replicas",
		What:   "a client with acks=1 got errors that Kafka alone would not give: Oncegate asks for acks=all, and too few replicas are in sync",
		Remedy: "repair the topic's replicas; RAISE_ACKS=off keeps acks=1 on topics without an enforced rule",
	},
	UnknownOffset: {
		Name:   "unknown_offset",
		What:   "a client sent messages again, and their acknowledgement has the offset -1; its library may report wrong offsets",
		Remedy: "don't rely on the offset of a message that was sent again",
		Mild:   true,
	},
	Overtaken: {
		Name:   "overtaken",
		What:   "on a compacted topic, a producer stored a new value, and then repeated one that was stored earlier; the repeat is skipped, so if this is a job that runs again, its record key may end with an old value",
		Remedy: "for a job that runs again, add precaution=on to the rule, and run it once more with the header oncegate-again; if these are late repeats, all is well",
	},
}

// SlowReplicaText is the notice for a client with acks=1 that has waited for seconds. Oncegate can't see what the leader
// has waited for, so the text says "probably".
const SlowReplicaText = "a client with acks=1 has waited for seconds, probably for a replica: Oncegate raises its acks to all, and Kafka needs about ten seconds to drop a dead follower"
