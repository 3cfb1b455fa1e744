package step

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/frame"
)

// Delivery says where the answers to some requests end that were gathered together. A joined batch has records of
// several of them, and its client may receive only the first answers. The connection's lock guards it.
type Delivery struct {
	ends []int64 // counted in the bytes that are written to the client; by the number of the request
}

// Add records the next answers. They begin after so many bytes.
func (d *Delivery) Add(begin int64, frames []byte) {
	for len(frames) > 0 {
		size := frame.LengthPrefix + int(binary.BigEndian.Uint32(frames))
		begin, frames = begin+int64(size), frames[size:]
		d.ends = append(d.ends, begin)
	}
}

// End returns where the answer to a request ends. That is after all bytes if there is no answer yet.
func (d *Delivery) End(request int) int64 {
	if request < len(d.ends) {
		return d.ends[request]
	}
	return math.MaxInt64
}

// Within returns how many answers lie completely within so many bytes.
func (d *Delivery) Within(bytes int64) int {
	n, exact := slices.BinarySearch(d.ends, bytes)
	if exact {
		n++
	}
	return n
}
