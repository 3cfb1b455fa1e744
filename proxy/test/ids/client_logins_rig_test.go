package ids_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// loginsRig has no login of its own, and a rule by the header "id". Its clients reach the first of two
// brokers, which leads all partitions at first.
type loginsRig struct {
	*Rig
	t   *testing.T
	cut *Cutter
}

// The users are named by what they may do with the topic. "root" may do everything.
var rightsOf = map[string][]kmsg.ACLOperation{
	"writer":   {kmsg.ACLOperationWrite},
	"reader":   {kmsg.ACLOperationRead},
	"both":     {kmsg.ACLOperationWrite, kmsg.ACLOperationRead},
	"stranger": nil,
}

func newLoginsRig(t *testing.T, change ...func(*proxy.Config)) loginsRig {
	t.Helper()
	opts := []kfake.Opt{kfake.NumBrokers(2), kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "secret")}
	for user, operations := range rightsOf {
		var acls []kfake.ACL
		for _, op := range operations {
			acl := WriteOnly
			acl.Operation = op
			acls = append(acls, acl)
		}
		opts = append(opts, kfake.User("PLAIN", user, "secret", acls...))
	}
	broker := NewBroker(t, opts...)
	cut := NewCutter(t, broker.ListenAddrs()[0])
	r := loginsRig{NewRigBefore(t, broker, []string{cut.Addr}, append([]func(*proxy.Config){ByHeader}, change...)...), t, cut}
	r.BrokerAddr = r.Addr().String()
	for partition := range int32(Partitions) {
		r.move(partition, 0)
	}
	return r
}

// inEachStore runs a test with ids in memory, and with a shared store. start returns a new rig.
func inEachStore(t *testing.T, test func(t *testing.T, start func(*testing.T) loginsRig)) {
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		test(t, func(t *testing.T) loginsRig { return newLoginsRig(t) })
	})
	t.Run("shared", func(t *testing.T) {
		t.Parallel()
		server := redis.Start(t) // ids cover the topic's id, so rigs don't see each other's
		test(t, func(t *testing.T) loginsRig { return newLoginsRig(t, Sharing(t, server)) })
	})
}

// anew starts another proxy, which knows no ids. It has no cutter, which would wait for answers with acks=0.
func (r loginsRig) anew(change ...func(*proxy.Config)) loginsRig {
	r.Rig, r.cut = NewRigBefore(r.t, r.Broker, r.Broker.ListenAddrs()[:1], append([]func(*proxy.Config){ByHeader}, change...)...), nil
	r.BrokerAddr = r.Addr().String()
	return r
}

// login returns a client whose login Oncegate has confirmed. That takes a Produce request, which a test's fault
// must not hit.
func (r loginsRig) login(user string) *Client {
	r.t.Helper()
	c, nothing := r.Dial(r.t).As(user, "secret"), ProduceRequest(9, 1)
	nothing.Topics = nil
	c.Ask(nothing)
	return c
}

// write sends a batch over a new connection.
func (r loginsRig) write(user string, b Batch) Answer {
	r.t.Helper()
	return r.login(user).Produce(ProduceRequest(9, 1, b))[0]
}

func (r loginsRig) move(partition, broker int32) {
	r.t.Helper()
	Expect(r.t, "moving a partition", r.Broker.MoveTopicPartition(Topic, partition, broker), nil)
}

// loseAnswer stores a batch whose client gets no answer.
func (r loginsRig) loseAnswer(user string, b Batch) {
	r.t.Helper()
	c := r.login(user)
	r.cut.NextAnswers(1)
	c.Send(ProduceRequest(9, 1, b))
	c.MustBeClosed()
}

// failOnce lets a batch time out. It is not stored, but nobody knows that.
func (r loginsRig) failOnce(user string, b Batch) {
	r.t.Helper()
	c := r.login(user)
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return Refusal(req, wire.RequestTimedOut), nil, true
	})
	Expect(r.t, "the first attempt", c.Produce(ProduceRequest(9, 1, b))[0].Code, wire.RequestTimedOut)
}

// holds checks the values in the first two partitions, and how many records were counted as unchecked.
func (r loginsRig) holds(first, second string, unchecked uint64) {
	r.t.Helper()
	for partition, want := range []string{first, second} {
		Expect(r.t, fmt.Sprint("partition ", partition), r.valuesOf(int32(partition)), want)
	}
	Expect(r.t, "unchecked records", r.Stats().IDsUnchecked.Load(), unchecked)
}

// valuesOf returns the values in a partition.
func (r loginsRig) valuesOf(partition int32) string {
	r.t.Helper()
	leader := r.Broker.ListenAddrs()[r.Broker.LeaderFor(Topic, partition)]
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxBytes, req.SessionEpoch = 10, 1<<20, -1
	part.Partition, part.PartitionMaxBytes = partition, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	raw := r.DialAs(r.t, leader, "direct").As("root", "secret").Ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	var got strings.Builder
	for len(raw) > 0 {
		var batch kmsg.RecordBatch
		Expect(r.t, "a batch", batch.ReadFrom(raw), nil)
		for rest := batch.Records; len(rest) > 0; {
			var record kmsg.Record
			Expect(r.t, "a record", record.ReadFrom(rest), nil)
			got.Write(record.Value)
			rest = rest[len(record.AppendTo(nil)):]
		}
		raw = raw[12+batch.Length:]
	}
	return got.String()
}

// revoke takes all rights from a user.
func (r loginsRig) revoke(user string) {
	req, all := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	all.Principal = new("User:" + user)
	req.Version, req.Filters = 1, append(req.Filters, all)
	r.login("root").Ask(req)
}

// count counts the requests of a kind that reach the brokers from now on.
func (r loginsRig) count(key kmsg.Key) *atomic.Int32 {
	n := new(atomic.Int32)
	r.Broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		n.Add(1)
		return nil, nil, false
	})
	return n
}

// newRigAs returns another proxy before the first broker, with a login of its own.
func (r loginsRig) newRigAs(user string) *Rig {
	other := NewRigAs(r.t, sasl.Config{Mechanism: sasl.Plain, User: user, Password: sasl.FixedSecret("secret")}, r.Broker, r.Broker.ListenAddrs()[:1], ByHeader,
		withPrecaution(idtable.PrecautionOff)) // these users lack DESCRIBE_CONFIGS
	other.BrokerAddr = other.Addr().String()
	return other
}
