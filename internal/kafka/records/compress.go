package records

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
)

var codecs = map[kgo.CompressionCodecType]kgo.CompressionCodec{
	kgo.CodecGzip: kgo.GzipCompression(), kgo.CodecSnappy: kgo.SnappyCompression(),
	kgo.CodecLz4: kgo.Lz4Compression(),
}

// zstdEncoder writes the content size into every zstd frame. franz-go's encoder omits it from small frames,
// and some kafkajs consumers can't read those.
var zstdEncoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithSingleSegment(true))
})

// compress compresses raw with the codec.
func compress(raw []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecZstd {
		e, err := zstdEncoder()
		if err != nil {
			return nil, err
		}
		return e.EncodeAll(raw, nil), nil
	}
	chosen, ok := codecs[codec]
	if !ok {
		return nil, fmt.Errorf("compression codec %d is unknown", codec)
	}
	c, err := kgo.DefaultCompressor(chosen)
	if err != nil {
		return nil, err
	}
	var buf bytes.Buffer
	out, got := c.Compress(&buf, raw)
	if got != codec {
		return nil, fmt.Errorf("compression codec %d was not applied", codec)
	}
	return bytes.Clone(out), nil
}
