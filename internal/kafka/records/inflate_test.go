package records

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"testing"

	"github.com/oncegate/oncegate/test/kit/batches"
)

// allocatedBy returns how many bytes f allocates. Its test must not be parallel.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A frame is read whatever window it declares, and only its content takes memory.
func TestZstdWindowTakesNoMemory(t *testing.T) {
	const limit = 1 << 20
	small, large := bytes.Repeat([]byte("payment "), 100), make([]byte, 64*limit)
	for _, windowLog := range []byte{23, 26, 27, 31, 41} {
		fits, tooLarge := batches.StreamedZstd(small, windowLog), batches.StreamedZstd(large, windowLog)
		used := allocatedBy(func() {
			if got, err := inflateZstd(nil, fits, limit); err != nil || !bytes.Equal(got, small) {
				t.Errorf("window 2^%d: got %d bytes, %v", windowLog, len(got), err)
			}
			if _, err := inflateZstd(nil, tooLarge, limit); err != errInflated {
				t.Errorf("window 2^%d: 64 MiB give %v", windowLog, err)
			}
		})
		if used > 8*limit {
			t.Errorf("window 2^%d: %d bytes were allocated", windowLog, used)
		}
	}
}

// Nor does a size that a frame only claims, or a row of frames that each fit.
func TestZstdOutputIsLimited(t *testing.T) {
	const limit = 1 << 20
	claim := func(size uint64, flags ...byte) []byte {
		header := append([]byte{0x28, 0xb5, 0x2f, 0xfd}, flags...)
		return append(binary.LittleEndian.AppendUint64(header, size), 1, 0, 0) // an empty last block
	}
	for name, frame := range map[string][]byte{
		"1 GiB in one segment": claim(1<<30, 0xe0),
		"1 GiB with a window":  claim(1<<30, 0xc0, 17<<3),
		"many frames":          bytes.Repeat(batches.StreamedZstd(make([]byte, limit/2), 27), 128),
	} {
		var err error
		if used := allocatedBy(func() { _, err = inflateZstd(nil, frame, limit) }); err != errInflated || used > 8*limit {
			t.Errorf("%s: %v, and %d bytes were allocated", name, err, used)
		}
	}
}
