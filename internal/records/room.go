package records

import (
	"errors"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A decompressed batch lies in no budget of its request. So it takes a place in a room first. Its size
// is known only afterwards, so it tries the rooms in turn. An ordinary batch never waits for a huge one.

// room has a few places for decompressed batches.
type room struct {
	bytes  int // of each place
	places chan struct{}
}

const (
	smallBytes  = 5 << 18 // a little more than clients put into a batch by default
	mediumBytes = 5 << 20 // a little more than a joined batch
)

var rooms = [...]room{
	{smallBytes, make(chan struct{}, 4)},
	{mediumBytes, make(chan struct{}, 1)},
	{maxInflated, make(chan struct{}, 1)},
}

// inflateInRoom waits for a place, and decompresses count records. Unless it fails, the caller must
// leave the room.
func inflateInRoom(src []byte, codec kgo.CompressionCodecType, count int32) ([]byte, *room, error) {
	smallest := 0 // the list of the records has to fit, too
	for smallest < len(rooms)-1 && int(count)*int(unsafe.Sizeof(record{})) > rooms[smallest].bytes {
		smallest++
	}
	for i := range rooms {
		r := &rooms[max(i, smallest)]
		r.places <- struct{}{}
		inflating <- struct{}{}
		raw, err := inflateUpTo(src, codec, rooms[i].bytes)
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

// leave gives a place back. r may be nil.
func (r *room) leave() {
	if r != nil {
		<-r.places
	}
}
