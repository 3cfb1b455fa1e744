package keyed

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/proxy/internal/ids/idtable"
	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
	"github.com/oncegate/oncegate/upstream"
)

// The names in this file keep programs working that were written for an earlier release. The proxy does not use
// them. Each method calls its counterpart in proxy/internal/ids/idtable, which has the documentation.

// Deprecated: these are a part of the proxy's implementation.
type (
	Partition = idtable.Partition
	Reading   = idtable.Reading
	Rules     = idtable.Rules
)

// Deprecated: these are a part of the proxy's implementation.
var (
	ErrUnreadable = idtable.ErrUnreadable
	ErrNoSchema   = idtable.ErrNoSchema
	AtOnce        = idtable.NoWait
)

// Keys holds the ids that an Oncegate knows.
//
// Deprecated: the proxy makes its own from proxy.Config.
type Keys struct {
	Config
	//lint:ignore SA1019 the field was released with this type
	Errands upstream.Errands

	inner   *idtable.Keys
	mu      sync.Mutex
	without recent.Map[keys.Producer, struct{}]
}

// New returns nil if no topic ever has a rule.
//
// Deprecated: the proxy makes its own Keys from proxy.Config.
func New(cfg Config) (k *Keys, err error) {
	inner, err := idtable.New(cfg)
	if inner == nil {
		return nil, err
	}
	k = &Keys{Config: cfg, inner: inner}
	k.without.Min = 10_000
	return k, nil
}

// in returns the counterpart of k, which may be nil.
func (k *Keys) in() *idtable.Keys {
	if k == nil {
		return nil
	}
	return k.inner
}

// Batch is a batch of a topic whose records have ids.
//
// Deprecated: it is a part of the proxy's implementation.
type Batch struct {
	Index     int
	Topic     string
	Rule      *Rule
	TopicID   [16]byte
	Identity  records.Identity
	Records   []keys.Record
	Values    []keys.Record
	Counters  []records.Counter
	Lacking   []records.Lacking
	Counted   []bool
	Rows      []keys.Row
	Parts     []int32
	Timestamp int64
	Looked    bool
	Claimed   bool
	Mine      keys.Slot
	At        int64
	Table     *keys.Table
	Verdict   keys.Verdict
	Blind     bool
	Unused    []keys.Slot
	Borrows   bool
	Link      uint64
	Joined    []byte
	Made      *keys.Claim
	Lacks     keys.Lack
	Producer  keys.Producer
	Epoch     int16
	First     int32
	Last      int32

	inner idtable.Batch
}

// in copies the fields to the batch's counterpart, and returns that.
func (kb *Batch) in() *idtable.Batch {
	kb.copyFields(true)
	return &kb.inner
}

// out copies the fields back.
func (kb *Batch) out() { kb.copyFields(false) }

func (kb *Batch) copyFields(inward bool) {
	in := &kb.inner
	copyField(&kb.Index, &in.Index, inward)
	copyField(&kb.Topic, &in.Topic, inward)
	copyField(&kb.Rule, &in.Rule, inward)
	copyField(&kb.TopicID, &in.TopicID, inward)
	copyField(&kb.Identity, &in.Identity, inward)
	copyField(&kb.Records, &in.Records, inward)
	copyField(&kb.Values, &in.ValueDigests, inward)
	copyField(&kb.Counters, &in.RetryCounters, inward)
	copyField(&kb.Lacking, &in.WithoutID, inward)
	copyField(&kb.Counted, &in.Counted, inward)
	copyField(&kb.Rows, &in.RecordKeys, inward)
	copyField(&kb.Parts, &in.Parts, inward)
	copyField(&kb.Timestamp, &in.OldestTimestamp, inward)
	copyField(&kb.Looked, &in.LookedUp, inward)
	copyField(&kb.Claimed, &in.Claimed, inward)
	copyField(&kb.Mine, &in.NewSlot, inward)
	copyField(&kb.At, &in.LookedUpAt, inward)
	copyField(&kb.Table, &in.Table, inward)
	copyField(&kb.Verdict, &in.Verdict, inward)
	copyField(&kb.Blind, &in.SlotUnreadable, inward)
	copyField(&kb.Unused, &in.UnusedSlots, inward)
	copyField(&kb.Borrows, &in.ReusesProducerID, inward)
	copyField(&kb.Link, &in.Link, inward)
	copyField(&kb.Joined, &in.JoinedBytes, inward)
	copyField(&kb.Made, &in.NewClaim, inward)
	copyField(&kb.Lacks, &in.Missing, inward)
	copyField(&kb.Producer, &in.Producer, inward)
	copyField(&kb.Epoch, &in.Epoch, inward)
	copyField(&kb.First, &in.BaseSequence, inward)
	copyField(&kb.Last, &in.LastSequence, inward)
}

