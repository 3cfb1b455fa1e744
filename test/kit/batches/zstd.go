package batches

import (
	"bytes"

	"github.com/klauspost/compress/zstd"
)

// StreamedZstd compresses content as Java does: the frame does not state the content's size. It declares a window of
// 1<<windowLog bytes, at least 8 MiB. Kafka's highest level has 27.
func StreamedZstd(content []byte, windowLog byte) []byte {
	var out bytes.Buffer
	w, _ := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)) // the options are valid
	w.Write(content[:1])
	w.Flush() // the header goes out before the size is known
	w.Write(content[1:])
	w.Close()
	const windowAt = 5 // behind the magic number and the flags
	out.Bytes()[windowAt] = (windowLog - 10) << 3
	return out.Bytes()
}
