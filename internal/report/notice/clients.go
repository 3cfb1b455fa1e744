package notice

const aboutClients Section = "Clients and ports"

var (
	BadRequest = aboutClients.declare(Kind{
		Text:          "closed a client connection: …",
		Title:         "Oncegate closes a client's connections, since it can't take its requests",
		Remedy:        "correct the client, or the setting that the reason names; if this is no Kafka client, keep it away from Oncegate's ports",
		Level:         WritesFail,
		Ends:          QuietMinute,
		NeedsClientID: true,
		Help:          "[The reason](#why-a-clients-connection-was-closed) follows the colon",
	})
	ClientUsesTLS = aboutClients.declare(Kind{
		Text:   "closed a client connection: …",
		Title:  "a client uses TLS, but Oncegate's port does not, so all its writes fail",
		Remedy: "switch TLS and SASL off in that client (security.protocol=PLAINTEXT), or give Oncegate a certificate with LISTEN_TLS_CERT_FILE",
		Level:  WritesFail,
		Ends:   QuietMinute,
		Help:   "Set `security.protocol=PLAINTEXT` in that client, since Oncegate has its own settings for Kafka. Or give Oncegate a certificate with `LISTEN_TLS_CERT_FILE`",
	})
	ClientUsesHTTP = aboutClients.declare(Kind{
		Text:  "closed a client connection: …",
		Level: LogOnly, // this is no Kafka client
		Help:  "If the reason is an HTTP request: `ADMIN_ADDRESS` is for HTTP, `LISTEN_ADDRESS` for Kafka clients",
	})
	RequestForbidden = aboutClients.declare(Kind{
		Text:  "refused by Oncegate, not by the broker: the request would run with Oncegate's own rights; to allow it, add … to LISTEN_ADMIN_REQUESTS",
		Level: Info,
		Ends:  QuietHour,
		Help:  "See [what clients may do](../security.md#what-clients-may-do)",
	})
	ClosedAsForbidden = aboutClients.declare(Kind{
		Text:   "closed a client connection: " + RequestForbidden.Text,
		Remedy: "if clients may send that request, add it to LISTEN_ADMIN_REQUESTS",
		Level:  Info,
		Ends:   QuietHour,
		Help:   RequestForbidden.Help,
	})
	UnknownRequest = aboutClients.declare(Kind{
		Text:   "closed a client connection: Oncegate refuses a request with the unknown api key …: it would run with Oncegate's own rights",
		Remedy: "let that client talk to Kafka itself, or update Oncegate",
		Level:  Info,
		Ends:   QuietHour,
		Help:   RequestForbidden.Help,
	})
	HandshakeFailed = aboutClients.declare(Kind{
		Text:  "closed a client connection: its TLS handshake failed; clients need security.protocol=SSL, and with LISTEN_TLS_CLIENT_CA_FILE also a certificate of that authority",
		Level: WritesFail,
		Ends:  QuietMinute,
		Help:  "Correct the client's `security.protocol`. With `LISTEN_TLS_CLIENT_CA_FILE`, the client also needs a certificate",
	})
	HandshakeEnded = aboutClients.declare(Kind{
		Text:  "a connection has ended during its TLS handshake",
		Level: LogOnly, // probes and load balancers open a port and close it
		Help:  "Nothing, if a probe or a load balancer tries the port. A client may also end this way if it does not trust the certificate",
	})
	UnexpectedLogin = aboutClients.declare(Kind{
		Text:   "refused a client's SASL login, because Oncegate itself logs in to the brokers (UPSTREAM_SASL_MECHANISM): use security.protocol=PLAINTEXT or SSL in clients, or set LISTEN_SASL_FILE",
		Title:  "a client logs in with SASL, but Oncegate's port has no login, so all its writes fail",
		Remedy: "switch SASL off in that client, or set LISTEN_SASL_FILE",
		Level:  WritesFail,
		Ends:   QuietMinute,
		Help:   "Switch SASL off in that client, since Oncegate logs in to Kafka itself. Or set `LISTEN_SASL_FILE`",
	})
	LoginRefused = aboutClients.declare(Kind{
		Text:   "refused a client: …",
		Title:  "a client can't log in to Oncegate, so all its writes fail",
		Remedy: "compare the client's user, password and mechanism with LISTEN_SASL_FILE",
		Level:  WritesFail,
		Ends:   QuietMinute,
	})
	TooManyConnections = aboutClients.declare(Kind{
		Text:   "refused a client connection: …",
		Title:  "Oncegate has too many connections, and refuses new ones",
		Remedy: "raise MAX_CONNECTIONS, or find the client that opens so many",
		Level:  WritesFail,
		Ends:   QuietMinute,
	})
	AcceptFailed = aboutClients.declare(Kind{
		Text:   "can't accept a client connection; trying again",
		Remedy: "raise the limit of open files (ulimit -n)",
		Level:  WritesFail,
		Ends:   QuietMinute,
	})
	RedirectClosed = aboutClients.declare(Kind{
		Text:   "closed a redirected connection",
		Remedy: "if the log's field destination is a bootstrap server of your cluster, add it to UPSTREAM_BROKERS",
		Level:  WritesFail,
		Ends:   QuietMinute,
	})
	NotHTTP = aboutClients.declare(Kind{
		Text:   "closed a connection that does not speak HTTP; Kafka clients connect to LISTEN_ADDRESS",
		Remedy: "if that was a producer, its writes fail: set its bootstrap server to LISTEN_ADDRESS",
		Level:  Info,
		Ends:   QuietHour,
	})
	TransactionsRefused = aboutClients.declare(Kind{
		Text:   "refused a transactional producer: …",
		Remedy: "remove transactional.id from that producer, or use a Kafka that has transactions",
		Level:  WritesFail,
		Ends:   QuietMinute,
		Help:   "See [Kafka without idempotence](../hosted.md#kafka-without-idempotence)",
	})
	PortShared = aboutClients.declare(Kind{
		Text:   "two brokers' node ids lead to the same port, so one of them gets another port: set BROKER_LISTEN_COUNT to another number, best above the highest node id",
		Title:  "two brokers' node ids lead to the same port, so one of them gets another port",
		Remedy: "give all pods of a gateway the same new BROKER_LISTEN_COUNT",
		Level:  Info,
		Ends:   Restart,
		Help:   "Change the setting that the message names ([ports](settings.md#the-brokers-ports)). All pods of a gateway need the same value",
	})
	NoPortLeft = aboutClients.declare(Kind{
		Text:   "no port is left for a broker: raise BROKER_LISTEN_COUNT",
		Level:  LogOnly, // the page shows BrokerUnbound
		Logged: AsError,
		Help:   PortShared.Help,
	})
	PortTaken = aboutClients.declare(Kind{
		Text:   "can't listen on a broker's port, so clients can't reach that broker: free the port, or set BROKER_LISTEN_BASE to a free range",
		Level:  LogOnly, // the page shows BrokerUnbound
		Logged: AsError,
		Help:   PortShared.Help,
	})
	Acks0Lost = aboutClients.declare(Kind{
		Text:   "messages with acks=0 were not stored, and their client is not told",
		Remedy: "set acks=all in the client to get the errors; oncegate_errors_total has their codes",
		Level:  MayBeLost,
		Ends:   Restart,
		Help:   "Kafka or a rule has refused these messages, or Kafka was away for five minutes. `oncegate_errors_total` has the error codes. Set `acks=all` in the client, so that it learns of them",

		IsAftermath: true,
	})
	Acks0Unprotected = aboutClients.declare(Kind{
		Text:   "a client is not protected: it wants no answer (acks=0), so its messages can be lost or stored twice",
		Remedy: "set acks=all in the client; in kafka-go, whose default this is, RequiredAcks: kafka.RequireAll; or set RAISE_ACKS=always",
		Level:  NotProtected,
		Ends:   ClientChanged,
		Cause:  OfAcks0,
		Help:   "Set [`acks=all`](../start.md#set-up-your-client) in the client",
	})
	Acks0NotObserved = aboutClients.declare(Kind{
		Text:   "a topic's rule is not applied to a client that wants no answer (acks=0)",
		Remedy: "set acks=all in the client",
		Level:  NotProtected,
		Ends:   RuleChanged | QuietHour,
		Cause:  OfAcks0,
		Help:   "A rule with `observe` can't count this client's repeats. Set `acks=all` in the client, or count them with `oncegate audit`",
	})
	Acks0IsWeaker = aboutClients.declare(Kind{
		Text:   "a rule protects a client with acks=0 only in part: its messages are lost if Oncegate is killed, and their ids are sometimes not checked",
		Remedy: "set acks=all in the client; in kafka-go, whose default is acks=0, RequiredAcks: kafka.RequireAll",
		Level:  NotProtected,
		Ends:   RuleChanged | QuietHour,
		Cause:  OfAcks0,
		Help:   "Set `acks=all` in the client ([why](limits.md#acks0))",
	})
	OldProtocolRejected = aboutClients.declare(Kind{
		Text:   "a topic's rule rejects all messages of a client that sends Produce v0 to v2, since their ids can't be checked",
		Remedy: "update the client, or take conflict=reject and missing=reject out of the rule",
		Level:  WritesFail,
		Ends:   RuleChanged | WritesSucceed,
		Cause:  OfOldProtocol,
	})
	OldProtocol = aboutClients.declare(Kind{
		Text:   "a client is not protected: it sends Produce v0 to v2, so its messages can be stored twice",
		Remedy: "update the client, or set its protocol version to Kafka 0.11 or later; Kafka 4 closes such a client's connections",
		Level:  NotProtected,
		Ends:   ClientChanged,
		Cause:  OfOldProtocol,
	})
	OldProtocolWithoutRule = aboutClients.declare(Kind{
		Text:   "a topic's rule is not applied to a client that sends Produce v0 to v2",
		Remedy: "update the client, or set its protocol version to Kafka 0.11 or later",
		Level:  NotProtected,
		Ends:   RuleChanged | ClientChanged,
		Cause:  OfOldProtocol,
	})
	BatchesNotJoined = aboutClients.declare(Kind{
		Text:   "a client is slow: Oncegate can't join its batches, since its user may not read the topic",
		Remedy: "give the user that the brokers see READ on the topic",
		Level:  Info,
		Ends:   QuietHour,
	})
	ClientLags = aboutClients.declare(Kind{
		Text:   "a client sends faster than Oncegate can write for it, and its messages wait longer and longer; each round trip to Kafka or the store takes only so many batches of a partition",
		Remedy: "if Kafka itself keeps up, use more partitions, or let the client send larger batches (linger.ms, batch.size)",
		Level:  Info,
		Ends:   QuietHour,
		Help:   "Check whether the brokers are slow. If they are not, use more partitions or larger batches",
	})
)
