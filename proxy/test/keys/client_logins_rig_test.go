package proxy

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/upstream"
)

// loginsRig has no login of its own, and a rule by the header "id". Its clients reach the first of two
// brokers, which leads all partitions at first.
type loginsRig struct {
	*rig
	t   *testing.T
	cut *cutter
}

// The users are named by what they may do with the topic. "root" may do everything.
var rightsOf = map[string][]kmsg.ACLOperation{
	"writer":   {kmsg.ACLOperationWrite},
	"reader":   {kmsg.ACLOperationRead},
	"both":     {kmsg.ACLOperationWrite, kmsg.ACLOperationRead},
	"stranger": nil,
}

func newLoginsRig(t *testing.T, change ...func(*Config)) loginsRig {
	t.Helper()
	opts := []kfake.Opt{kfake.NumBrokers(2), kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "root", "secret")}
	for user, operations := range rightsOf {
		var acls []kfake.ACL
		for _, op := range operations {
			acl := writeOnly
			acl.Operation = op
			acls = append(acls, acl)
		}
		opts = append(opts, kfake.User("PLAIN", user, "secret", acls...))
	}
	broker := newBroker(t, opts...)
	cut := newCutter(t, broker.ListenAddrs()[0])
	r := loginsRig{newRigBefore(t, broker, []string{cut.addr}, append([]func(*Config){byHeader}, change...)...), t, cut}
	r.addr = r.Addr().String()
	for partition := range int32(testPartitions) {
		r.move(partition, 0)
	}
	return r
}

// inEachStore runs a test with keys in memory, and with a shared store. start returns a new rig.
func inEachStore(t *testing.T, test func(t *testing.T, start func(*testing.T) loginsRig)) {
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		test(t, func(t *testing.T) loginsRig { return newLoginsRig(t) })
	})
	t.Run("shared", func(t *testing.T) {
		t.Parallel()
		server := redis.Start(t) // keys cover the topic's id, so rigs don't see each other's
		test(t, func(t *testing.T) loginsRig { return newLoginsRig(t, sharing(t, server)) })
	})
}

// anew starts another proxy, which knows no keys. It has no cutter, which would wait for answers with acks=0.
func (r loginsRig) anew() loginsRig {
	r.rig, r.cut = newRigBefore(r.t, r.broker, r.broker.ListenAddrs()[:1], byHeader), nil
	r.addr = r.Addr().String()
	return r
}

// login returns a client whose login Oncegate has confirmed. That takes a Produce request, which a test's fault
// must not hit.
func (r loginsRig) login(user string) *testClient {
	r.t.Helper()
	c, nothing := r.dial(r.t).as(user, "secret"), produceRequest(9, 1)
	nothing.Topics = nil
	c.ask(nothing)
	return c
}

// write sends a batch over a new connection.
func (r loginsRig) write(user string, b testBatch) answerOf {
	r.t.Helper()
	return r.login(user).produce(produceRequest(9, 1, b))[0]
}

func (r loginsRig) move(partition, broker int32) {
	r.t.Helper()
	expect(r.t, "moving a partition", r.broker.MoveTopicPartition(testTopic, partition, broker), nil)
}

// loseAnswer stores a batch whose client gets no answer.
func (r loginsRig) loseAnswer(user string, b testBatch) {
	r.t.Helper()
	c := r.login(user)
	r.cut.nextAnswers(1)
	c.send(produceRequest(9, 1, b))
	c.mustBeClosed()
}

// failOnce lets a batch time out. It is not stored, but nobody knows that.
func (r loginsRig) failOnce(user string, b testBatch) {
	r.t.Helper()
	c := r.login(user)
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return refusal(req, wire.RequestTimedOut), nil, true
	})
	expect(r.t, "the first attempt", c.produce(produceRequest(9, 1, b))[0].code, wire.RequestTimedOut)
}

// holds checks the values in the first two partitions, and how many records were counted as unchecked.
func (r loginsRig) holds(first, second string, unchecked uint64) {
	r.t.Helper()
	for partition, want := range []string{first, second} {
		expect(r.t, fmt.Sprint("partition ", partition), r.valuesOf(int32(partition)), want)
	}
	expect(r.t, "unchecked records", r.Stats().KeysUnchecked.Load(), unchecked)
}

// valuesOf returns the values in a partition.
func (r loginsRig) valuesOf(partition int32) string {
	r.t.Helper()
	leader := r.broker.ListenAddrs()[r.broker.LeaderFor(testTopic, partition)]
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.MaxBytes, req.SessionEpoch = 10, 1<<20, -1
	part.Partition, part.PartitionMaxBytes = partition, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: testTopic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	raw := r.dialAs(r.t, leader, "direct").as("root", "secret").ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
	var got strings.Builder
	for len(raw) > 0 {
		var batch kmsg.RecordBatch
		expect(r.t, "a batch", batch.ReadFrom(raw), nil)
		for rest := batch.Records; len(rest) > 0; {
			var record kmsg.Record
			expect(r.t, "a record", record.ReadFrom(rest), nil)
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
	all.Principal = kmsg.StringPtr("User:" + user)
	req.Version, req.Filters = 1, append(req.Filters, all)
	r.login("root").ask(req)
}

// count counts the requests of a kind that reach the brokers from now on.
func (r loginsRig) count(key kmsg.Key) *atomic.Int32 {
	n := new(atomic.Int32)
	r.broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		n.Add(1)
		return nil, nil, false
	})
	return n
}

// newRigAs returns another proxy before the first broker, with a login of its own.
func (r loginsRig) newRigAs(user string) *rig {
	other := newRigAs(r.t, upstream.SASL{Mechanism: upstream.Plain, User: user, Password: upstream.FixedSecret("secret")}, r.broker, r.broker.ListenAddrs()[:1], byHeader)
	other.addr = other.Addr().String()
	return other
}
