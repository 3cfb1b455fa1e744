package find

import (
	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Report is what `oncegate find --json` prints. docs/reference/output.md lists its fields.
type Report struct {
	Found    bool     `json:"found"` // all ids
	Error    string   `json:"error"` // why the search is not complete; may be empty
	Identity string   `json:"identity"`
	Compare  string   `json:"compare"` // empty if record key, value and kind are compared
	Ignore   string   `json:"ignore"`
	Since    *string  `json:"since"`
	IDs      []*Story `json:"ids"`
	Topic    *Reach   `json:"topic"`
	Letters  *Reach   `json:"dead_letter_topic"` // nil if none was read
	Sees     Sight    `json:"sees"`
	// WithoutID counts the messages of the topic whose id is missing or can't be read.
	WithoutID int64 `json:"without_id"`
	// Unseen are the parts of Compare that no message with one of the ids has, if there is a letter to compare.
	Unseen []string `json:"compare_unseen,omitempty"`
	// Example is any id of the topic, if one of the typed ids was not found.
	Example *idtext.Spelling `json:"example_id,omitempty"`
}

// Sight says which skipped messages a search can see.
type Sight string

// The values of Sight.
const (
	SeesNone      Sight = "none"      // no dead-letter topic was read
	SeesConflicts Sight = "conflicts" // the rule keeps no repeats
	SeesAll       Sight = "all"
)

// Story is what happened to the messages with one id.
type Story struct {
	ID      string    `json:"id"` // as it was typed
	Found   bool      `json:"found"`
	Copies  int       `json:"copies"`  // committed ones
	Skipped int       `json:"skipped"` // dead letters
	Missing int       `json:"missing"` // different conflicts that the topic lacks
	Stored  []*Copy   `json:"stored"`
	Letters []*Letter `json:"dead_letters"`
	// Unlisted counts the copies and dead letters beyond maxListed.
	Unlisted int    `json:"unlisted"`
	Restore  string `json:"restore"` // the command that puts back the conflicts; may be empty
	// OriginalDeleted means that a message with the id was stored at an offset that Kafka has since deleted.
	OriginalDeleted bool `json:"original_deleted"`
	// OriginalLost means that the topic lacks a skipped message, and that its log has gone back to before the original.
	OriginalLost bool `json:"original_lost"`
	// Undecided counts the letters that may be messages of their own, but can't be compared with the topic.
	Undecided int               `json:"undecided"`
	Similar   []idtext.Spelling `json:"similar_ids,omitempty"` // only if it was not found
	// Waiting are the conflicts that the topic lacks, and that need a decision.
	Waiting   []Waiting  `json:"waiting"`
	Decisions []Decision `json:"decisions"` // the oldest first

	// The text leaves out of Missing and Undecided what has been decided.
	missing, undecided int
	settled            map[ledger.Key]ledger.Outcome
	closing            string   // the command that closes an open conflict which the topic has
	restorable         []string // the exact ids for Restore
	original           restore.Deletion
	lostBy             string // the identity under which the first such message was skipped
	lostAt             int64  // and when
	wayBack            string // a command
}

// Waiting is a conflict that needs a decision.
type Waiting struct {
	Letter audit.Address    `json:"dead_letter"`
	Later  restore.Evidence `json:"later"`

	advice string
}

// Decision is a decision in the dead-letter topic.
type Decision struct {
	audit.Address
	Time    *string        `json:"time"`
	Outcome ledger.Outcome `json:"outcome"`
	Letter  audit.Address  `json:"dead_letter"` // the first of its conflict

	at int64
}

// Message is a stored copy or a dead letter.
type Message struct {
	audit.Address
	Time      *string            `json:"time"`
	RecordKey *string            `json:"record_key"`
	Compared  map[string]*string `json:"compared"` // what it holds in each part of compare=

	shown  []string // the compared parts and the record key, for a person
	padded string   // see idtext.Match
	id     string   // exact
	whole  uint64   // a digest of record key, value and headers
	read   fields.Compared
}

// Copy is a message of the topic.
type Copy struct {
	Message
	Transaction string `json:"transaction,omitempty"` // aborted or open
}

// Letter is a message that a rule has skipped.
type Letter struct {
	Message
	Kind     Kind         `json:"kind"`
	Text     string       `json:"text"`      // the kind and its reason, in words
	Original *audit.Place `json:"original"`  // nil if the topic lacks it
	StoredAt *audit.Place `json:"stored_at"` // of a copy that equals it; nil if there is none
	DifferIn []string     `json:"differ_in"` // the compared parts in which it differs from its original
	// Signs are the other parts in which a repeat differs, beyond times, traces and random ids.
	Signs   []string `json:"uncompared_differ_in"`
	Flagged bool     `json:"marked"` // the proxy has counted it as a conflict
	Rule    string   `json:"rule"`   // that has skipped it
	IsOpen  bool     `json:"open"`
	// Decided is the outcome of the decision that covers it, or empty.
	Decided ledger.Outcome `json:"decided"`
}

// Kind says what a dead letter is.
type Kind string

// The kinds.
const (
	Repeat   Kind = "repeat"
	Conflict Kind = "conflict"
	TooOld   Kind = "too_old" // Kafka has deleted its original, or may have deleted a copy that was put back
	Unknown  Kind = "unknown"
)

// Reach says how far back a topic was read.
type Reach struct {
	Name     string        `json:"name"`
	Ranges   []audit.Range `json:"partitions"`
	Messages int64         `json:"messages"`
	Oldest   *string       `json:"oldest"`  // the earliest timestamp
	Deleted  int64         `json:"deleted"` // offsets before the start of the log
	// WholeSince is the latest first timestamp of the partitions that have lost their start. It is nil if none has.
	WholeSince *string `json:"whole_since"`
	Compacted  bool    `json:"compacted"`

	title  string          // names all topics that were read
	oldest int64           // negative if there is none
	first  map[int32]dated // the first message, by partition
}
