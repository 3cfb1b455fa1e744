package replay

// An idempotent producer's retry is skipped even if it has no id. But one of the producer's earlier retries for that record
// key may just have been stored again, and would then stay last. The mark can't show this, since the retry opens it, too.
// So the process remembers what it has stored again for each producer.

// rewrite is a producer's last record for a record key that was stored again, or was unresolved.
type rewrite struct {
	by  Stamp
	end int64 // it lies before this offset; not positive if that is unknown
}

func (f *Findings) rewriteKey(recordKey uint64) entryKey {
	return entryKey{recordKey, uint64(f.batch.By.ProducerID)}
}

// followsRewrite reports whether record i is a retry without an id, and an earlier record of its producer may lie after it.
func (m *Memory) followsRewrite(f *Findings, i int) bool {
	r := &f.batch.Records[i]
	if !r.isRetriedTombstone() {
		return false
	}
	last, ok := m.rewrites.Get(f.rewriteKey(r.RecordKey))
	return ok && last.by.isBefore(f.stampOf(i)) && (last.end <= 0 || r.From < last.end)
}

// storeRewrites records where the records of a stored batch lie that were stored again, or were unresolved.
func (m *Memory) storeRewrites(f *Findings, w Written) {
	if f.batch.By.ProducerID < 0 {
		return
	}
	for recordKey, i := range f.rewritten {
		m.rewrites.Put(f.rewriteKey(recordKey), rewrite{by: f.stampOf(i), end: w.endOf(i)})
	}
}
