package telemetry

import (
	"slices"
	"strings"
	"time"
)

// This file says what the page does with each warning and error in the log, unless it is a notice from the start.
// TestEachWarningReachesThePage fails for one that neither list has.

// logKind is a row of logKinds.
type logKind struct {
	noticeKind
	what    string // replaces the message, whose part after the colon becomes the detail
	remedy  string // "" if the message has it, after a semicolon
	endedBy string // the log line that ends the notice
	// needsClientID makes the notice mere information unless a client has named itself. Port scanners don't.
	needsClientID bool
}

// stillRecurs ends a notice about an error that is logged again and again while it lasts.
var stillRecurs = quietFor(time.Minute)

// logKinds has the warnings that become notices. The first row that fits counts.
var logKinds = []logKind{
	// Clients that don't get in.
	{
		noticeKind: noticeKind{"closed a client connection: a TLS ClientHello", WritesFail, "", stillRecurs},
		what:       "a client uses TLS, but Oncegate's port does not, so all its writes fail",
		remedy:     "switch TLS and SASL off in that client (security.protocol=PLAINTEXT), since Oncegate has its own settings for Kafka; or give Oncegate a certificate with LISTEN_TLS_CERT_FILE",
	},
	{noticeKind: noticeKind{"closed a client connection: its TLS handshake failed", WritesFail, "", stillRecurs}},
	{
		noticeKind: noticeKind{"closed a client connection: refused by Oncegate, not by the broker", Info, "", isQuiet},
		remedy:     "if clients may send that request, add it to LISTEN_ADMIN_REQUESTS",
	},
	{
		noticeKind: noticeKind{"closed a client connection: Oncegate refuses a request with the unknown api key", Info, "", isQuiet},
		remedy:     "let that client talk to Kafka itself, or update Oncegate",
	},
	{
		noticeKind:    noticeKind{"closed a client connection: ", WritesFail, "", stillRecurs},
		what:          "Oncegate closes a client's connections, since it can't take its requests",
		remedy:        "correct the client, or the setting that the reason names; if this is no Kafka client, keep it away from Oncegate's ports",
		needsClientID: true,
	},
	{
		noticeKind: noticeKind{"refused a client's SASL login", WritesFail, "", stillRecurs},
		what:       "a client logs in with SASL, but Oncegate's port has no login, so all its writes fail",
		remedy:     "switch SASL off in that client, since Oncegate logs in to Kafka itself; or set LISTEN_SASL_FILE",
	},
	{
		noticeKind: noticeKind{"refused a client: ", WritesFail, "", stillRecurs},
		what:       "a client can't log in to Oncegate, so all its writes fail",
		remedy:     "compare the client's user, password and mechanism with LISTEN_SASL_FILE",
	},
	{
		noticeKind: noticeKind{"refused a client connection: ", WritesFail, "", stillRecurs},
		what:       "Oncegate has too many connections, and refuses new ones",
		remedy:     "raise MAX_CONNECTIONS, or find the client that opens so many",
	},
	{noticeKind: noticeKind{"can't accept a client connection", WritesFail, "", stillRecurs}, remedy: "raise the limit of open files (ulimit -n)"},
	{
		noticeKind: noticeKind{"closed a redirected connection", WritesFail, "", stillRecurs},
		remedy:     "if the log's field destination is a bootstrap server of your cluster, add it to UPSTREAM_BROKERS",
	},
	{
		noticeKind: noticeKind{"closed a connection that does not speak HTTP", Info, "", isQuiet},
		remedy:     "if that was a producer, its writes fail: set its bootstrap server to LISTEN_ADDRESS",
	},
	{noticeKind: noticeKind{"refused by Oncegate, not by the broker", Info, "", isQuiet}},
	{
		noticeKind: noticeKind{"refused a transactional producer", WritesFail, "", stillRecurs},
		remedy:     "remove transactional.id from that producer, or use a Kafka that has transactions",
	},
	{
		noticeKind: noticeKind{"two brokers' node ids lead to the same port", Info, "", nil},
		what:       "two brokers' node ids lead to the same port, so one of them gets another port",
		remedy:     "give all pods of a gateway the same new BROKER_LISTEN_COUNT",
	},

	// Brokers.
	{noticeKind: noticeKind{"gave up on unanswered requests", WritesFail, ofKafka, quietFor(errorShownFor)}, remedy: kafkaRemedy},
	{
		noticeKind: noticeKind{"no producer id for a client's batch", WritesFail, ofKafka, quietFor(errorShownFor)},
		remedy:     "if it lasts, look at Kafka's controllers; 'oncegate check kafka' asks for a producer id",
	},
	{
		noticeKind: noticeKind{"closed a connection: ", WritesFail, "", stillRecurs},
		what:       "a broker's answer has broken the protocol, so Oncegate has closed a client's connection",
		remedy:     "if the broker is Apache Kafka, please report this",
	},
	{
		noticeKind: noticeKind{"the addresses in UPSTREAM_BROKERS now lead to another cluster", Info, "", quietFor(lossShownFor)},
		remedy:     "if this was not planned, check UPSTREAM_BROKERS",
	},
	{
		noticeKind: noticeKind{"the authentication of an upstream connection ends soon", Info, "", isQuiet},
		remedy:     "check Oncegate's credentials, or writes fail when the connection ends",
	},

	// Losses and duplicates.
	{
		noticeKind: noticeKind{"sequence reused", MayBeLost, "", quietFor(lossShownFor)},
		what:       "a client has sent other content under a sequence number that is stored; if these are new messages, they are lost",
		remedy:     "update the client's library; 'oncegate audit' shows what the topic has",
	},
	{
		noticeKind: noticeKind{"could not send a batch again that was in flight", MayBeLost, "", quietFor(lossShownFor)},
		remedy:     "its client has no acknowledgement, so let it send its failed messages again",
	},
	{
		noticeKind: noticeKind{"can't read from the topic whether a batch that Kafka calls out of order", NotProtected, "", isQuiet},
		remedy:     "give the user that the brokers see READ on the topic",
	},
	{
		noticeKind: noticeKind{"can't tell from the topic whether a batch is stored", NotProtected, "", isQuiet},
		remedy:     "give the user that the brokers see READ on the topic; UPSTREAM_AMBIGUOUS says what happens to such a batch",
	},

	// Ids.
	{noticeKind: noticeKind{"the ids of stored messages can't be read, so", NotProtected, "", windowIsWhole}},
	{noticeKind: noticeKind{"the shared store may evict ids", NotProtected, "", nil}},
	{noticeKind: noticeKind{"the shared store evicts ids", NotProtected, "", nil}},
	{noticeKind: noticeKind{"the shared store does not tell whether it may evict ids", Info, "", nil}},
	{noticeKind: noticeKind{"can't find the other nodes of the shared store's cluster", Info, "", nil}},
	// These are logged once. The writes that they refuse have a notice of their own.
	{noticeKind: noticeKind{"the shared store's cluster does not allow ASKING", Info, "", nil}},
	{noticeKind: noticeKind{"the shared store does not allow a command", Info, "", nil}},
	{noticeKind: noticeKind{"an id in the shared store can't be read", Info, "", nil}, remedy: "give Oncegate a database of its own"},
	{noticeKind: noticeKind{"the Schema Registry can't be reached through HTTPS_PROXY", Info, "", nil}},

	// STATE_DIR.
	{noticeKind: noticeKind{"STATE_DIR is too small", Info, "", nil}},
	{
		noticeKind: noticeKind{"STATE_DIR has *.journal files of 0.1.0", Info, "", isQuiet},
		remedy:     "delete these files",
	},
	{
		noticeKind: noticeKind{"the journal is not used, since Oncegate can't tell", NotProtected, "", nil},
		remedy:     "let Oncegate read /proc/sys/kernel/random/boot_id; systemd's ProcSubset=pid hides it",
	},
	{noticeKind: noticeKind{"the journal is damaged", NotProtected, "", isQuiet}, remedy: diskRemedy},
	{noticeKind: noticeKind{"a batch in the journal has a wrong checksum", NotProtected, "", isQuiet}, remedy: diskRemedy},
	{noticeKind: noticeKind{"can't read the brokers' ports from STATE_DIR", Info, "", isQuiet}, remedy: diskRemedy},
	{noticeKind: noticeKind{"can't write the brokers' ports to STATE_DIR", Info, "", nil}, remedy: stateDirRemedy},
	{noticeKind: noticeKind{"the ids can't be written to STATE_DIR now", Info, "", isQuiet}, remedy: stateDirRemedy},
	{noticeKind: noticeKind{"the start can't be noted", Info, "", nil}, remedy: stateDirRemedy},

	// Other files, and Oncegate itself.
	{
		noticeKind: noticeKind{"the TLS files have changed and can't be used", Info, "", nil},
		remedy:     fileRemedy,
		endedBy:    "the TLS files can be used again",
	},
	{
		noticeKind: noticeKind{"the TLS files for clients have changed and can't be used", Info, "", nil},
		remedy:     fileRemedy,
		endedBy:    "the TLS files for clients can be used again",
	},
	{
		noticeKind: noticeKind{"LISTEN_SASL_FILE has changed and can't be used", Info, "", nil},
		remedy:     fileRemedy,
		endedBy:    "LISTEN_SASL_FILE can be used again",
	},
	{
		noticeKind: noticeKind{"LISTEN_SASL_FILE has lines that may be meant in two ways", Info, "", isQuiet},
		remedy:     "'oncegate config' names the lines",
	},
	{noticeKind: noticeKind{"a key store has keys that its password does not open", Info, "", isQuiet}},
	{noticeKind: noticeKind{"an HTTP server stopped", Info, "", nil}, remedy: "restart Oncegate"},
}

