package idfilter

import (
	"slices"

	"github.com/oncegate/oncegate/internal/ids/originals"
)

// A repeat whose entry has the digests of another rule is compared with its original in Kafka. If that can't be read, the
// repeat is skipped uncompared, with a notice (skips.go). An error would fail the new records beside it, again and again.

// submitCompared gets the verdict on a batch with stored ids.
func (j *job) submitCompared() error {
	return j.supplyOriginals(func() []originals.Original { return j.cfg.Keys.SubmitIfCompared(j.kb, j.mayBeForgotten) })
}

// missingForReplays returns the originals that markReplays needs. It must not store a conflict again that is to be refused.
func (j *job) missingForReplays() []originals.Original {
	if j.kb.RecordKeys == nil || !j.kb.Rule.RejectConflicts {
		return nil
	}
	return j.cfg.Keys.MissingOriginals(j.kb)
}

// supplyOriginals looks for originals until try misses none. It fails only if the job has ended.
func (j *job) supplyOriginals(try func() (missing []originals.Original)) error {
	for missing := try(); missing != nil; missing = try() {
		results := slices.Clone(missing)
		if err := j.findOriginals(results); err != nil {
			return err
		}
		j.kb.NoteOriginals(missing, results)
	}
	return nil
}

// findOriginals uses Oncegate's own connections, since an old record may take the broker long, and writes would queue behind it.
func (j *job) findOriginals(all []originals.Original) error {
	if j.cfg.Cluster.Guarded() {
		return nil
	}
	j.w.LeaveRound()
	id := j.kb.Identity
	id.Topic, id.Exact, id.Sequences = j.kb.Topic, j.kb.Rule.RejectConflicts, false
	j.cfg.Originals.Find(j.ctx, &id, all)
	return j.ctx.Err()
}
