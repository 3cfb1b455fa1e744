package passthrough

import (
	"io"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/steptest"
)

const (
	writeOnly = 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationWrite
	readWrite = writeOnly | 1<<kmsg.ACLOperationRead
)

// logIn returns the login of a client that has these rights, and has sent a batch.
func logIn(t *testing.T, rights int32, batch []byte) *Login {
	t.Helper()
	c := NewWorld(t).Connect()
	c.Client.SASLPassthrough.Store(true)
	c.Broker = func(req kmsg.Request) kmsg.Response {
		if req.Key() != int16(kmsg.Metadata) {
			return nil
		}
		topic := kmsg.MetadataResponseTopic{Topic: kmsg.StringPtr(Topic), TopicID: TopicID, AuthorizedOperations: rights}
		return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}
	}
	c.Read(batch)
	l := new(Login)
	l.Init(nil, c.Client, &c.View, &c.Ask)
	c.Ask.ConfirmTopics(func() {})
	return l
}

// Only the log shows whether a part of a joined batch is stored.
func TestJoiningNeedsTheRightToRead(t *testing.T) {
	for name, c := range map[string]struct {
		rights int32
		batch  []byte
		joins  bool
	}{
		"with READ":                        {readWrite, Sequenced(7, 0, "a"), true},
		"without READ":                     {writeOnly, Plain("a"), false},
		"without READ, with a producer id": {writeOnly, Sequenced(7, 0, "a"), false},
	} {
		t.Run(name, func(t *testing.T) {
			l := logIn(t, c.rights, c.batch)
			joins, err := l.CheckJoin(&l.view.Partitions[0], func() bool { return true })
			Expect(t, "error", err, nil)
			Expect(t, "joined", joins, c.joins)
			Expect(t, "the user is told", len(l.client.Common.Notices.All()) > 0, !c.joins)
		})
	}
}

func TestClientGetsTheBrokersErrorCode(t *testing.T) {
	l := logIn(t, writeOnly, Plain("a"))
	Expect(t, "no right to write", l.CodeOf(ask.Forbidden), wire.TopicAuthorizationFailed)
	Expect(t, "another leader", l.CodeOf(sarama.ErrNotLeaderForPartition), wire.NotLeaderOrFollower)
	Expect(t, "a broken connection", l.CodeOf(io.EOF), wire.None)
	l.client.SASLPassthrough.Store(false)
	Expect(t, "another leader, which Oncegate can reach", l.CodeOf(sarama.ErrNotLeaderForPartition), wire.None)
}

// The same holds if Oncegate's own user lacks that right.
func TestJoiningNeedsReadForOncegatesUser(t *testing.T) {
	for rights, want := range map[int32]bool{readWrite: true, writeOnly: false} {
		l := logIn(t, rights, Sequenced(7, 0, "a"))
		l.client.SASLPassthrough.Store(false)
		joins, err := l.CheckJoin(&l.view.Partitions[0], func() bool { return true })
		Expect(t, "error", err, nil)
		Expect(t, "joined", joins, want)
	}
}
