package login_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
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
	frame, err := ReadFrame(conn)
	if err == nil && binary.BigEndian.Uint16(frame) == uint16(kmsg.ApiVersions) { // which versions it has
		offer := kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(kmsg.Metadata), MaxVersion: 4}}}
		WriteFrame(conn, offer.AppendTo(frame[4:8:8]))
		frame, err = ReadFrame(conn)
	}
	if err == nil && binary.BigEndian.Uint16(frame) == uint16(kmsg.Metadata) { // which cluster it is
		m := kmsg.NewPtrMetadataResponse()
		m.Version = 4
		WriteFrame(conn, m.AppendTo(append([]byte(nil), frame[4:8]...)))
		frame, err = ReadFrame(conn)
	}
	if err != nil || binary.BigEndian.Uint16(frame) != uint16(kmsg.SASLHandshake) {
		return // the cluster's own questions
	}
	WriteFrame(conn, append(frame[4:8:8], 0, 0, 0, 0, 0, 0))
	for _, a := range answers {
		token, err := ReadFrame(conn)
		if err != nil {
			return
		}
		got <- string(token)
		if a != noAnswer {
			WriteFrame(conn, []byte(a))
		}
	}
	for {
		request, err := ReadFrame(conn)
		if err != nil {
			return
		}
		got <- "request"
		WriteFrame(conn, request[4:8])
	}
}

// Tokens without a Kafka header are forwarded unchanged both ways, whatever they look like.
// What follows them is read as requests again.
func TestTokensPass(t *testing.T) {
	t.Parallel()
	produce := string([]byte{0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0, 0}) // looks like a Produce request
	t.Run("Kafka with idempotence", func(t *testing.T) { tokensPass(t, produce, func(*proxy.Config) {}) })
	t.Run("Kafka without idempotence", func(t *testing.T) { tokensPass(t, "\x00A\x00password", WithoutIdempotence) })
}

func tokensPass(t *testing.T, odd string, change func(*proxy.Config)) {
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
			r := NewRig(t, change, func(cfg *proxy.Config) { cfg.Bootstrap = []string{addr} }) // only clients go there
			r.BrokerAddr = r.Addr().String()
			client := r.Dial(t)
			req := kmsg.NewPtrSASLHandshakeRequest()
			req.Mechanism = c.mechanism
			client.Ask(req)
			for i, token := range c.tokens {
				WriteFrame(client.Conn, []byte(token))
				Eventually(t, "the broker has a token", func() bool { return len(got) > 0 })
				Expect(t, "the broker's token", <-got, token)
				if c.answers[i] == noAnswer {
					continue
				}
				answer, err := ReadFrame(client.Conn)
				if err != nil {
					t.Fatal(err)
				}
				Expect(t, "the client's token", string(answer), c.answers[i])
			}
			for id := range int32(3) {
				hello := wire.AppendRequest(nil, id, "test", kmsg.NewPtrHeartbeatRequest())
				WriteFrame(client.Conn, hello)
				answer, err := ReadFrame(client.Conn)
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(answer, hello[4:8]) {
					t.Errorf("answer %x to request %d", answer, id)
				}
				Expect(t, "at the broker", <-got, "request")
			}
			Expect(t, "stamped or tracked", r.Stats().Forwarded.Load()+r.Stats().Stamped.Load(), 0)
		})
	}
}

// A mechanism with an unknown number of tokens is refused. If Oncegate read a token as a
// request, anything could happen.
func TestUnknownTokensAreRefused(t *testing.T) {
	t.Parallel()
	addr, _ := tokenBroker(t, nil)
	r := NewRig(t, func(cfg *proxy.Config) { cfg.Bootstrap = []string{addr} })
	r.BrokerAddr = r.Addr().String()
	client := r.Dial(t)
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = "DIGEST-MD5"
	client.Send(req)
	client.MustBeClosed()
	r.Logged(t, `SaslHandshake v0 for "DIGEST-MD5"`)
}

// Only tokens may have answers that are shorter than a header.
func TestShortAnswerIsNoToken(t *testing.T) {
	t.Parallel()
	addr, got := tokenBroker(t, []string{""})
	r := NewRig(t, func(cfg *proxy.Config) { cfg.Bootstrap = []string{addr} })
	r.BrokerAddr = r.Addr().String()
	client := r.Dial(t)
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = 1, "PLAIN" // the broker continues as after version 0
	client.Ask(req)
	client.Send(kmsg.NewPtrHeartbeatRequest())
	<-got
	client.MustBeClosed()
}
