package login_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/conn/login"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Clients can log in with every version of the requests. After that the connection works like
// any other.
func TestLogin(t *testing.T) {
	t.Parallel()
	r := LoginRig(t)
	for version := range int16(3) {
		c := r.Dial(t)
		hello := kmsg.NewPtrApiVersionsRequest()
		hello.Version = 3
		offered := make(map[int16]int16)
		for _, k := range c.Ask(hello).(*kmsg.ApiVersionsResponse).ApiKeys {
			offered[k.ApiKey] = k.MaxVersion
		}
		Expect(t, "SaslHandshake offered up to", offered[int16(kmsg.SASLHandshake)], 1)
		Expect(t, "SaslAuthenticate offered up to", offered[int16(kmsg.SASLAuthenticate)], 2)
		shake := c.Ask(Handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse)
		Expect(t, "mechanisms", shake.SupportedMechanisms, []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"})
		done := c.Ask(Authenticate(version, "alice", "apple")).(*kmsg.SASLAuthenticateResponse)
		Expect(t, "error", done.ErrorCode, 0)
		Expect(t, "lifetime", done.SessionLifetimeMillis, 0)
		Expect(t, "produce", c.Produce(ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})), []Answer{{0, 0, int64(version)}})
		// A broker that asks for no second authentication answers the same.
		Expect(t, "a second handshake", c.Ask(Handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, wire.IllegalSASLState)
		c.Ask(kmsg.NewPtrMetadataRequest())
	}
}

// A frame that is larger than a login needs is refused before it has arrived.
func TestLargeFramesBeforeLogin(t *testing.T) {
	t.Parallel()
	r := LoginRig(t)
	c := r.Dial(t)
	if _, err := c.Conn.Write([]byte{0, 0, 0x20, 0, 0, 36, 0, 2}); err != nil {
		t.Fatal(err)
	}
	c.MustBeClosed()
	r.Logged(t, "a frame of 8192 bytes came before authentication")
}

// After SaslHandshake v0, tokens come without a Kafka header.
func TestLoginByRawTokens(t *testing.T) {
	t.Parallel()
	r := LoginRig(t)
	c := r.Dial(t)
	Expect(t, "handshake", c.Ask(Handshake(0, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, 0)
	WriteFrame(c.Conn, []byte("\x00alice\x00apple"))
	answer, err := ReadFrame(c.Conn)
	if err != nil || len(answer) != 0 {
		t.Fatalf("answer %q, %v", answer, err)
	}
	c.Ask(kmsg.NewPtrMetadataRequest())
	c = r.Dial(t)
	c.Ask(Handshake(0, "PLAIN"))
	WriteFrame(c.Conn, []byte("\x00alice\x00banana"))
	c.MustBeClosed()
}

// Before the login, only a question for api versions is answered. The client is told that
// Oncegate refuses it, not the broker.
func TestRefusedLogins(t *testing.T) {
	t.Parallel()
	r := LoginRig(t)
	for _, c := range []struct {
		name   string
		play   func(c *Client)
		logged string
	}{
		{"metadata", func(c *Client) { c.Send(kmsg.NewPtrMetadataRequest()) }, "Metadata came before authentication (ILLEGAL_SASL_STATE)"},
		{"produce", func(c *Client) { c.Send(ProduceRequest(9, -1, Plain(0, "a", 1))) }, "Produce came before"},
		{"metadata within", func(c *Client) {
			c.Ask(Handshake(1, "PLAIN"))
			c.Send(kmsg.NewPtrMetadataRequest())
		}, "Metadata came before"},
		{"no handshake", func(c *Client) {
			got := c.Ask(Authenticate(2, "alice", "apple")).(*kmsg.SASLAuthenticateResponse)
			Expect(t, "error", got.ErrorCode, wire.IllegalSASLState)
		}, "SaslAuthenticate without a SaslHandshake"},
		{"two handshakes", func(c *Client) {
			c.Ask(Handshake(1, "PLAIN"))
			Expect(t, "error", c.Ask(Handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, wire.IllegalSASLState)
		}, "a second SaslHandshake"},
		{"another mechanism", func(c *Client) {
			got := c.Ask(Handshake(1, "GSSAPI")).(*kmsg.SASLHandshakeResponse)
			Expect(t, "error", got.ErrorCode, wire.UnsupportedSASLMechanism)
			Expect(t, "offered", len(got.SupportedMechanisms), 3)
		}, `asks for SASL mechanism "GSSAPI"`},
		{"another's password", func(c *Client) {
			c.Ask(Handshake(1, "PLAIN"))
			began := time.Now()
			got := c.Ask(Authenticate(2, "alice", "banana")).(*kmsg.SASLAuthenticateResponse)
			Expect(t, "error", got.ErrorCode, wire.SASLAuthenticationFailed)
			if got.ErrorMessage == nil || !strings.HasPrefix(*got.ErrorMessage, "refused by Oncegate, not by the broker") {
				t.Errorf("message %v", got.ErrorMessage)
			}
			if d := time.Since(began); d < login.RefusalDelay {
				t.Errorf("refused after only %v", d)
			}
		}, "the user is not known, or the secret is wrong"},
		{"a frame too short", func(c *Client) { c.Conn.Write([]byte{0, 0, 0, 1, 0}) }, "too short"},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := r.Dial(t)
			c.play(client)
			client.MustBeClosed()
			r.Logged(t, c.logged)
		})
	}
	for _, e := range r.Logs.All() {
		for _, secret := range []string{"apple", "banana"} {
			if strings.Contains(e.Message, secret) {
				t.Errorf("the log contains a password: %s", e.Message)
			}
		}
	}
	Expect(t, "log end", r.Dial(t).As("alice", "apple").End(0), 0)
}

// Two users may have the same client id and address. The records of one are not a retry of the
// other's.
func TestUsersAreToldApart(t *testing.T) {
	t.Parallel()
	r := LoginRig(t)
	req := ProduceRequest(9, 1, Plain(0, "ab", 7))
	c := r.Dial(t).As("alice", "apple")
	r.HangUp(t, c, Plain(0, "ab", 7))
	Expect(t, "bob, the same records", r.Dial(t).As("bob", "banana").Produce(req), []Answer{{0, 0, 2}})
	Expect(t, "alice's retry", r.Dial(t).As("alice", "apple").Produce(req), []Answer{{0, 0, 0}})
	Expect(t, "log end", r.Dial(t).As("bob", "banana").End(0), 4)
}

// Clients log in to Kafka themselves, and Oncegate can't. If an answer from the broker is
// lost, the retry is still recognised, also after the broker has closed another connection.
func TestRetryByClientsOfGuardedBrokers(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := NewRigBefore(t, broker, []string{cut.Addr})
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t).As("alice", "apple")
	b := Batch{PID: c.ProducerID(), Count: 1}
	old := ProduceRequest(9, -1, b)
	c.Produce(old)
	other := r.Dial(t).As("alice", "apple")
	cut.NextAnswers(2)
	other.Send(ProduceRequest(9, -1, Batch{Partition: 1, PID: other.ProducerID(), Count: 1}))
	other.MustBeClosed()
	b.First++
	c.Send(ProduceRequest(9, -1, b))
	c.MustBeClosed() // only the client can log in again
	c = r.Dial(t).As("alice", "apple")
	Expect(t, "it is stored", c.End(0), 2)
	Expect(t, "retry of a batch from before", c.Produce(old), []Answer{{0, 0, 0}})
	Expect(t, "retry", c.Produce(ProduceRequest(9, -1, b)), []Answer{{0, 0, 1}})
	Expect(t, "log end", c.End(0), 2)
}

