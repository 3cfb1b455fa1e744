package hostile

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// startProxy runs a proxy in this process. The broker behind it answers every valid request at
// once, and closes the connection after an invalid one.
func startProxy(f *testing.F) *proxy.Proxy {
	f.Helper()
	broker, err := null.Start("127.0.0.1:0", 4)
	if err != nil {
		f.Fatal(err)
	}
	up := upstream.Config{Brokers: []string{broker.Addr()}, ClientID: "oncegate", DialTimeout: time.Second, RefreshInterval: time.Hour, Log: zap.NewNop()}
	dialer := upstream.NewDialer(up)
	cluster := upstream.NewCluster(up, dialer)
	p, err := proxy.Start(proxy.Config{
		Dialer: dialer, Cluster: cluster, Bootstrap: up.Brokers, Listen: "127.0.0.1:0", BrokerBase: 1,
		MaxFrame: 1 << 16, MemoryBudget: 1 << 18, FrameTimeout: time.Second, GiveUp: 100 * time.Millisecond,
		Idle: time.Minute, CacheBytes: 1 << 20, RaiseAcks: true, Stamp: true, InDoubtTTL: time.Second, Log: zap.NewNop(),
	})
	if err != nil {
		f.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cluster.Run(running)
	}()
	f.Cleanup(func() {
		within, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		p.Shutdown(within)
		stop()
		<-ended
		broker.Close()
	})
	return p
}

// A client may send any bytes. Its connection must end soon after the client has closed its
// side. The client must get only answers to its requests, in their order. And the session must
// end in the proxy.
func FuzzConnection(f *testing.F) {
	for _, s := range sessions() {
		f.Add(bytes.Join(s, nil))
	}
	p := startProxy(f)
	f.Fuzz(func(t *testing.T, sent []byte) { converse(t, p, sent) })
}

// converse sends bytes and checks what comes back.
func converse(t *testing.T, p *proxy.Proxy, sent []byte) {
	t.Helper()
	conn, err := net.Dial("tcp", p.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	written := make(chan struct{})
	go func() {
		defer close(written)
		conn.Write(sent) // fails if the proxy has closed the connection
		conn.(*net.TCPConn).CloseWrite()
	}()
	got, err := io.ReadAll(conn)
	<-written
	if ne, ok := err.(net.Error); ok && ne.Timeout() {
		t.Fatal("the connection stays open")
	}
	checkAnswers(t, sent, got)
	if !wait.For(10*time.Second, func() bool { return p.Stats().Connections.Load() == 0 }) {
		t.Fatal("the session does not end")
	}
}

// checkAnswers fails unless got is a sequence of answers to the requests in sent, in their
// order. The last answer may be cut off.
func checkAnswers(t *testing.T, sent, got []byte) {
	t.Helper()
	var asked []uint32
	for len(sent) >= 12 {
		n := int(int32(binary.BigEndian.Uint32(sent)))
		if n < 8 || n > len(sent)-4 {
			break
		}
		asked = append(asked, binary.BigEndian.Uint32(sent[8:]))
		sent = sent[4+n:]
	}
	for len(got) >= 8 {
		n, id := int(binary.BigEndian.Uint32(got)), binary.BigEndian.Uint32(got[4:])
		for len(asked) > 0 && asked[0] != id {
			asked = asked[1:] // with acks=0 there is no answer
		}
		if len(asked) == 0 || n < 4 {
			t.Fatalf("an answer of %d bytes to request %d, which was not the next one", n, id)
		}
		asked = asked[1:]
		if n > len(got)-4 {
			return
		}
		got = got[4+n:]
	}
}

// sessions returns what several clients send, frame by frame. Some of it is invalid.
func sessions() [][][]byte {
	request := func(req kmsg.Request) []byte {
		b := wire.AppendRequest(make([]byte, 4), 7, "client", req)
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		return b
	}
	frame := func(key, version uint16, body []byte) []byte {
		b := binary.BigEndian.AppendUint16(make([]byte, 4), key)
		b = binary.BigEndian.AppendUint16(b, version)
		b = append(append(b, 0, 0, 0, 9, 0, 1, 'c'), body...)
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		return b
	}
	produce := func(version, acks int16, batches ...*raw.Batch) []byte {
		req := raw.Request(batches...)
		req.Version, req.Acks = version, acks
		req.Topics[0].Topic, req.Topics[0].TopicID = null.Topic, null.TopicID
		return request(req)
	}
	batch := func(partition int32, pid int64, first int32, values ...string) *raw.Batch {
		b := &raw.Batch{Topic: null.Topic, Partition: partition, PID: pid, First: first}
		if pid < 0 {
			b.Epoch, b.First = -1, -1
		}
		for _, v := range values {
			b.Values = append(b.Values, []byte(v))
		}
		return b
	}
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version = 3
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 12
	id := kmsg.NewPtrInitProducerIDRequest()
	id.Version = 4
	return [][][]byte{
		{},
		{[]byte("GET / HTTP/1.1\r\n\r\n")},
		{{0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3}},
		{request(versions), request(metadata), request(id)},
		{produce(9, -1, batch(0, 7, 0, "a", "b")), produce(9, -1, batch(0, 7, 0, "a", "b")), produce(9, -1, batch(0, 7, 2, "c"))},
		{produce(13, 1, batch(0, -1, -1, "a", "b"), batch(1, -1, -1, "d")), produce(13, 1, batch(0, -1, -1, "a", "b"))},
		{produce(3, 0, batch(0, -1, -1, "a")), request(versions)},
		{produce(9, 1, batch(0, 7, 0, "a"), batch(2, -1, -1, "x")), frame(1, 11, make([]byte, 40)), frame(99, 0, nil)},
		{frame(0, 2, make([]byte, 30)), frame(17, 1, []byte{0, 5, 'P', 'L', 'A', 'I', 'N'}), {0, 0, 0, 3, 0, 'a', 0}},
		{request(versions)[:9]},
		{{0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 9}},
		{produce(9, -1, batch(0, 7, 1<<31-1, "a")), produce(9, -1, batch(0, 7, 0, "b")), produce(9, -1, batch(9, 7, 0, "b"))},
	}
}
