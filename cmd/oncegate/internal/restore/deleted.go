package restore

// Deletion says whether retention or compaction explains why the topic lacks a letter's original.
type Deletion uint8

// The answers, from the least sure.
const (
	NotDeleted      Deletion = iota // the topic has it, or nothing shows that Kafka has deleted it
	ProbablyDeleted                 // the letter names no offset, or compaction has left a gap there
	Deleted                         // its offset is below the start of the log
)

// deletionOf must be called after c has seen the topic.
func (req Request) deletionOf(c *chooser, l *Letter, m message) Deletion {
	if req.isExpired(l) {
		return Deleted
	}
	// Without its id under the rule that has skipped it, the original was not looked for.
	isTraced := len(m.ruleIDs) > 0 && (!req.OnlyConflicts || identityOf(l.Rule) == req.By.Parts)
	if l.IsLost || !isTraced || c.hasFirstCopy(m) || l.FirstPartition < 0 || int(l.FirstPartition) >= len(req.Topic.Ranges) {
		return NotDeleted
	}
	log := req.Topic.Ranges[l.FirstPartition]
	// A letter names no offset if it was sent together with its original. If older messages are left, retention is not the cause.
	oldest, isDated := c.originals.oldest[l.FirstPartition]
	isCutOff := l.FirstOffset < 0 && (!isDated || oldest >= m.timestamp)
	if isCutOff || req.Topic.Compacted() && l.FirstOffset < log.End {
		return ProbablyDeleted
	}
	return NotDeleted
}

// isExpired reports whether a letter names an offset that Kafka has deleted.
func (req Request) isExpired(l *Letter) bool {
	isNamed := l.FirstOffset >= 0 && l.FirstPartition >= 0 && int(l.FirstPartition) < len(req.Topic.Ranges)
	return isNamed && l.FirstOffset < req.Topic.Ranges[l.FirstPartition].LogStart
}
