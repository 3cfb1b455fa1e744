package replay

// An idempotent producer's retry is skipped even if it has no id. But one of the producer's earlier retries for that record
// key may just have been stored again, and would then stay last. The record key's barrier can't show this, since the retry
// opens it, too. So there is a second barrier for each producer and record key. Only the producer's records that are stored
// again, or were unresolved, change it. The caller keeps it like any other barrier, so it outlives the process.
//
// The record key's barrier has only the stamp of its last old record. If that is another producer's, a new process can't tell a
// retry from a repeat, and stores it again. The producer's later retries then follow it.

// RewritesKey returns the name of a producer's barrier for a record key. It takes the place of that record key in a Change.
// Barriers are saved under it, so it must not change.
func RewritesKey(recordKey uint64, producerID int64) uint64 {
	const odd = 0xc2b2ae3d27d4eb4f
	return recordKey ^ uint64(producerID+1)*odd
}

// followsRewrite reports whether record i is a retry without an id, and an earlier record of its producer may lie after it.
func (f *Findings) followsRewrite(i int) bool {
	r, at := &f.batch.Records[i], f.stampOf(i)
	m := r.Rewrites
	if m == nil || !r.IsOldWithoutID || !m.IsLive() {
		return false
	}
	isLast := m.By == at && r.From == m.End-1
	return m.By.isUpTo(at) && (m.Open != 0 || r.From < m.End && !isLast)
}

// isSuperseded reports whether record i is a stored retry, and a later batch of its producer has a rewrite for that record key.
// The retry of that rewrite may be skipped, so this record must not be stored again.
func (f *Findings) isSuperseded(i int) bool {
	r, last := &f.batch.Records[i], f.stampOf(len(f.batch.Records)-1)
	return r.State == Stored && r.Rewrites != nil && r.Rewrites.IsLive() && last.isBefore(r.Rewrites.By)
}

func (f *Findings) openRewrites() (all []Change) {
	for recordKey, i := range f.rewritten {
		if id := f.batch.By.ProducerID; id >= 0 {
			all = append(all, Change{RecordKey: RewritesKey(recordKey, id), Token: f.token, By: f.stampOf(i)})
		}
	}
	return all
}

func (f *Findings) closeRewrites(w Written) (all []Change) {
	for recordKey, i := range f.rewritten {
		if id, end := f.batch.By.ProducerID, w.endOf(i); id >= 0 && end > 0 {
			all = append(all, Change{RecordKey: RewritesKey(recordKey, id), Token: f.token, Closes: true, End: end})
		}
	}
	return all
}
