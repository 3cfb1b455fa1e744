package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxInflated limits the size of one batch's decompressed records, in bytes. Brokers
// accept 1 MiB of compressed records by default, and these can become a thousand times
// larger.
const maxInflated = 32 << 20

// inflating limits how many batches are decompressed and decoded at the same time.
var inflating = make(chan struct{}, 2)

var errInflated = fmt.Errorf("the decompressed records take more than %d MiB", maxInflated>>20)

// inflate decompresses records. franz-go has a decoder for this, but its size limit
// can't be changed.
func inflate(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	switch codec {
	case kgo.CodecGzip:
		r, err := gzip.NewReader(bytes.NewReader(src))
		if err != nil {
			return nil, err
		}
		return readAll(r)
	case kgo.CodecLz4:
		return readAll(lz4.NewReader(bytes.NewReader(src)))
	case kgo.CodecZstd:
		r, err := zstd.NewReader(bytes.NewReader(src), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxInflated))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return readAll(r)
	case kgo.CodecSnappy:
		return inflateSnappy(src)
	}
	return nil, fmt.Errorf("compression codec %d is unknown", codec)
}

// readAll reads to the end, or to the limit.
func readAll(r io.Reader) ([]byte, error) {
	out, err := io.ReadAll(io.LimitReader(r, maxInflated+1))
	if err == nil && len(out) > maxInflated {
		err = errInflated
	}
	return out, err
}

// xerial is the start of snappy data in the framing that Java clients use. Two version
// numbers of four bytes each follow it, and then blocks, each with its length before it.
var xerial = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

func inflateSnappy(src []byte) ([]byte, error) {
	if !bytes.HasPrefix(src, xerial) {
		return appendSnappy(nil, src)
	}
	if len(src) < 16 {
		return nil, errFraming
	}
	var out []byte
	for src = src[16:]; len(src) > 0; {
		if len(src) < 4 {
			return nil, errFraming
		}
		size := int64(binary.BigEndian.Uint32(src))
		src = src[4:]
		if size > int64(len(src)) {
			return nil, errFraming
		}
		var err error
		out, err = appendSnappy(out, src[:size])
		if err != nil {
			return nil, err
		}
		src = src[size:]
	}
	return out, nil
}

var errFraming = errors.New("the framing of snappy data is damaged")

func appendSnappy(out, block []byte) ([]byte, error) {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if n > maxInflated-len(out) {
		return nil, errInflated
	}
	decoded, err := s2.Decode(nil, block)
	return append(out, decoded...), err
}
