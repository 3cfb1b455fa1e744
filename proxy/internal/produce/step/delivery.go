package step

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/oncegate/oncegate/internal/frame"
)

// Delivery records where each response ends, for requests that package coalesce took together. A joined batch has
// records of several requests, and the client may receive only the first responses. The connection's lock guards it.
type Delivery struct {
	ends []int64 // positions in the client's byte stream, indexed by the number of the request
}

// Add records the next responses. begin is their position in the client's byte stream.
func (d *Delivery) Add(begin int64, frames []byte) {
	for len(frames) > 0 {
		size := frame.LengthPrefix + int(binary.BigEndian.Uint32(frames))
		begin += int64(size)
		frames = frames[size:]
		d.ends = append(d.ends, begin)
	}
}

// End returns where the response to a request ends, or math.MaxInt64 if there is no response yet.
func (d *Delivery) End(request int) int64 {
	if request < len(d.ends) {
		return d.ends[request]
	}
	return math.MaxInt64
}

// Within returns how many responses lie completely within the first bytes of the stream.
func (d *Delivery) Within(bytes int64) int {
	n, exact := slices.BinarySearch(d.ends, bytes)
	if exact {
		n++
	}
	return n
}
