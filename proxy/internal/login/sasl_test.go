package proxy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/credentials"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/login"
	"github.com/oncegate/oncegate/test/fake"
)

// loginRig is a rig whose clients must log in as alice or bob.
func loginRig(t *testing.T) *rig {
	t.Helper()
	path := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(path, []byte("alice:apple\nbob:banana\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := credentials.Open("LISTEN_SASL_FILE", path, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	return newRig(t, func(c *Config) { c.Credentials = file })
}

func handshake(version int16, mechanism string) *kmsg.SASLHandshakeRequest {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = version, mechanism
	return req
}

func authenticate(version int16, user, password string) *kmsg.SASLAuthenticateRequest {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = version, []byte("\x00"+user+"\x00"+password)
	return req
}

// as logs in by PLAIN.
func (c *testClient) as(user, password string) *testClient {
	c.t.Helper()
	expect(c.t, "handshake", c.ask(handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, 0)
	expect(c.t, "authentication", c.ask(authenticate(2, user, password)).(*kmsg.SASLAuthenticateResponse).ErrorCode, 0)
	return c
}

// Clients can log in with every version of the requests. After that the connection works like
// any other.
func TestLogin(t *testing.T) {
	t.Parallel()
	r := loginRig(t)
	for version := range int16(3) {
		c := r.dial(t)
		hello := kmsg.NewPtrApiVersionsRequest()
		hello.Version = 3
		offered := make(map[int16]int16)
		for _, k := range c.ask(hello).(*kmsg.ApiVersionsResponse).ApiKeys {
			offered[k.ApiKey] = k.MaxVersion
		}
		expect(t, "SaslHandshake offered up to", offered[int16(kmsg.SASLHandshake)], 1)
		expect(t, "SaslAuthenticate offered up to", offered[int16(kmsg.SASLAuthenticate)], 2)
		shake := c.ask(handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse)
		expect(t, "mechanisms", shake.SupportedMechanisms, []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"})
		done := c.ask(authenticate(version, "alice", "apple")).(*kmsg.SASLAuthenticateResponse)
		expect(t, "error", done.ErrorCode, 0)
		expect(t, "lifetime", done.SessionLifetimeMillis, 0)
		expect(t, "produce", c.produce(produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})), []answerOf{{0, 0, int64(version)}})
		// A broker that asks for no second authentication answers the same.
		expect(t, "a second handshake", c.ask(handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, wire.IllegalSASLState)
		c.ask(kmsg.NewPtrMetadataRequest())
	}
}

// A frame that is larger than a login needs is refused before it has arrived.
func TestLargeFramesBeforeLogin(t *testing.T) {
	t.Parallel()
	r := loginRig(t)
	c := r.dial(t)
	if _, err := c.conn.Write([]byte{0, 0, 0x20, 0, 0, 36, 0, 2}); err != nil {
		t.Fatal(err)
	}
	c.mustBeClosed()
	r.logged(t, "a frame of 8192 bytes came before authentication")
}

// After SaslHandshake v0, tokens come without a Kafka header.
func TestLoginByRawTokens(t *testing.T) {
	t.Parallel()
	r := loginRig(t)
	c := r.dial(t)
	expect(t, "handshake", c.ask(handshake(0, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, 0)
	writeFrame(c.conn, []byte("\x00alice\x00apple"))
	answer, err := readFrame(c.conn)
	if err != nil || len(answer) != 0 {
		t.Fatalf("answer %q, %v", answer, err)
	}
	c.ask(kmsg.NewPtrMetadataRequest())
	c = r.dial(t)
	c.ask(handshake(0, "PLAIN"))
	writeFrame(c.conn, []byte("\x00alice\x00banana"))
	c.mustBeClosed()
}

// Before the login, only a question for api versions is answered. The client is told that
// Oncegate refuses it, not the broker.
func TestRefusedLogins(t *testing.T) {
	t.Parallel()
	r := loginRig(t)
	for _, c := range []struct {
		name   string
		play   func(c *testClient)
		logged string
	}{
		{"metadata", func(c *testClient) { c.send(kmsg.NewPtrMetadataRequest()) }, "Metadata came before authentication (ILLEGAL_SASL_STATE)"},
		{"produce", func(c *testClient) { c.send(produceRequest(9, -1, plain(0, "a", 1))) }, "Produce came before"},
		{"metadata within", func(c *testClient) {
			c.ask(handshake(1, "PLAIN"))
			c.send(kmsg.NewPtrMetadataRequest())
		}, "Metadata came before"},
		{"no handshake", func(c *testClient) {
			got := c.ask(authenticate(2, "alice", "apple")).(*kmsg.SASLAuthenticateResponse)
			expect(t, "error", got.ErrorCode, wire.IllegalSASLState)
		}, "SaslAuthenticate without a SaslHandshake"},
		{"two handshakes", func(c *testClient) {
			c.ask(handshake(1, "PLAIN"))
			expect(t, "error", c.ask(handshake(1, "PLAIN")).(*kmsg.SASLHandshakeResponse).ErrorCode, wire.IllegalSASLState)
		}, "a second SaslHandshake"},
		{"another mechanism", func(c *testClient) {
			got := c.ask(handshake(1, "GSSAPI")).(*kmsg.SASLHandshakeResponse)
			expect(t, "error", got.ErrorCode, wire.UnsupportedSASLMechanism)
			expect(t, "offered", len(got.SupportedMechanisms), 3)
		}, `asks for SASL mechanism "GSSAPI"`},
		{"another's password", func(c *testClient) {
			c.ask(handshake(1, "PLAIN"))
			began := time.Now()
			got := c.ask(authenticate(2, "alice", "banana")).(*kmsg.SASLAuthenticateResponse)
			expect(t, "error", got.ErrorCode, wire.SASLAuthenticationFailed)
			if got.ErrorMessage == nil || !strings.HasPrefix(*got.ErrorMessage, "refused by Oncegate, not by the broker") {
				t.Errorf("message %v", got.ErrorMessage)
			}
			if d := time.Since(began); d < login.RefusalDelay {
				t.Errorf("refused after only %v", d)
			}
		}, "the user is not known, or the secret is wrong"},
		{"a frame too short", func(c *testClient) { c.conn.Write([]byte{0, 0, 0, 1, 0}) }, "too short"},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := r.dial(t)
			c.play(client)
			client.mustBeClosed()
			r.logged(t, c.logged)
		})
	}
	for _, e := range r.logs.All() {
		for _, secret := range []string{"apple", "banana"} {
			if strings.Contains(e.Message, secret) {
				t.Errorf("the log contains a password: %s", e.Message)
			}
		}
	}
	expect(t, "log end", r.dial(t).as("alice", "apple").end(0), 0)
}

// Two users may have the same client id and address. The records of one are not a retry of the
// other's.
func TestUsersAreToldApart(t *testing.T) {
	t.Parallel()
	r := loginRig(t)
	req := produceRequest(9, 1, plain(0, "ab", 7))
	c := r.dial(t).as("alice", "apple")
	r.hangUp(t, c, plain(0, "ab", 7))
	expect(t, "bob, the same records", r.dial(t).as("bob", "banana").produce(req), []answerOf{{0, 0, 2}})
	expect(t, "alice's retry", r.dial(t).as("alice", "apple").produce(req), []answerOf{{0, 0, 0}})
	expect(t, "log end", r.dial(t).as("bob", "banana").end(0), 4)
}

// guarded starts a broker that clients log in to themselves.
func guarded(t *testing.T, who ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	broker := fake.Start(t, append(who, kfake.NumBrokers(1), kfake.SeedTopics(testPartitions, testTopic), kfake.EnableSASL())...)
	return broker
}

// Clients log in to Kafka themselves, and Oncegate can't. If an answer from the broker is
// lost, the retry is still recognised, also after the broker has closed another connection.
func TestRetryByClientsOfGuardedBrokers(t *testing.T) {
	t.Parallel()
	broker := guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	cut := newCutter(t, broker.ListenAddrs()[0])
	r := newRigBefore(t, broker, []string{cut.addr})
	r.addr = r.Addr().String()
	c := r.dial(t).as("alice", "apple")
	b := testBatch{pid: c.producerID(), count: 1}
	old := produceRequest(9, -1, b)
	c.produce(old)
	other := r.dial(t).as("alice", "apple")
	cut.nextAnswers(2)
	other.send(produceRequest(9, -1, testBatch{partition: 1, pid: other.producerID(), count: 1}))
	other.mustBeClosed()
	b.first++
	c.send(produceRequest(9, -1, b))
	c.mustBeClosed() // only the client can log in again
	c = r.dial(t).as("alice", "apple")
	expect(t, "it is stored", c.end(0), 2)
	expect(t, "retry of a batch from before", c.produce(old), []answerOf{{0, 0, 0}})
	expect(t, "retry", c.produce(produceRequest(9, -1, b)), []answerOf{{0, 0, 1}})
	expect(t, "log end", c.end(0), 2)
}

// A client that has not logged in to the broker learns nothing about other clients' batches,
// and can't block them. The broker closes its connection.
func TestStrangersLearnNothing(t *testing.T) {
	t.Parallel()
	broker := guarded(t, kfake.Superuser("PLAIN", "alice", "apple"))
	r := newRigBefore(t, broker, broker.ListenAddrs())
	r.addr = r.Addr().String()
	c := r.dial(t).as("alice", "apple")
	b := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
	expect(t, "first attempt", c.produce(b), []answerOf{{0, 0, 0}})
	expect(t, "retry", r.dial(t).as("alice", "apple").produce(b), []answerOf{{0, 0, 0}})
	stranger := r.dial(t)
	stranger.send(b)
	stranger.mustBeClosed()
	expect(t, "answered by Oncegate", r.Stats().Duplicates.Load(), 0)

	next := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
	stranger = r.dial(t)
	stranger.send(next) // with a guessed producer id
	stranger.mustBeClosed()
	expect(t, "batches tracked and forwarded", r.Stats().Forwarded.Load(), 2)
	expect(t, "the producer's own", c.produce(next), []answerOf{{0, 0, 1}})
}

// A client that has logged in, but may not write to a topic, learns nothing about it either.
// The broker refuses the batch that it copied from another producer.
func TestClientsWithoutWriteAccessLearnNothing(t *testing.T) {
	t.Parallel()
	write := kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: testTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationWrite, Allow: true}
	broker := guarded(t, kfake.EnableACLs(), kfake.User("PLAIN", "alice", "apple", write), kfake.User("PLAIN", "bob", "banana"))
	r := newRigBefore(t, broker, broker.ListenAddrs())
	r.addr = r.Addr().String()
	c := r.dial(t).as("alice", "apple")
	b := produceRequest(9, -1, testBatch{pid: c.producerID(), count: 1})
	expect(t, "alice", c.produce(b), []answerOf{{0, 0, 0}})
	expect(t, "bob", r.dial(t).as("bob", "banana").produce(b)[0].code, 29) // TOPIC_AUTHORIZATION_FAILED
	expect(t, "alice's retry", r.dial(t).as("alice", "apple").produce(b), []answerOf{{0, 0, 0}})
}