func copyField[T any](outer, inner *T, inward bool) {
	if inward {
		*inner = *outer
	} else {
		*outer = *inner
	}
}

func (kb *Batch) Continues() bool                      { return kb.in().CanSkipLookup() }
func (kb *Batch) EndsTombstones() bool                 { return kb.in().HasValuesAfterTombstone() }
func (kb *Batch) MayLend(k *Keys) bool                 { return kb.in().MayReuseProducerID(k.in()) }
func (kb *Batch) MeetsTombstone(k *Keys) bool          { return kb.in().HasDeletedRecordKey(k.in()) }
func (kb *Batch) ToWrite(raw []byte) ([]byte, error)   { return kb.in().ToWrite(raw) }
func (kb *Batch) Offsets(k *Keys, whole int64) []int64 { return kb.in().Offsets(k.in(), whole) }
func (kb *Batch) Unsettled(k *Keys) map[keys.Key]bool  { return kb.in().UnsettledIDs(k.in()) }

// Abandon frees the ids in a shared store, too. Its counterpart leaves them pending there, for later steps that
// the released names lack.
func (kb *Batch) Abandon(k *Keys) int {
	if store := k.in().KeyStore(); !store.IsShared() {
		return store.Abandon(kb.in())
	}
	k.Found(kb, nil, -1)
	return len(kb.Verdict.Claim.Records())
}

func (kb *Batch) Filling(k *Keys, raw []byte) (some []byte, isJoined bool, err error) {
	return kb.in().BatchForSlot(k.in(), raw)
}

func (kb *Batch) PassTombstones(k *Keys) (again int) {
	defer kb.out()
	return len(kb.in().MarkReplays(k.in()))
}

func (kb *Batch) ReadRows(k *Keys, got *records.Keyed, decoded *records.Batch) {
	defer kb.out()
	kb.in().ReadRecordKeys(k.in(), got, decoded)
}

func (kb *Batch) Uses(slot keys.Slot) (counted bool) {
	defer kb.out()
	return kb.in().UseSlot(slot)
}

func (k *Keys) Acknowledged(kb *Batch, offset int64) {
	defer kb.out()
	k.in().NoteIDsStored(kb.in(), offset)
}

func (k *Keys) AreVolatile() bool                         { return k.in().AreVolatile() }
func (k *Keys) Claims() []*keys.Claim                     { return k.in().Claims() }
func (k *Keys) Forget(kb *Batch)                          { k.in().ForgetProducer(kb.Producer) }
func (k *Keys) IsExpired(kb *Batch) bool                  { return k.in().KeyStore().IsExpired(kb.in()) }
func (k *Keys) IsPaused(of Partition, now time.Time) bool { return k.in().IsPaused(of, now) }
func (k *Keys) IsUnread(topic string) bool                { return k.in().IsRebuilding(topic) }
func (k *Keys) Knows(kb *Batch) bool                      { return k.in().HasKnownIDs(kb.in()) }
func (k *Keys) OtherValues(kb *Batch) (n int)             { return k.in().CountOtherValues(kb.in()) }
func (k *Keys) Passed(of topics.Partition, offset int64)  { k.in().NoteLogEnd(of, offset) }
func (k *Keys) Pause(of Partition, until time.Time)       { k.in().Pause(of, until) }
func (k *Keys) Refused(kb *Batch)                         { k.in().KeyStore().Refused(kb.in()) }
func (k *Keys) RepeatOf(kb *Batch, i int) keys.Repeat     { return k.in().RepeatOf(kb.in(), i) }
func (k *Keys) Resumes(kb *Batch, link uint64) bool       { return k.in().TryResume(kb.in(), link) }
func (k *Keys) RuleStats() (all []RuleStats)              { return k.in().RuleStats() }
func (k *Keys) Rules() *Rules                             { return k.in().Rules() }
func (k *Keys) RulesChanged() bool                        { return k.in().RulesChanged() }
func (k *Keys) SearchedInVain(c *keys.Claim) bool         { return k.in().KeyStore().CountFailedSearch(c) }
func (k *Keys) SetRules(all []Rule)                       { k.in().SetRules(all) }
func (k *Keys) Stats() (stats Stats)                      { return k.in().Stats() }
func (k *Keys) Stored(kb *Batch)                          { k.in().NoteClientSuccess(kb.in()) }
func (k *Keys) StoredOf(kb *Batch) (stored []bool)        { return k.in().StoredRecords(kb.in()) }
func (k *Keys) Taken(kb *Batch)                           { k.in().NoteSlotTaken(kb.in()) }
func (k *Keys) WindowOf(rule *Rule) time.Duration         { return k.in().WindowOf(rule) }

