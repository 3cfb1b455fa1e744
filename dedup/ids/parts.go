package ids

// A joined batch is made of several batches of a client, which are called its parts.

// Offset returns the offset of the first of some stored records, if they follow each other in this partition.
// Otherwise it returns −1.
func (t *Table) Offset(part []Record, partition int32) int64 {
	base := int64(-1)
	for i := range part {
		at, ok := t.find(part[i].ID)
		if i == 0 {
			base = at.Offset
		}
		if !ok || at.Partition != partition || base < 0 || at.Offset != base+int64(i) {
			return -1
		}
	}
	return base
}