const (
	diskRemedy     = "check the disk of STATE_DIR"
	stateDirRemedy = "make sure that STATE_DIR has room and can be written"
	fileRemedy     = "correct the files, which Oncegate reads again at the next connection; until then, it would not start again"
)

// unknownWarning is the kind of a warning that no list has. It gives no all-clear.
var unknownWarning = logKind{noticeKind: noticeKind{"", NotProtected, "", isQuiet}, remedy: "look at Oncegate's log"}

// leftToLog has the warnings that are no concern of the verdict, by how they begin. Each has its reason.
var leftToLog = []struct{ begins, why string }{
	{"stopped", "the process ends"},
	{"closing the journal failed", "the process ends"},
	{"a pod is admitted with warnings", "the injector has no page; the pod's sidecar repeats them"},
	{"the certificate can't be checked or renewed", "the injector has no page"},
	{"a connection has ended during its TLS handshake", "probes and load balancers open a port and close it"},
	{"closed a client connection: an HTTP request", "this is no Kafka client"},
	{"the broker refused a producer id of Oncegate's own", "the client's error is among the failing writes"},
	{"a rule refuses messages", "the client's error is among the failing writes"},

	// The page looks at the state itself, so that its notice ends with the outage.
	{"no broker has answered yet", "see kafkaSilentText"},
	{"no broker can be reached", "see kafkaSilentText"},
	{"a broker can't be reached", "see leaderLostText"},
	{"can't connect to the broker", "see leaderLostText"},
	{"no port is left for a broker", "see unboundText"},
	{"can't listen on a broker's port", "see unboundText"},
	{"the shared store can't be used", "see storeRefusesText"},
	{"the ids of stored messages can't be read yet", "see rebuildingText"},

	// These add the reason to a notice.
	{"batches without a producer id are forwarded without protection", "a client is not protected: it sends no producer id"},
	{"can't write to a dead-letter topic", "a dead-letter topic could not be written"},
	{"the Schema Registry gives no schema", registrySilent},
	{"the shared store has lost ", "the window of ids is shorter than IDEMPOTENCY_WINDOW"},
	{"the journal can't be written", "STATE_DIR lacks some of what Oncegate knows"},
	{"ids can't be written to STATE_DIR", "STATE_DIR lacks some of what Oncegate knows"},
	{"can't decode a batch that its client may send again", "Oncegate has forgotten some unacknowledged batches"},
	{"forgot batches that clients may still send again", "Oncegate has forgotten some unacknowledged batches"},
	{"can't read from the topic whether a batch is stored, so a retry", "Oncegate has forgotten some unacknowledged batches"},
}

func isLeftToLog(message string) bool {
	return slices.ContainsFunc(leftToLog, func(k struct{ begins, why string }) bool { return strings.HasPrefix(message, k.begins) })
}

// logKindOf returns the kind of a warning.
func logKindOf(message string) *logKind {
	for i := range logKinds {
		if strings.HasPrefix(message, logKinds[i].begins) {
			return &logKinds[i]
		}
	}
	return &unknownWarning
}

// kindEndedBy returns the kind of warning that a message ends, or nil.
func kindEndedBy(message string) *logKind {
	for i := range logKinds {
		if logKinds[i].endedBy == message && message != "" {
			return &logKinds[i]
		}
	}
	return nil
}