func (k *Keys) IsLate(now time.Time) bool {
	k.in().NoteShutdown(now)
	return k.in().IsShutdownLate(now)
}

func (k *Keys) Told(kb *Batch, state *keys.ProducerState) {
	k.in().NoteProducerState(kb.in(), state)
}

func (k *Keys) Check(kb *Batch, now uint32) keys.Standing {
	return k.in().RecordSequence(kb.in(), now)
}

func (k *Keys) CloseSlot(ctx context.Context, kb *Batch) (closed bool, err error) {
	return k.in().KeyStore().CloseSlot(ctx, kb.in())
}

func (k *Keys) Compacts(id [16]byte, ask func() (bool, error)) (bool, error) {
	return k.in().IsCompacted(id, ask)
}

func (k *Keys) End(of topics.Partition) (offset int64, known bool) { return k.in().LogEnd(of) }

func (k *Keys) Found(kb *Batch, marks []uint64, offset int64) {
	k.in().NoteSlotMarks(kb.in(), marks, offset)
}

func (k *Keys) Holds(kb *Batch, logged []keys.Record, offset int64) {
	k.in().NoteSlotRecords(kb.in(), logged, offset)
}

func (k *Keys) Identity(rule *Rule, topic [16]byte) records.Identity {
	return k.in().Identity(rule, topic)
}

func (k *Keys) Observe(rule *Rule, topic string, id [16]byte, batch []keys.Record, partition int32, offset int64, f func(keys.Repeat)) {
	k.in().Observe(rule, topic, id, batch, partition, offset, f)
}

func (k *Keys) Offset(kb *Batch, partition int32, written int64) int64 {
	return k.in().Offset(kb.in(), partition, written)
}

func (k *Keys) Read(ctx context.Context, raw []byte, rule *Rule, id *records.Identity, beforeWait func()) (Reading, error) {
	return k.in().Read(ctx, raw, rule, id, beforeWait)
}

func (k *Keys) ReadStored(ctx context.Context, raw []byte, rule *Rule, id *records.Identity, beforeWait func()) (Reading, error) {
	return k.in().ReadStored(ctx, raw, rule, id, beforeWait)
}

func (k *Keys) ReadBack(ctx context.Context, cluster *upstream.Cluster, idOf func(topic string) [16]byte, log *zap.Logger) {
	k.in().RebuildFromTopics(ctx, cluster, log)
}

func (k *Keys) GiveUp(kb *Batch) {
	defer kb.out()
	k.in().GiveUp(kb.in())
}

func (k *Keys) Join(ctx context.Context, kb *Batch) (open bool, err error) {
	defer kb.out()
	all, err := k.in().KeyStore().AddWriters(ctx, []*idtable.Batch{kb.in()})
	return all[0], err
}

func (k *Keys) Release(ctx context.Context, kb *Batch) {
	defer kb.out()
	k.in().KeyStore().Release(ctx, kb.in())
}

func (k *Keys) Submit(kb *Batch, isForgotten func(*Batch, *keys.Claim) bool) keys.Verdict {
	defer kb.out()
	return k.in().Submit(kb.in(), func(_ *idtable.Batch, c *keys.Claim) bool { return isForgotten(kb, c) })
}

func (k *Keys) SubmitUnknown(kb *Batch, isForgotten func(*Batch, *keys.Claim) bool) bool {
	defer kb.out()
	return k.in().SubmitIfNoneStored(kb.in(), func(_ *idtable.Batch, c *keys.Claim) bool { return isForgotten(kb, c) })
}

func (k *Keys) Look(all []*Batch) { k.Claim(context.Background(), all) }

func (k *Keys) Claim(ctx context.Context, all []*Batch) (forwarded int, err error) {
	inner := make([]*idtable.Batch, len(all))
	for i, kb := range all {
		inner[i] = kb.in()
		defer kb.out()
	}
	return k.in().KeyStore().Prepare(ctx, inner, func() {})
}

func (k *Keys) See(batch []keys.Record, partition int32, offset int64) (again int) {
	k.in().Observe(&Rule{}, "", [16]byte{}, batch, partition, offset, func(keys.Repeat) { again++ })
	return again
}

func (k *Keys) BeganWithout(p keys.Producer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.without.Put(p, struct{}{})
}

func (k *Keys) FirstRule(p keys.Producer) (first *Rule, without bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.in().FirstRule(p), k.without.Has(p)
}

func (k *Keys) Sweep(at time.Time, now, idle uint32) {
	if k != nil {
		k.Errands.Sweep(at)
		k.inner.Sweep(at, now, idle)
	}
}

func (k *Keys) Close() {
	if k != nil {
		k.Errands.Close()
		k.inner.Close()
	}
}
