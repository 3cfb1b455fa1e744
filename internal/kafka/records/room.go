package records

import (
	"bytes"
	"errors"
	"runtime/debug"
	"runtime/metrics"
	"unsafe"
	"weak"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A decompressed batch lies in no budget of its request. So it takes a place in a room first. Its size
// is known only afterwards, so it tries the rooms in turn. An ordinary batch never waits for a huge one. A batch gives its
// place back while it waits for a schema.

// room has a few places for decompressed batches.
type room struct {
	bytes  int // of each place
	places chan struct{}

	// buffer is for the one place of the largest room. A buffer that grows would take twice as much. And a
	// new one for each batch would come before the garbage collector has freed the last.
	buffer weak.Pointer[largeBuffer]
}

type largeBuffer [maxInflated + 1 + bytes.MinRead]byte

const (
	smallBytes  = 5 << 18 // a little more than clients put into a batch by default
	mediumBytes = 5 << 20 // a little more than releases up to 0.9 have joined into a batch
)

var rooms = [...]room{
	{bytes: smallBytes, places: make(chan struct{}, 4)},
	{bytes: mediumBytes, places: make(chan struct{}, 1)},
	{bytes: maxInflated, places: make(chan struct{}, 1)},
}

// inflateInRoom waits for a place, and decompresses count records. Unless it fails, the caller must
// leave the room.
func inflateInRoom(src []byte, codec kgo.CompressionCodecType, count int32) ([]byte, *room, error) {
	smallest := 0 // the list of the records has to fit, too
	for smallest < len(rooms)-1 && int(count)*int(unsafe.Sizeof(record{})) > rooms[smallest].bytes {
		smallest++
	}
	for i := min(smallest, len(rooms)-2); i < len(rooms); i++ { // the largest buffer is the last resort
		r := &rooms[max(i, smallest)]
		r.places <- struct{}{}
		var into []byte
		if i == len(rooms)-1 {
			into = r.takeBuffer()
		}
		inflating <- struct{}{}
		raw, err := inflateUpTo(into, src, codec, rooms[i].bytes)
		<-inflating
		if err == nil {
			return raw, r, nil
		}
		r.leave()
		if !errors.Is(err, errInflated) {
			return nil, nil, err
		}
	}
	return nil, nil, errInflated
}

// takeBuffer returns the room's buffer. The caller has the room's only place.
func (r *room) takeBuffer() []byte {
	buffer := r.buffer.Value()
	if buffer == nil {
		collectIfTight(len(largeBuffer{}))
		buffer = new(largeBuffer)
		r.buffer = weak.Make(buffer)
	}
	return buffer[:]
}

// collectIfTight frees garbage if so many more bytes would pass the garbage collector's limit. The collector would
// only start afterwards. A large buffer is full before it has finished, and the kernel may kill the process meanwhile.
func collectIfTight(more int) {
	m := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(m)
	used, limit := m[0].Value.Uint64()-m[1].Value.Uint64(), m[2].Value.Uint64()
	if used+uint64(more) > limit {
		debug.FreeOSMemory()
	}
}

// leaveWithBuffer is leave for a batch that goes on using its records.
func (r *room) leaveWithBuffer() {
	if r == &rooms[len(rooms)-1] {
		r.buffer = weak.Pointer[largeBuffer]{}
	}
	r.leave()
}

// leave gives a place back, with its memory. r may be nil.
func (r *room) leave() {
	if r != nil {
		<-r.places
	}
}