// A client that has not logged in to the broker learns nothing about other clients' batches,
// and can't block them. The broker closes its connection.
func TestStrangersLearnNothing(t *testing.T) {
	t.Parallel()
	broker := Guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t).As("alice", "apple")
	b := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
	Expect(t, "first attempt", c.Produce(b), []Answer{{0, 0, 0}})
	Expect(t, "retry", r.Dial(t).As("alice", "apple").Produce(b), []Answer{{0, 0, 0}})
	stranger := r.Dial(t)
	stranger.Send(b)
	stranger.MustBeClosed()
	Expect(t, "answered by Oncegate", r.Stats().Duplicates.Load(), 0)

	next := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
	stranger = r.Dial(t)
	stranger.Send(next) // with a guessed producer id
	stranger.MustBeClosed()
	Expect(t, "batches tracked and forwarded", r.Stats().Forwarded.Load(), 2)
	Expect(t, "the producer's own", c.Produce(next), []Answer{{0, 0, 1}})
}

// A client that has logged in, but may not write to a topic, learns nothing about it either.
// The broker refuses the batch that it copied from another producer.
func TestClientsWithoutWriteAccessLearnNothing(t *testing.T) {
	t.Parallel()
	write := kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: Topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationWrite, Allow: true}
	broker := Guarded(t, kfake.EnableACLs(), kfake.User("PLAIN", "alice", "apple", write), kfake.User("PLAIN", "bob", "banana"))
	r := NewRigBefore(t, broker, broker.ListenAddrs())
	r.BrokerAddr = r.Addr().String()
	c := r.Dial(t).As("alice", "apple")
	b := ProduceRequest(9, -1, Batch{PID: c.ProducerID(), Count: 1})
	Expect(t, "alice", c.Produce(b), []Answer{{0, 0, 0}})
	Expect(t, "bob", r.Dial(t).As("bob", "banana").Produce(b)[0].Code, 29) // TOPIC_AUTHORIZATION_FAILED
	Expect(t, "alice's retry", r.Dial(t).As("alice", "apple").Produce(b), []Answer{{0, 0, 0}})
}
