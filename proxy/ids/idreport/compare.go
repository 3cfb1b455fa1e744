package idreport

import (
	"strings"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// This file warns of a name in a rule's compare= that no record has. That option lists the parts of a message, such as JSON
// fields, that must be equal in a repeat. A part that no record has is equal in all of them, so a misspelt name would hide
// conflicts.

// minComparedRecords is how many records must lack a part before there is a notice.
const minComparedRecords = 20

// comparison is a topic with its rule's compare=.
type comparison struct{ topic, parts string }

// comparedSoFar describes the records with an id that a comparison has seen.
type comparedSoFar struct {
	records atomic.Int64
	found   atomic.Uint32 // the parts that at least one of them has had, as an identity.PartSet
}

// NoticeUnseenParts gives a notice if compare= names a part that none of a topic's records has had so far. It collects what the
// batches have had, so it must be called for each. id says how a batch was read, and got is the result.
func (rep *Reporter) NoticeUnseenParts(id *records.Identity, got *records.Identified) {
	comparesWholeContent := id.Compare == "" || id.Compare == identity.Content
	hasIDs := got.Declared != 0
	if comparesWholeContent || !hasIDs {
		return
	}
	key := comparison{id.Topic, id.Compare}
	entry, isKnown := rep.cfg.comparisons.Load(key)
	if !isKnown {
		entry, _ = rep.cfg.comparisons.LoadOrStore(key, new(comparedSoFar))
	}
	soFar := entry.(*comparedSoFar)
	found := identity.PartSet(soFar.found.Or(uint32(got.Compared))) | got.Compared // Or returns the old value
	count := soFar.records.Add(int64(got.Declared))
	parts, _ := identity.Of(id.Compare) // ReadIDs has parsed it
	if unseen := parts.Without(found); len(unseen) > 0 && count >= minComparedRecords {
		n := notices.Notice{Kind: notice.ComparedPartUnseen}
		n.Topic, n.Detail = id.Topic, strings.Join(unseen, ", ")
		rep.client.Notice(n)
	}
}
