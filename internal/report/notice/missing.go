package notice

const aboutMissing Section = "Skipped messages that are missing"

// The pages of the manual that remedies lead to.
const (
	SkippedGuide = "docs/skipped.md"
	LossGuide    = SkippedGuide + "#a-log-that-went-back"
)

// These commands stand in remedies. Where topic and settings are known, the whole command replaces them.
const (
	OpenConflictsCommand = "'oncegate conflicts --topic TOPIC'"
	ConflictsCommand     = "'oncegate restore --topic TOPIC --conflicts --dry-run'"
)

var (
	// OpenConflicts is declared before a process's own notices about conflicts, so the page shows its text.
	OpenConflicts = aboutMissing.declare(Kind{
		Text:   "skipped conflicts wait for a decision",
		Remedy: "run " + OpenConflictsCommand + ", which lists them; then put each back, or dismiss it (" + SkippedGuide + ")",
		Level:  MayBeLost,
		Ends:   CauseIsGone,
		Cause:  OfRepeats,
		Help:   "[Put each back, or dismiss it](../skipped.md#open-conflicts). The field `detail` names the parts in which they differ. Every Oncegate with the rule says this, until the last decision",
	})
	ConflictsUncounted = aboutMissing.declare(Kind{
		Text:   "a rule's open conflicts are not counted, so a skipped message may be missing unnoticed",
		Remedy: "wait while its dead letters are being read; if this stays, run 'oncegate check kafka'",
		Level:  NotProtected,
		Ends:   CauseIsGone,
		Help:   "The dead-letter topic is still being read, or its leader or the Schema Registry does not answer. `oncegate check kafka` says which",
	})
	LettersDenied = aboutMissing.declare(Kind{
		Text:   "Oncegate may not read a rule's dead letters, so it knows only of its own conflicts",
		Remedy: "give its user READ on the dead-letter topic",
		Level:  Info,
		Ends:   CauseIsGone,
	})
	LogWentBack = aboutMissing.declare(Kind{
		Text:         "Kafka has lost stored messages of a topic while their ids are still known, so they are skipped when they are sent again",
		Remedy:       "send them again, and then run 'oncegate check kafka', which says how to put them back (" + LossGuide + ")",
		Level:        MayBeLost,
		Ends:         QuietDay,
		Cause:        OfLostRecords,
		NeedsEnforce: true,
		Help:         "The log has gone back, as after an unclean election or a restored disk. Follow [these steps](../skipped.md#a-log-that-went-back). The alarm lasts a day, also after the repair",
	})
	LogIsShorter = aboutMissing.declare(Kind{
		Text:         "a topic's log has gone back within the last day, but the ids of its lost messages are still known, so they are skipped when they are sent again",
		Remedy:       LogWentBack.Remedy,
		Level:        MayBeLost,
		Ends:         CauseIsGone, // the store keeps the day, so that a restart neither ends it nor begins it anew
		Cause:        OfLostRecords,
		NeedsEnforce: true,
		Help:         LogWentBack.Help,

		IsAftermath: true,
	})
)
