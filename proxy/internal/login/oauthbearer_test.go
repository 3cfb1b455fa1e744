package proxy

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// tokenBroker answers a SaslHandshake v0, then each token with the next of answers, and then
// every request with only its correlation id.
func tokenBroker(t *testing.T, answers []string) (addr string, got chan string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	got = make(chan string, 16)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serveTokens(conn, answers, got)
		}
	}()
	t.Cleanup(func() { l.Close(); <-ended })
	return l.Addr().String(), got
}

const noAnswer = "none"

func serveTokens(conn net.Conn, answers []string, got chan string) {
	defer conn.Close()
	frame, err := readFrame(conn)
	if err == nil && binary.BigEndian.Uint16(frame) == uint16(kmsg.Metadata) { // which cluster it is
		m := kmsg.NewPtrMetadataResponse()
		m.Version = 4
		writeFrame(conn, m.AppendTo(append([]byte(nil), frame[4:8]...)))
		frame, err = readFrame(conn)
	}
	if err != nil || binary.BigEndian.Uint16(frame) != uint16(kmsg.SASLHandshake) {
		return // the cluster's own questions
	}
	writeFrame(conn, append(frame[4:8:8], 0, 0, 0, 0, 0, 0))
	for _, a := range answers {
		token, err := readFrame(conn)
		if err != nil {
			return
		}
		got <- string(token)
		if a != noAnswer {
			writeFrame(conn, []byte(a))
		}
	}
	for {
		request, err := readFrame(conn)
		if err != nil {
			return
		}
		got <- "request"
		writeFrame(conn, request[4:8])
	}
}

// Tokens without a Kafka header are forwarded unchanged both ways, whatever they look like.
// What follows them is read as requests again.
func TestTokensPass(t *testing.T) {
	t.Parallel()
	produce := string([]byte{0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0, 0}) // looks like a Produce request
	t.Run("Kafka with idempotence", func(t *testing.T) { tokensPass(t, produce, func(*Config) {}) })
	t.Run("Kafka without idempotence", func(t *testing.T) { tokensPass(t, "\x00A\x00password", withoutIdempotence) })
}

func tokensPass(t *testing.T, odd string, change func(*Config)) {
	const oid = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	const ticket = "\x60\x82\x02\x3a" + oid + "\x01\x00ticket"
	for _, c := range []struct {
		mechanism       string
		tokens, answers []string
	}{
		{"PLAIN", []string{"\x00alice\x00secret"}, []string{""}},
		{"PLAIN", []string{"\x00a\x00b"}, []string{""}},
		{"PLAIN", []string{odd}, []string{""}},
		{"SCRAM-SHA-256", []string{"n,,n=alice,r=x", "c=biws,r=xy,p=z"}, []string{"r=xy,s=c2FsdA==,i=4096", "v=abc"}},
		{"SCRAM-SHA-512", []string{odd, odd}, []string{odd, "v"}},
		{"OAUTHBEARER", []string{"n,,\x01auth=Bearer x\x01\x01"}, []string{""}},
		{"OAUTHBEARER", []string{"n,,\x01auth=Bearer x\x01\x01", "\x01"}, []string{`{"status":"invalid_token"}`, ""}},
		{"GSSAPI", []string{ticket, "", "\x05\x04\x04choice"}, []string{"\x60\x82answer", "\x05\x04\x05layers", noAnswer}},
		{"GSSAPI", []string{ticket, "\x05\x04\x04choice"}, []string{"\x05\x04\x05layers", noAnswer}},
		{"GSSAPI", []string{ticket, "", "\x60\x3d" + oid + "\x02\x01choice"}, []string{"\x60\x82answer", "\x60layers", noAnswer}},
	} {
		t.Run(c.mechanism, func(t *testing.T) {
			addr, got := tokenBroker(t, c.answers)
			r := newRig(t, change, func(cfg *Config) { cfg.Bootstrap = []string{addr} }) // only clients go there
			r.addr = r.Addr().String()
			client := r.dial(t)
			req := kmsg.NewPtrSASLHandshakeRequest()
			req.Mechanism = c.mechanism
			client.ask(req)
			for i, token := range c.tokens {
				writeFrame(client.conn, []byte(token))
				eventually(t, "the broker has a token", func() bool { return len(got) > 0 })
				expect(t, "the broker's token", <-got, token)
				if c.answers[i] == noAnswer {
					continue
				}
				answer, err := readFrame(client.conn)
				if err != nil {
					t.Fatal(err)
				}
				expect(t, "the client's token", string(answer), c.answers[i])
			}
			for id := range int32(3) {
				hello := wire.AppendRequest(nil, id, "test", kmsg.NewPtrHeartbeatRequest())
				writeFrame(client.conn, hello)
				answer, err := readFrame(client.conn)
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(answer, hello[4:8]) {
					t.Errorf("answer %x to request %d", answer, id)
				}
				expect(t, "at the broker", <-got, "request")
			}
			expect(t, "stamped or tracked", r.Stats().Forwarded.Load()+r.Stats().Stamped.Load(), 0)
		})
	}
}

// A mechanism with an unknown number of tokens is refused. If Oncegate read a token as a
// request, anything could happen.
func TestUnknownTokensAreRefused(t *testing.T) {
	t.Parallel()
	addr, _ := tokenBroker(t, nil)
	r := newRig(t, func(cfg *Config) { cfg.Bootstrap = []string{addr} })
	r.addr = r.Addr().String()
	client := r.dial(t)
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = "DIGEST-MD5"
	client.send(req)
	client.mustBeClosed()
	r.logged(t, `SaslHandshake v0 for "DIGEST-MD5"`)
}

// Only tokens may have answers that are shorter than a header.
func TestShortAnswerIsNoToken(t *testing.T) {
	t.Parallel()
	addr, got := tokenBroker(t, []string{""})
	r := newRig(t, func(cfg *Config) { cfg.Bootstrap = []string{addr} })
	r.addr = r.Addr().String()
	client := r.dial(t)
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = 1, "PLAIN" // the broker continues as after version 0
	client.ask(req)
	client.send(kmsg.NewPtrHeartbeatRequest())
	<-got
	client.mustBeClosed()
}
