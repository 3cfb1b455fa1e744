package hostile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// Clients that send a frame byte by byte are disconnected after FRAME_TIMEOUT, even if they
// are many. A client that is silent between two requests keeps its connection.
func TestSlowFrames(t *testing.T) {
	g := startGate(t, "FRAME_TIMEOUT=1s")
	var idle *raw.Conn
	wait.Until(t, "a client is served", func() bool { // its first request has only FRAME_TIMEOUT too
		idle = &raw.Conn{Conn: dial(t, g), ClientID: "idle"}
		idle.SetDeadline(time.Now().Add(wait.Limit))
		_, err := idle.Ask(kmsg.NewPtrApiVersionsRequest())
		return err == nil
	})
	var slow []net.Conn
	for range 100 {
		conn := dial(t, g)
		conn.Write([]byte{0, 0, 1, 0}) // at this pace, 256 bytes take longer than awaitEnd waits
		slow = append(slow, conn)
	}
	var trickle sync.WaitGroup
	t.Cleanup(trickle.Wait)
	trickle.Go(func() {
		for t.Context().Err() == nil {
			time.Sleep(400 * time.Millisecond)
			for _, conn := range slow {
				conn.Write([]byte{0}) // fails once the client is disconnected
			}
		}
	})
	awaitEnd(t, slow...)
	idle.SetDeadline(time.Now().Add(wait.Limit))
	if _, err := idle.Ask(kmsg.NewPtrApiVersionsRequest()); err != nil {
		t.Errorf("the silent client: %v", err)
	}
}

// Clients announce large frames that never come. Together these are far larger than the memory
// budget. They must take no memory, and must not keep other clients waiting.
func TestAnnouncedLengths(t *testing.T) {
	g := startGate(t, "MEMORY_BUDGET_BYTES=32MiB", "MAX_FRAME_BYTES=16MiB", "FRAME_TIMEOUT=10m")
	before := usageOf(t, g)
	most := peak(t, g)
	announceLargeFrames(t, g)
	wait.Until(t, "all are counted", func() bool { return g.Metric(t, "oncegate_connections") == announcers })
	other, err := raw.Dial(g.Bootstrap(), wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	large := &raw.Batch{Topic: null.Topic, PID: 1, Values: [][]byte{make([]byte, 1<<20)}}
	if _, err := other.Ask(raw.Request(large)); err != nil {
		t.Errorf("another client: %v", err)
	}
	grown := most() - before.rss
	t.Logf("200 × 15 MiB announced: memory grew by %.1f MiB at most", float64(grown)/1024)
	if grown > 48<<10 {
		t.Errorf("memory grew by %d KiB, the budget is 32 MiB", grown)
	}
}

func TestAnnouncedFramesTimeOut(t *testing.T) {
	g := startGate(t, "MEMORY_BUDGET_BYTES=32MiB", "MAX_FRAME_BYTES=16MiB", "FRAME_TIMEOUT=2s")
	awaitEnd(t, announceLargeFrames(t, g)...)
}

const announcers = 200

// announceLargeFrames opens connections that each send the first bytes of a request of 15 MiB.
func announceLargeFrames(t *testing.T, g *gate.Gate) (conns []net.Conn) {
	for range announcers {
		conn := dial(t, g)
		header := binary.BigEndian.AppendUint32(nil, 15<<20)
		conn.Write(append(header, 0, 0, 0, 9, 0, 0, 0, 1, 0, 1, 'x'))
		conns = append(conns, conn)
	}
	return conns
}

// Some counts are larger than the request can hold. The request is refused before memory is
// taken for them.
func TestFalseCounts(t *testing.T) {
	g := startGate(t)
	before := usageOf(t, g)
	most := peak(t, g)
	for key := range int16(93) {
		for _, version := range []int16{0, 3, 9, 12} {
			body := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(key))
			body = binary.BigEndian.AppendUint16(body, uint16(version))
			body = append(body, 0, 0, 0, 1, 0, 1, 'c', 0)
			body = append(body, bytes.Repeat([]byte{0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x07}, 8)...)
			binary.BigEndian.PutUint32(body, uint32(len(body)-4))
			conn := dial(t, g)
			conn.Write(body)
			conn.(*net.TCPConn).CloseWrite()
			if ended := awaitEnd(t, conn); ended > 10*time.Second {
				t.Errorf("the connection stays open for %v", ended)
			}
			conn.Close()
		}
	}
	grown := most() - before.rss
	t.Logf("memory grew by %.1f MiB at most", float64(grown)/1024)
	if grown > 32<<10 {
		t.Errorf("memory grew by %d KiB", grown)
	}
}

// A client loses its connection again and again. Each time it sends records that become a
// thousand times larger when they are decompressed, and Oncegate must decompress them to
// compare them. Memory must stay within its limit.
func TestBombs(t *testing.T) {
	const inflated = 512 << 20
	bomb := bombBatch(t, inflated)
	t.Logf("%d bytes inflate to %d MiB", len(bomb), inflated>>20)
	// Two at a time take 73 MiB each, and there is garbage that is not collected yet.
	mustFit(t, 256<<10, func() int {
		g := startLeaver(t, "MEMORY_BUDGET_BYTES=64MiB", "MAX_FRAME_BYTES=4MiB")
		before := usageOf(t, g.Gate)
		most := peak(t, g.Gate)
		for range 12 {
			g.sendAndLeave(t, bomb)
		}
		g.mustHaveDoubted(t)
		return most() - before.rss
	})
}

// bombBatch returns a batch with one record, compressed with gzip. inflated is its size after
// decompression.
func bombBatch(t *testing.T, inflated int) []byte {
	t.Helper()
	var packed bytes.Buffer
	w, err := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	if err != nil {
		t.Fatal(err)
	}
	// attributes, timestamp delta, offset delta, no key, the value's length
	head := binary.AppendVarint([]byte{0, 0, 0, 1}, int64(inflated))
	w.Write(binary.AppendVarint(nil, int64(len(head)+inflated+1)))
	w.Write(head)
	zeros := make([]byte, 1<<20)
	for range inflated / len(zeros) {
		w.Write(zeros)
	}
	w.Write([]byte{0}) // no headers
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return gzipBatch(packed.Bytes(), 1)
}

// gzipBatch returns a batch of n compressed records, without a producer id.
func gzipBatch(packed []byte, n int) []byte {
	header := batches.Plain()
	header.PartitionLeaderEpoch, header.Attributes = -1, 1
	return batches.Encode(header, n, packed)
}
