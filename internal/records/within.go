package records

import (
	"bytes"
	"slices"
)

// Within reports whether the stored batch logged contains the records of part, starting at the index at.
// Their timestamps must be equal too, unless the broker has set them. It reports false if a batch can't be
// decoded, as after compaction.
func Within(logged, part []byte, at int) bool {
	all, err := Decode(logged)
	if err != nil {
		return false
	}
	some, err := Decode(part)
	if err != nil || at < 0 || at > all.Len()-some.Len() {
		return false
	}
	return slices.EqualFunc(all.records[at:at+some.Len()], some.records, func(x, y record) bool {
		sameTime := all.header.BaseTimestamp+x.timestampDelta == some.header.BaseTimestamp+y.timestampDelta
		return bytes.Equal(x.content, y.content) && (sameTime || all.header.LogAppendTime())
	})
}
