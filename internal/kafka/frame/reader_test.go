package frame

import (
	"bytes"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// tcpPair returns both ends of a connection.
func tcpPair(t *testing.T) (a, b net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return a, b
}

// Frames of any size come out as they went in, however the network cuts them. Frames that are
// retained don't change while others are read.
func TestFramesOfAllSizes(t *testing.T) {
	sizes := rapid.OneOf(rapid.IntRange(4, 64), rapid.IntRange(4, 5<<10), rapid.IntRange(largeFrame-8, largeFrame+8),
		rapid.IntRange(manyFrames-8, manyFrames+8), rapid.IntRange(ReadChunk-8, ReadChunk+8), rapid.IntRange(4, 400<<10))
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"plain TCP": func(c net.Conn) net.Conn { return c },
		"other":     func(c net.Conn) net.Conn { return struct{ net.Conn }{c} },
	} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				client, server := tcpPair(t)
				defer client.Close()
				defer server.Close()
				server.SetDeadline(time.Now().Add(10 * time.Second))
				var sent [][]byte
				random := rand.NewChaCha8([32]byte{rapid.Byte().Draw(rt, "seed")})
				for _, size := range rapid.SliceOfN(sizes, 1, 12).Draw(rt, "sizes") {
					frame := make([]byte, LengthPrefix+size)
					random.Read(frame)
					SetLength(frame)
					sent = append(sent, frame)
				}
				all := bytes.Join(sent, nil)
				piece := rapid.IntRange(1000, 300<<10).Draw(rt, "piece")
				done := make(chan struct{})
				go func() {
					defer close(done)
					for len(all) > 0 {
						n := min(piece, len(all))
						client.Write(all[:n])
						all = all[n:]
					}
				}()
				f := New(wrap(server), 1<<20, time.Minute, func() {})
				retain := rapid.IntRange(0, 5).Draw(rt, "retained")
				type kept struct {
					frame []byte
					chunk *Chunk
				}
				var retained []kept
				letGo := func(leave int) {
					for len(retained) > leave {
						if want := sent[0]; !bytes.Equal(retained[0].frame, want) {
							rt.Fatalf("a frame of %d bytes has changed", len(want))
						}
						retained[0].chunk.Release()
						retained, sent = retained[1:], sent[1:]
					}
				}
				for range len(sent) {
					size, err := f.Head()
					if err != nil {
						rt.Fatal(err)
					}
					frame, c, err := f.Whole(size)
					if err != nil {
						rt.Fatal(err)
					}
					c.Retain()
					retained = append(retained, kept{frame, c})
					letGo(retain)
				}
				letGo(0)
				f.Drop()
				<-done
			})
		})
	}
}

// Small frames that arrived together are written together, as one piece.
func TestFramesAreJoined(t *testing.T) {
	client, server := tcpPair(t)
	defer client.Close()
	defer server.Close()
	const count = 20
	frame := make([]byte, LengthPrefix+100)
	SetLength(frame)
	if _, err := client.Write(bytes.Repeat(frame, count)); err != nil {
		t.Fatal(err)
	}
	f := New(server, 1<<20, time.Minute, func() {})
	f.size = manyFrames
	var segments [][]byte
	for range count {
		size, err := f.Head()
		if err != nil {
			t.Fatal(err)
		}
		one, _, err := f.Whole(size)
		if err != nil {
			t.Fatal(err)
		}
		segments = Append(segments, one)
	}
	if len(segments) != 1 || len(segments[0]) != count*len(frame) {
		t.Errorf("%d segments for %d frames, want 1 segment", len(segments), count)
	}
	f.Drop()
}

// A chunk goes back to the class that it was taken from. Large chunks waste little.
func TestChunkClasses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.OneOf(rapid.IntRange(1, 1<<maxChunkBits), rapid.IntRange(1, 1<<21)).Draw(t, "size")
		class, length := chunkClass(size)
		again, same := chunkClass(length)
		if length < size || again != class || same != length || class >= len(chunks) {
			t.Fatalf("size %d: class %d of %d bytes, then class %d of %d bytes", size, class, length, again, same)
		}
		if size > manyFrames && length > size+size/4 {
			t.Fatalf("a chunk of %d bytes for %d bytes", length, size)
		}
	})
}
