package simulate

// tally has the sums over all runs.
type tally struct {
	runs, broken  int // broken: runs that broke an invariant
	producers     int
	batches       int
	records       int
	repeated      int // records that are not unique
	acknowledged  int // records
	lost          int // acknowledged records without their own copy in the log
	retries       int // each retry of a batch counts
	struck        [actions]int
	duplicates    int // allowed and forbidden ones; in the control, all
	forbidden     int // duplicates against the promise
	allowed       int // duplicates that the promise allows
	withoutOffset int // batches that were acknowledged without an offset
	forgotten     int // retried batches that their broker no longer knew
	keys          int // that reached the proxy
	repeats       int // records of the applications whose id another record had before
	pipelines     int // with claims or news, that the shared store got

	conflicts, rejected int // under the rule for payments: records that were skipped, and batches
}

func (t *tally) batch(b *clientBatch) {
	t.batches++
	t.records += len(b.values)
	if b.c.plan.content != unique {
		t.repeated += len(b.values)
	}
	t.retries += max(0, b.tries-1)
	if b.state == acked {
		t.acknowledged += len(b.values)
	}
}

func (t *tally) add(o tally) {
	t.conflicts += o.conflicts
	t.rejected += o.rejected
	t.runs += o.runs
	t.broken += o.broken
	t.producers += o.producers
	t.batches += o.batches
	t.records += o.records
	t.repeated += o.repeated
	t.acknowledged += o.acknowledged
	t.lost += o.lost
	t.retries += o.retries
	for a, n := range o.struck {
		t.struck[a] += n
	}
	t.duplicates += o.duplicates
	t.forbidden += o.forbidden
	t.allowed += o.allowed
	t.withoutOffset += o.withoutOffset
	t.forgotten += o.forgotten
	t.keys += o.keys
	t.repeats += o.repeats
	t.pipelines += o.pipelines
}

func (t *tally) faults() (all int) {
	for _, n := range t.struck {
		all += n
	}
	return all
}
