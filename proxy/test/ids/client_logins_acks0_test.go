package ids_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Ids work with acks=0. A user that may not write loses its connection, as with Kafka.
func TestOwnLoginsWithoutAnswers(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		r.loseAnswer("both", Lettered(0, "ab"))
		c := r.login("both")
		tell(c, "bc", "cd", "a")
		c.CaughtUp()
		for _, letters := range []string{"a", "x"} {
			c = r.login("reader")
			tell(c, letters)
			c.MustBeClosed()
		}
		r.holds("abcd", "", 0)
	})
}

// Another broker leads one partition, and the client's login can't reach it. Its batches are lost, as with Kafka
// alone. They don't go to the former leader as they came: that would end the connection, and with it the backlog
// of the other partition.
func TestOwnLoginWithoutAnswersAtAFormerLeader(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"a", ""} { // the broker's word comes for a write, or for the question before the first
		r := newLoginsRig(t).anew()
		c := r.login("both")
		tell(c, strings.Fields(before)...)
		c.CaughtUp()
		r.move(0, 1)
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return nil, io.EOF, req.(*kmsg.ProduceRequest).Acks == 0
		})
		// Requests of different versions are not joined.
		c.Burst(ProduceRequest(9, 0, Lettered(0, "b")), ProduceRequest(8, 0, Lettered(0, "c"), Lettered(1, "x")), ProduceRequest(9, 0, Lettered(1, "y")))
		c.MustBeClosed()
		Eventually(t, "the session is over", func() bool { return r.Stats().Connections.Load() == 0 })
		r.holds(before, "xy", 0)
		r.SaidOnce(t, "messages with acks=0 were not stored", "acks=all")
	}
}

// A user loses its right in the middle of a connection. After the broker's first refusal, it claims no more ids.
func TestNoClaimsAfterTheRightIsGone(t *testing.T) {
	t.Parallel()
	r := newLoginsRig(t)
	c := r.login("writer")
	Expect(t, "first", c.Produce(ProduceRequest(9, 1, Lettered(0, "a")))[0].Code, 0)
	r.revoke("writer")
	var withRecords atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if len(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) > 0 {
			withRecords.Add(1)
		}
		return nil, nil, false
	})
	for _, letters := range []string{"b", "c", "d"} {
		Expect(t, letters, c.Produce(ProduceRequest(9, 1, Lettered(0, letters)))[0].Code, wire.TopicAuthorizationFailed)
	}
	Expect(t, "batches in slots", withRecords.Load(), 1)
}

// A batch with acks=0 needs two writes, and the second fails. Its record is written unchecked, but not the one without an
// id, which the first has stored. A rule that keeps conflicts writes all records again.
func TestSecondAttemptKnowsStoredRecordsWithoutAnID(t *testing.T) {
	t.Parallel()
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		r := start(t)
		dropping := r.Config.IDs.Rules[0]
		dropping.KeepsConflicts = false
		Expect(t, "the rule's change", r.SetRules([]idtable.Rule{dropping}), nil)
		r.failOnce("both", Mixed("a"))
		c := r.login("both")
		var writes atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return Refusal(req, wire.RequestTimedOut), nil, writes.Add(1) == 2
		})
		c.Send(ProduceRequest(9, 0, Mixed("Xa")))
		c.CaughtUp()
		Expect(t, "the second write has failed", writes.Load() >= 2, true)
		r.holds("Xa", "", 1)
	})
}
