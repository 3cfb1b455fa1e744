package notice

const aboutSettings Section = "Settings, files, and Oncegate itself"

const fileRemedy = "correct the files, which Oncegate reads again at the next connection; until then, it would not start again"

var (
	RulesFileBroken = aboutSettings.declare(Kind{
		Text:   "IDEMPOTENCY_KEYS_FILE has changed and can't be used; the rules read before stay",
		Remedy: "correct the file; until then, Oncegate would not start again",
		Level:  NotProtected,
		Ends:   CauseIsGone,
		Logged: AsError,
		Help:   "Correct the files. Oncegate reads them again by itself",
	})
	RulesFileEmpty = aboutSettings.declare(Kind{
		Text:   "IDEMPOTENCY_KEYS_FILE has no rule, so no id is checked, and repeats are stored",
		Remedy: "write the rules into the file; if you want none, remove the setting",
		Level:  NotProtected,
		Ends:   CauseIsGone,
		Help:   "The file is empty, or has only comments. Write the rules into it, or remove the setting",
	})
	TLSFilesBroken = aboutSettings.declare(Kind{
		Text:   "the TLS files have changed and can't be used; the ones read before stay in use",
		Remedy: fileRemedy,
		Level:  Info,
		Ends:   CauseIsGone,
		Help:   RulesFileBroken.Help,
	})
	ListenTLSFilesBroken = aboutSettings.declare(Kind{
		Text:   "the TLS files for clients have changed and can't be used; the previous ones stay in use",
		Remedy: fileRemedy,
		Level:  Info,
		Ends:   CauseIsGone,
		Help:   RulesFileBroken.Help,
	})
	UsersFileBroken = aboutSettings.declare(Kind{
		Text:   "LISTEN_SASL_FILE has changed and can't be used; the previous users stay valid",
		Remedy: fileRemedy,
		Level:  Info,
		Ends:   CauseIsGone,
		Help:   RulesFileBroken.Help,
	})
	UsersFileDoubtful = aboutSettings.declare(Kind{
		Text:   "LISTEN_SASL_FILE has lines that may be meant in two ways",
		Remedy: "'oncegate config' names the lines",
		Level:  Info,
		Ends:   QuietHour,
		Help:   "A plain password has spaces, quotes or `#` around it, or is not UTF-8. The log's field `lines` says where. Remove those characters, or replace the password by a hash",
	})
	IDsNotOpened = aboutSettings.declare(Kind{
		Text:  "a key store has keys that its password does not open, so they are not used; give all keys one password with keytool -keypasswd, or remove the others",
		Level: Info,
		Ends:  QuietHour,
		Help:  "Give all keys of the JKS store one password with `keytool -keypasswd`, or remove those that Oncegate should not use",
	})
	PodWarned = aboutSettings.declare(Kind{
		Text:   "the injector has warned about this pod",
		Remedy: "change the pod's template or the chart's values as the warning says, and replace the pod",
		Level:  NotProtected,
		Ends:   Restart,
		Help:   "The field `detail` or `warnings` says what to change. Only an annotation without effect changes the verdict. See [warnings](../../charts/oncegate/README.md#warnings)",
	})
	PodAdmitted = aboutSettings.declare(Kind{
		Text:  "a pod is admitted with warnings",
		Level: LogOnly, // the injector has no page; the pod's sidecar repeats them
		Help:  PodWarned.Help,
	})
	CertificateNotRenewed = aboutSettings.declare(Kind{
		Text:   "the certificate can't be checked or renewed; the old one stays in use, and Oncegate tries again",
		Level:  LogOnly, // the injector has no page
		Logged: AsError,
		Help:   "See [the injector's alert](../runbook.md#oncegateinjectorcertificateexpires)",
	})
	SpansOff = aboutSettings.declare(Kind{
		Text:   "no spans are sent: …",
		Remedy: "change the variable, or set OTEL_SDK_DISABLED=true, and restart Oncegate",
		Level:  Info,
		Ends:   Restart,
		Help:   "The `OTEL_…` variables ask for something that Oncegate can't do, such as gRPC. Writes are not affected. See [traces](../operating.md#traces)",
	})
	SpansVariableIgnored = aboutSettings.declare(Kind{
		Text:   "OpenTelemetry's SDK can't use one of its variables, and goes on without it",
		Remedy: "correct the OTEL_ variable, and restart Oncegate",
		Level:  Info,
		Ends:   Restart,
		Help:   "The field `error` says what is wrong. See [traces](../operating.md#traces)",
	})
	SpansNotSent = aboutSettings.declare(Kind{
		Text:   "spans can't be sent to the collector, and are dropped",
		Remedy: "check that the collector runs, and that the endpoint is its port for OTLP over HTTP, usually 4318",
		Level:  Info,
		Ends:   QuietHour,
		Help:   "Writes are not affected. The field `error` says why. The line comes at most every ten minutes. See [traces](../operating.md#traces)",
	})
	HTTPServerStopped = aboutSettings.declare(Kind{
		Text:   "an HTTP server stopped",
		Remedy: "restart Oncegate",
		Level:  Info,
		Ends:   Restart,
		Logged: AsError,
	})
	Stopped = aboutSettings.declare(Kind{
		Text:   "stopped",
		Level:  LogOnly, // the process ends
		Logged: AsError,
		Help:   "The field `error` says why Oncegate has ended",
	})
	MisspeltProtection = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "Oncegate ignores this variable, so correct its name or remove it, and restart Oncegate",
		Level:  NotProtected,
		Ends:   Restart,
		Help:   "A variable looks like a misspelt setting for protection. Correct its name, or remove it",
	})
	DoubtfulSetting = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "unless that is intended, change the setting, and restart Oncegate",
		Level:  Info,
		Ends:   Restart,
		Help:   "A setting is probably a mistake. The message says what to change",
	})
	DoubtfulRule = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "unless that is intended, correct the rule",
		Level:  Info,
		Ends:   CauseIsGone,
		Help:   "A rule is probably a mistake. The message says what to change",
	})
	CertificateInvalid = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "replace the files, which Oncegate reads again by itself",
		Level:  WritesFail,
		Ends:   CauseIsGone,
		Help:   "The certificate in `LISTEN_TLS_CERT_FILE` has expired, or is not valid yet. Issue a new one",
	})
	CertificateForOtherName = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "unless the clients use another name, replace the files, which Oncegate reads again by itself",
		Level:  Info,
		Ends:   CauseIsGone,
		Help:   "The certificate in `LISTEN_TLS_CERT_FILE` is not for `ADVERTISED_HOST`. Issue a new one",
	})
	// Undeclared stands for a warning in the log that has no kind. It gives no all-clear.
	Undeclared = aboutSettings.declare(Kind{
		Text:   "…",
		Remedy: "look at Oncegate's log",
		Level:  NotProtected,
		Ends:   QuietHour,
		Help:   "Any other warning. Please report it",
	})
)
