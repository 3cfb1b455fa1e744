package notice

const aboutState Section = "STATE_DIR"

const (
	diskRemedy     = "check the disk of STATE_DIR"
	stateDirRemedy = "make sure that STATE_DIR has room and can be written"
)

var (
	StateIncomplete = aboutState.declare(Kind{
		Text:   "STATE_DIR lacks some of what Oncegate knows, so a restart can cause duplicates",
		Remedy: "make sure that STATE_DIR has room and can be written",
		Level:  NotProtected,
		Ends:   QuietHour,
		Help:   "This is a summary. Look for an earlier warning in the log, which has the cause",
	})
	JournalNotWritten = aboutState.declare(Kind{
		Text:   "the journal can't be written: if Oncegate restarts now, it may store retries again",
		Level:  LogOnly, // the page shows StateIncomplete
		Logged: AsError,
		Help:   "Make room in `STATE_DIR`, and check its permissions ([more](../runbook.md#oncegatejournalfails))",
	})
	IDsNotWritten = aboutState.declare(Kind{
		Text:   "ids can't be written to STATE_DIR: after a restart, Oncegate may store their messages again",
		Level:  LogOnly, // the page shows StateIncomplete
		Logged: AsError,
		Help:   JournalNotWritten.Help,
	})
	StateDirTooSmall = aboutState.declare(Kind{
		Text:  "STATE_DIR is too small for all that can be in flight; give it more room, or lower MEMORY_BUDGET_BYTES",
		Level: Info,
		Ends:  Restart,
		Help:  JournalNotWritten.Help,
	})
	OldJournals = aboutState.declare(Kind{
		Text:   "STATE_DIR has *.journal files of 0.1.0, which are not used; a retry of a batch in them is stored again",
		Remedy: "delete these files",
		Level:  Info,
		Ends:   QuietHour,
		Help:   "See [upgrading](../../CHANGELOG.md#020)",
	})
	BootUnknown = aboutState.declare(Kind{
		Text:   "the journal is not used, since Oncegate can't tell whether the machine was restarted",
		Remedy: "let Oncegate read /proc/sys/kernel/random/boot_id; systemd's ProcSubset=pid hides it",
		Level:  NotProtected,
		Ends:   Restart,
		Help:   "Let Oncegate read `/proc/sys/kernel/random/boot_id`. systemd's `ProcSubset=pid` hides it",
	})
	JournalDamaged = aboutState.declare(Kind{
		Text:   "the journal is damaged, so it is not used: retries of earlier batches are stored again",
		Remedy: diskRemedy,
		Level:  NotProtected,
		Ends:   QuietHour,
		Logged: AsError,
	})
	JournalChecksum = aboutState.declare(Kind{
		Text:   "a batch in the journal has a wrong checksum, so it is not used",
		Remedy: diskRemedy,
		Level:  NotProtected,
		Ends:   QuietHour,
	})
	JournalNotClosed = aboutState.declare(Kind{
		Text:  "closing the journal failed",
		Level: LogOnly, // the process ends
		Help:  JournalNotWritten.Help,
	})
	PortsNotRead = aboutState.declare(Kind{
		Text:   "can't read the brokers' ports from STATE_DIR; the file is written anew",
		Remedy: diskRemedy,
		Level:  Info,
		Ends:   QuietHour,
	})
	PortsNotWritten = aboutState.declare(Kind{
		Text:   "can't write the brokers' ports to STATE_DIR: make room there, or allow Oncegate to write",
		Remedy: stateDirRemedy,
		Level:  Info,
		Ends:   Restart,
		Help:   JournalNotWritten.Help,
	})
	StartNotNoted = aboutState.declare(Kind{
		Text:   "the start can't be noted, so after a restart the pod is not ready until Kafka answers; check STATE_DIR",
		Remedy: stateDirRemedy,
		Level:  Info,
		Ends:   Restart,
	})
)
