package inbox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Lister reads the letters whose places a count lists, when somebody asks. It reads for one caller at a time, and each letter
// only once while it is asked for. It is safe for concurrent use.
type Lister struct {
	brokers *Counters // only for its connections, so that no count waits for a question
	turn    *semaphore.Weighted

	mu    sync.Mutex
	known map[letterName]Conflict
}

// rememberedFor is how long a Lister keeps what nobody has asked for again.
const rememberedFor = time.Minute

// letterName names a letter, and the rule under which it was read.
type letterName struct {
	ledger.Listed
	topicID    kafkaid.TopicID
	identity   string
	comparison identity.Comparison
}

// Conflict is what is known of a listed letter. It has no value.
type Conflict struct {
	IsRead bool
	// ID is as people type it. It is empty if the letter has none under the rule, or if Rule.HidesIDs.
	ID    string
	Parts []string // in which it differs from its original; nil if that could not be read

	idDigest   [sha256.Size]byte // zero without an id
	isCompared bool              // Parts is final
	askedAt    time.Time
}

// NewLister returns a lister without any connection. Its owner must call Sweep from time to time, and Close in the end.
func NewLister(cluster kafkalog.Cluster) *Lister {
	return &Lister{brokers: NewCounters(cluster), turn: semaphore.NewWeighted(1), known: make(map[letterName]Conflict)}
}

// Sweep forgets the ids, and closes the connections, that have not been used for a while.
func (l *Lister) Sweep(now time.Time) {
	l.brokers.client.Sweep(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.known, func(_ letterName, c Conflict) bool { return now.Sub(c.askedAt) > rememberedFor })
}

// Close closes the connections.
func (l *Lister) Close() { l.brokers.client.CloseIdle() }

// HidesIDs reports whether an id would show a message's record key or content.
func (r *Rule) HidesIDs() bool { return r.ID().HasContent() || r.ID().Has(identity.KindRecordKey) }

// Locate returns the dead-letter topic of a place in a count, and the partition within that topic.
func (r *Rule) Locate(c *Count, at ledger.Place) (topic string, partition int32) {
	if at.Partition < int32(c.Former) {
		return r.Letters[0], at.Partition
	}
	return r.Newest(), at.Partition - int32(c.Former)
}

// Describe returns a conflict for each of some letters of a count, with what it could read before ctx has ended. The next call
// goes on from there.
func (l *Lister) Describe(ctx context.Context, r *Rule, c *Count, wanted []ledger.Listed) []Conflict {
	v := l.visit(r, c)
	defer v.end()
	all := make([]Conflict, len(wanted))
	for i, at := range wanted {
		all[i] = v.conflictAt(ctx, at, true)
	}
	return all
}

// visit is one caller's reading of a rule's letters. It takes the turn, and asks Kafka, only when it needs to.
type visit struct {
	lister *Lister
	comparer
	count *Count

	hasBegun, hasTurn bool
	logs              []letterLog
	err               error // why there are no logs
}

func (l *Lister) visit(r *Rule, c *Count) *visit {
	letters := &letterTopic{all: l.brokers, names: r.Letters, brokers: l.brokers.cluster.Leaders().As(clientID)}
	return &visit{lister: l, comparer: comparer{r, letters, make(map[string]*fields.Census)}, count: c}
}

// begin finds the logs, unless it has tried before. It returns errOtherLog if the count's places are not theirs.
func (v *visit) begin(ctx context.Context) error {
	if v.hasBegun {
		return v.err
	}
	v.hasBegun = true
	if v.err = v.lister.turn.Acquire(ctx, 1); v.err != nil {
		return v.err
	}
	v.hasTurn = true
	var id kafkaid.TopicID
	id, v.logs, v.err = v.letters.survey(ctx)
	if v.err == nil && len(v.count.Trails) > 0 && !v.count.isOf(id, v.logs) {
		v.err = errOtherLog
	}
	return v.err
}

func (v *visit) end() {
	if v.hasTurn {
		v.lister.turn.Release(1)
	}
}

// conflictAt returns what is known of a listed letter, after it has tried to read what is missing.
func (v *visit) conflictAt(ctx context.Context, at ledger.Listed, needsParts bool) Conflict {
	l, name := v.lister, letterName{at, v.count.TopicID, v.rule.Identity(), v.rule.Comparison()}
	l.mu.Lock()
	c := l.known[name]
	l.mu.Unlock()
	if isEnough := c.IsRead && (c.isCompared || !needsParts); !isEnough {
		v.err = cmp.Or(v.err, v.complete(ctx, &c, at, needsParts))
	}
	if c.IsRead {
		c.askedAt = time.Now()
		l.mu.Lock()
		l.known[name] = c
		l.mu.Unlock()
	}
	return c
}

// complete reads a letter into c. It leaves c as it is if Kafka has deleted that letter since the count.
func (v *visit) complete(ctx context.Context, c *Conflict, at ledger.Listed, needsParts bool) error {
	if err := v.begin(ctx); err != nil || int(at.Partition) >= len(v.logs) {
		return err
	}
	letter, err := v.letterAt(ctx, v.logs[at.Partition], at.Offset)
	if letter == nil {
		return err
	}
	if c.idDigest, err = v.rule.digestOfID(ctx, letter); err != nil {
		return err
	}
	if c.ID, err = v.rule.shownID(ctx, letter); err != nil {
		return err
	}
	c.IsRead = true
	if !needsParts {
		return nil
	}
	d, err := v.differenceOf(ctx, letter)
	c.isCompared = err == nil || isLasting(err)
	if d != nil {
		c.Parts = fields.Groups{}.With(*d)[0].Parts // a group of one hides the names that may be a user's data
	}
	return nil // the other letters may have their originals at other brokers
}

// digestOfID returns zero for a letter without an id. An error is the Schema Registry's.
func (r *Rule) digestOfID(ctx context.Context, l *deadletter.Letter) (digest [sha256.Size]byte, err error) {
	reader := identity.Reader{Registry: r.Registry, Topic: l.Topic, KeepsUnset: true}
	id, _, err := reader.Read(ctx, r.ID(), &l.Record)
	if len(id) == 0 {
		return digest, err
	}
	return sha256.Sum256(id), nil
}

// shownID returns Conflict.ID.
func (r *Rule) shownID(ctx context.Context, l *deadletter.Letter) (string, error) {
	if r.HidesIDs() {
		return "", nil
	}
	reader, err := idtext.NewReader(r.ID().Parts(), l.Topic, r.Registry)
	if err != nil {
		return "", err
	}
	text, err := reader.Readable(ctx, &l.Record)
	if text == nil {
		return "", err
	}
	return *idtext.Shortened(text), nil
}
