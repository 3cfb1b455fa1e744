package records

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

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

// inflating limits how many batches are decompressed at the same time. Each decoder has buffers of its own.
var inflating = make(chan struct{}, 2)

// ErrTooLarge is wrapped by the error for a batch that exceeds a limit, but may be valid.
var ErrTooLarge = errors.New("the batch is too large to be read")

var errInflated = fmt.Errorf("%w: its records take more than %d MiB", ErrTooLarge, maxInflated>>20)

// inflateUpTo decompresses records. It returns errInflated if they take more than limit bytes.
// into is nil, or a buffer that holds so many. franz-go has a decoder for this, but its size limit can't
// be changed.
func inflateUpTo(into, src []byte, codec kgo.CompressionCodecType, limit int) ([]byte, error) {
	switch codec {
	case kgo.CodecGzip:
		r := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(r)
		if err := r.Reset(bytes.NewReader(src)); err != nil {
			return nil, err
		}
		return readAll(into, r, limit)
	case kgo.CodecLz4:
		return readAll(into, lz4.NewReader(bytes.NewReader(src)), limit)
	case kgo.CodecZstd:
		return inflateZstd(into, src, limit)
	case kgo.CodecSnappy:
		return inflateSnappy(into, src, limit)
	}
	return nil, fmt.Errorf("compression codec %d is unknown", codec)
}

// readAll reads to the end, or to the limit.
func readAll(into []byte, r io.Reader, limit int) (out []byte, err error) {
	r = io.LimitReader(r, int64(limit)+1)
	if into == nil {
		out, err = io.ReadAll(r)
	} else {
		buf := bytes.NewBuffer(into[:0])
		_, err = buf.ReadFrom(r)
		out = buf.Bytes()
	}
	if err == nil && len(out) > limit {
		return nil, errInflated
	}
	return out, err
}

// maxZstdWindow is the largest window that a zstd frame can declare. The highest levels declare up to 128 MiB, however small
// the batch is. A window costs inflateZstd no memory, since the output serves as the window, and only the output is limited.
const maxZstdWindow = 1<<41 + 7<<38

// A new decoder costs much more than a small batch does.
var (
	zstdDecoders = sync.Pool{New: func() any {
		r, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderMaxWindow(maxZstdWindow), zstd.WithDecoderMaxMemory(maxZstdWindow)) // the second also limits the window
		return r // the options are valid
	}}
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
)

// inflateZstd decompresses into a buffer of a fixed size, and starts again if that is too small. A
// stream decoder would take the memory that the frame's header asks for.
func inflateZstd(into, src []byte, limit int) ([]byte, error) {
	r := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(r)
	const growth = 8
	for size := max(2<<10, growth*len(src), len(into)); ; size *= growth {
		size = min(size, limit)
		out, err := r.DecodeAll(src, slices.Grow(into[:0], size)[:0:size])
		// If a frame does not state its size, a block that doesn't fit gives other errors.
		const maxBlock = 128 << 10
		isFull := errors.Is(err, zstd.ErrDecoderSizeExceeded) || err != nil && len(out)+maxBlock > size
		switch {
		case !isFull:
			return out, err
		case size == limit:
			return nil, errInflated
		}
	}
}

// xerial is the start of snappy data in the framing that Java clients use. Two version
// numbers of four bytes each follow it, and then blocks, each with its length before it.
var xerial = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

func inflateSnappy(into, src []byte, limit int) ([]byte, error) {
	size := 0
	err := eachSnappyBlock(src, func(block []byte) error {
		n, err := s2.DecodedLen(block)
		if err == nil && n > limit-size {
			return errInflated
		}
		size += n
		return err
	})
	if err != nil {
		return nil, err
	}
	out := slices.Grow(into[:0], size)[:size]
	rest := out
	return out, eachSnappyBlock(src, func(block []byte) error {
		decoded, err := s2.Decode(rest, block)
		rest = rest[len(decoded):]
		return err
	})
}

var errFraming = errors.New("the framing of snappy data is damaged")

func eachSnappyBlock(src []byte, f func(block []byte) error) error {
	if !bytes.HasPrefix(src, xerial) {
		return f(src)
	}
	if len(src) < 16 {
		return errFraming
	}
	for src = src[16:]; len(src) > 0; {
		if len(src) < 4 {
			return errFraming
		}
		size := int64(binary.BigEndian.Uint32(src))
		src = src[4:]
		if size > int64(len(src)) {
			return errFraming
		}
		if err := f(src[:size]); err != nil {
			return err
		}
		src = src[size:]
	}
	return nil
}
