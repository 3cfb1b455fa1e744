package check

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/wait"
	"github.com/oncegate/oncegate/upstream"
)

// Kafka has no idempotence. The report must fit what Oncegate would do with the same settings.
func TestReportWithoutIdempotence(t *testing.T) {
	versions := kversion.V3_0_0()
	versions.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
	login := []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "secret")}
	for name, c := range map[string]struct {
		broker  []kfake.Opt
		setting upstream.Idempotence
	}{
		"closes the connection":       {nil, upstream.AskBrokers},
		"closes the connection, none": {nil, upstream.ByOncegate},
		"login, not offered":          {append(login, kfake.MaxVersions(versions)), upstream.AskBrokers},
		"login, none":                 {login, upstream.ByOncegate},
	} {
		t.Run(name, func(t *testing.T) {
			k, err := kfake.NewCluster(append(c.broker, kfake.NumBrokers(1))...)
			if err != nil {
				t.Fatal(err)
			}
			defer k.Close()
			k.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				return nil, net.ErrClosed, true
			})
			up := upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: wait.Limit, Idempotence: c.setting, Log: zap.NewNop()}
			dialer := upstream.NewDialer(up)
			conn, err := dialer.Dial(t.Context(), up.Brokers[0])
			if err != nil {
				t.Fatal(err)
			}
			conn.Close()
			var r Report
			r.Kafka(t.Context(), up, Plan{Stamp: true})
			ready, alone := len(r.Problems) == 0, strings.Contains(fmt.Sprint(r.Warnings), "recognises retries alone")
			if want := dialer.Emulates(); ready != want || alone != want || r.Cluster.Idempotence == Yes {
				t.Errorf("Oncegate checks sequences: %v; the report has idempotence %v, %v, %v", want, r.Cluster.Idempotence, r.Problems, r.Warnings)
			}
		})
	}
}

// refusing returns the report on a broker that answers InitProducerId with an error code. Oncegate's
// user may do only this with its topic.
func refusing(t *testing.T, code int16, may kmsg.ACLOperation, setting upstream.Idempotence) *Report {
	t.Helper()
	k, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	k.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ErrorCode = code
		return r, nil, true
	})
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.MetadataResponse)
		r.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), AuthorizedOperations: 1 << may}}
		return r, nil, req.(*kmsg.MetadataRequest).Topics == nil
	})
	r := New()
	up := upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: wait.Limit, Idempotence: setting, Log: zap.NewNop()}
	r.Kafka(t.Context(), up, Plan{Stamp: true})
	return r
}

// With UPSTREAM_IDEMPOTENCE=none, Oncegate asks Kafka for no producer id. It needs only its rights on
// the topics.
func TestReportIfProducerIDsAreRefused(t *testing.T) {
	const write, read = kmsg.ACLOperationWrite, kmsg.ACLOperationRead
	for _, c := range []struct {
		refusal *kerr.Error
		may     kmsg.ACLOperation
		setting upstream.Idempotence
		ready   bool
		says    string
	}{
		{kerr.ClusterAuthorizationFailed, read, upstream.ByOncegate, false, "may not write to any topic"},
		{kerr.ClusterAuthorizationFailed, write, upstream.ByOncegate, true, "but not read"},
		{kerr.InvalidRequest, write, upstream.ByOncegate, true, "recognises retries alone"},
		{kerr.InvalidRequest, write, upstream.AskBrokers, false, "set UPSTREAM_IDEMPOTENCE=none"},
	} {
		r := refusing(t, c.refusal.Code, c.may, c.setting)
		if text := r.String(); r.Ready != c.ready || !strings.Contains(text, c.says) || strings.Contains(text, "remove UPSTREAM_IDEMPOTENCE") {
			t.Errorf("%s, %v: want %q:\n%s", c.refusal.Message, c.may, c.says, text)
		}
	}
}

// Oncegate needs Produce in version 3 or later. A controller has none, and Kafka 0.10 only older ones.
func TestReportIfNoBatchesAreTaken(t *testing.T) {
	for newest, says := range map[int16]string{-1: "perhaps it is a controller", 2: "older than Kafka 0.11"} {
		versions := kversion.V3_0_0()
		versions.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
		versions.SetMaxKeyVersion(int16(kmsg.Produce), newest)
		k, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(versions))
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		r := New()
		r.Kafka(t.Context(), upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: wait.Limit, Idempotence: upstream.AskBrokers, Log: zap.NewNop()}, Plan{})
		if r.Ready || !strings.Contains(r.String(), says) {
			t.Errorf("want %q:\n%s", says, r)
		}
	}
}

// The broker does not list its topics. The report must say that it knows nothing of them.
func TestReportWithoutTopics(t *testing.T) {
	k, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		return nil, net.ErrClosed, req.(*kmsg.MetadataRequest).Topics == nil
	})
	var r Report
	r.Kafka(t.Context(), upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: wait.Limit, Log: zap.NewNop()}, Plan{Stamp: true})
	if !strings.Contains(fmt.Sprint(r.Warnings), "were not checked") {
		t.Errorf("the report has %v, %v", r.Problems, r.Warnings)
	}
}
