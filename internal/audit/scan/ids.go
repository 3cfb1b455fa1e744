package scan

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/printable"
)

// Rule says what an enforced rule would have done with the records.
type Rule struct {
	Identity string `json:"identity"`
	LeftOut  int64  `json:"left_out"`
	// Conflicts are those left out that differ from the original; see Options.Comparison.
	Conflicts int64 `json:"conflicts"`
	// InTransactions are committed records. A rule neither leaves them out nor remembers them.
	InTransactions int64 `json:"in_transactions"`
	// NewDeliveries have the id of another record, but other delivery headers. The window does not limit them.
	NewDeliveries int64 `json:"new_deliveries"`
	// Names are the headers and fields that the records have, if none has an id.
	Names []string `json:"names,omitempty"`

	withID, withoutID int64 // withoutID does not count tombstones
	skipsTopic        bool  // the topic is compacted, and the identity is not used there
	deletes           int64 // tombstones that have a record key, and no id
	lacks             map[identity.Lack]int64
}

// checksIDs reports whether the audit looks for duplicates by id.
func (o *Options) checksIDs() bool { return o.IDHeader != "" || o.Identity != nil }

// idCheck reads ids with the proxy's own code, and counts what the proxy would skip.
type idCheck struct {
	Rule
	id          records.Identity
	window      time.Duration // 0: no limit
	original    digest        // the last record that the rule would have stored
	hasOriginal bool
	names       fields.Common // of the first records without an id

	parts    *identity.Identity // nil for a check by IDHeader
	hasSigns bool               // some record has a delivery header
	previous digest
}

// maxNamed is how many records are searched for names.
const maxNamed = 200

func newIDCheck(t *audit.Topic, o *Options) *idCheck {
	k := &idCheck{window: o.Window, parts: o.Identity, id: records.Identity{
		Header:     o.IDHeader,
		Comparison: o.Comparison,
		Deliveries: o.Deliveries,
		Registry:   o.Registry,
		Topic:      t.Name,
	}}
	k.Identity = "header:" + o.IDHeader
	k.lacks = make(map[identity.Lack]int64)
	if o.Identity != nil {
		k.Identity = o.Identity.String()
		by, header, simple := o.Identity.Simple()
		switch {
		case !simple:
			k.id.By, k.id.Parts = records.ByParts, k.Identity
		case by == "key":
			k.id.By = records.ByKey
		case by == "content":
			k.id.By = records.ByContent
		default:
			k.id.Header = header
		}
	}
	k.skipsTopic = t.Compacted() && k.id.OnlyKeyOrContent()
	return k
}

// read returns a digest for each of the batch's records that has an id.
func (k *idCheck) read(ctx context.Context, b *audit.Batch) ([]digest, error) {
	all := make([]identity.Record, len(b.Entries))
	for i := range b.Entries {
		all[i] = b.Entries[i].Record()
	}
	batch := records.Assemble(all)
	got, err := batch.ReadIDs(ctx, &k.id)
	if err != nil {
		return nil, err
	}
	meanings, err := k.meaningsOf(ctx, batch, all)
	if err != nil {
		return nil, err
	}
	if err := k.groupDeliveries(ctx, all, &got); err != nil {
		return nil, err
	}
	k.InTransactions += count(b.Transactional) * int64(len(all))
	digests, lacking := make([]digest, 0, got.Declared), got.Lacking
	for i, r := range got.Records {
		if len(lacking) > 0 && lacking[0].Record == i {
			k.lacks[lacking[0].Lack]++
			k.deletes += count(lacking[0].Tombstone && all[i].Key != nil)
			if !lacking[0].Tombstone {
				k.addLacking(ctx, &all[i])
			}
			lacking = lacking[1:]
			continue
		}
		e := &b.Entries[i]
		digests = append(digests, digest{
			high:          r.ID[0],
			low:           r.ID[1],
			time:          e.Timestamp,
			offset:        e.Offset,
			partition:     e.Partition,
			meaning:       meanings[i],
			transactional: b.Transactional,
		})
	}
	k.withID += int64(len(digests))
	return digests, nil
}

// meaningsOf returns what each record of a batch means. An id that has the content leaves nothing to compare.
func (k *idCheck) meaningsOf(ctx context.Context, batch *records.Batch, all []identity.Record) ([]identity.Meaning, error) {
	comparer, err := k.id.Comparison.Comparer()
	if err != nil {
		return nil, err
	}
	if k.id.HasContent() {
		comparer = comparer.OnlyKind()
	}
	meanings, err := batch.Meanings(ctx, &k.id, comparer, nil)
	var reader identity.Reader
	for i := range meanings {
		if !meanings[i].IsKnown() { // as in a write, its record key and value then count
			meanings[i].Content = reader.ContentOf(&all[i])
		}
	}
	return meanings, err
}

func (k *idCheck) addLacking(ctx context.Context, r *identity.Record) {
	k.withoutID++
	if k.withID == 0 && k.names.Records() < maxNamed {
		reader := identity.Reader{Registry: k.id.Registry, Topic: k.id.Topic}
		parts, _ := reader.Candidates(ctx, r) // after an error, only the headers
		k.names.Add(parts)
	}
}

// result must be called after the last add.
func (k *idCheck) result() *Rule {
	if k.withID == 0 {
		k.Names = k.names.Parts()
	}
	return &k.Rule
}

// add takes the digests in sorted order. A repeat does not make the window longer.
func (k *idCheck) add(d *digest) {
	k.countDelivery(d)
	switch {
	case d.transactional || k.skipsTopic:
	case k.hasOriginal && d.repeats(&k.original, k.window):
		k.LeftOut++
		k.Conflicts += count(!d.meaning.Repeats(k.original.meaning))
	default:
		k.original = *d
		k.hasOriginal = true
	}
}

// notes explains where the rule differs from the findings, and why records have no id. For a check
// by IDHeader, it mentions only what is unexpected.
func (r *Rule) notes(note func(bool, string, ...any), o *Options, found int64) {
	note(o.Identity != nil && r.withID > 0 || r.LeftOut != found, "records that an enforced rule with this id would have skipped: %d", r.LeftOut)
	compared := printable.Text(o.Comparison.String())
	note(r.Conflicts > 0, "duplicates by id whose %s differs from the original's: %d; if they are messages of their own, a rule with this id loses them", compared, r.Conflicts)
	note(r.InTransactions > 0 && r.LeftOut != found, "records of committed transactions: %d; rules don't apply to them", r.InTransactions)
	note(r.NewDeliveries > 0, "new deliveries, with a known id but other delivery headers: %d; %s", r.NewDeliveries, match.IfMarksWereCopied)
	note(r.skipsTopic, "the topic is compacted: a rule by record key or content is not enforced there, unless it has compacted=enforce")
	if o.Identity == nil {
		return
	}
	note(r.deletes > 0 && r.LeftOut > 0, "tombstones without an id: %d; after one, a rule stores the repeats for its record key again, so it may skip fewer", r.deletes)
	for _, lack := range slices.SortedStableFunc(maps.Keys(r.lacks), func(a, b identity.Lack) int { return strings.Compare(a.String(), b.String()) }) {
		note(true, "records without an id: %d; %s", r.lacks[lack], printable.Text(lack.String()))
	}
	note(o.Identity.Doubt() != "", "%s", printable.Text(o.Identity.Doubt()))
}
