package wire

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every API is found by its name. Every refusal can be decoded in the version of its
// request.
func TestRefusals(t *testing.T) {
	for key := range int16(len(apis)) {
		if !KnownKey(key) {
			continue
		}
		name := kmsg.NameForKey(key)
		if found, ok := KeyNamed(name); !ok || found != key {
			t.Errorf("%s is found as %d", name, found)
		}
		for version := range apis[key].max + 1 {
			req := kmsg.RequestForKey(key)
			req.SetVersion(version)
			r := Refusal(key, version, req.AppendTo(nil), "no rights")
			if r == nil {
				continue
			}
			if _, err := DecodeResponse(key, version, AppendResponse(nil, 7, r)); err != nil {
				t.Errorf("%s version %d: %v", name, version, err)
			}
		}
	}
	if _, ok := KeyNamed("createacls"); !ok {
		t.Error("names are case-sensitive")
	}
	if r := Refusal(int16(kmsg.CreateTopics), 0, []byte{1}, ""); r != nil {
		t.Error("a request that can't be read is answered")
	}
}

// The admin requests that programs commonly send get an error for each thing that they name. A refusal without it would
// look like a success.
func TestRefusalsNameEachEntry(t *testing.T) {
	names := []string{"a", "b"}
	for _, c := range []struct {
		req  kmsg.Request
		code int16
	}{
		{&kmsg.CreateTopicsRequest{Topics: make([]kmsg.CreateTopicsRequestTopic, 2)}, TopicAuthorizationFailed},
		{&kmsg.DeleteTopicsRequest{TopicNames: names, Topics: make([]kmsg.DeleteTopicsRequestTopic, 2)}, TopicAuthorizationFailed},
		{&kmsg.CreatePartitionsRequest{Topics: make([]kmsg.CreatePartitionsRequestTopic, 2)}, TopicAuthorizationFailed},
		{&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 2)}}}, TopicAuthorizationFailed},
		{&kmsg.DescribeGroupsRequest{Groups: names}, GroupAuthorizationFailed},
		{&kmsg.DeleteGroupsRequest{Groups: names}, GroupAuthorizationFailed},
		{&kmsg.AlterConfigsRequest{Resources: make([]kmsg.AlterConfigsRequestResource, 2)}, ClusterAuthorizationFailed},
		{&kmsg.CreateACLsRequest{Creations: make([]kmsg.CreateACLsRequestCreation, 2)}, ClusterAuthorizationFailed},
		{&kmsg.DeleteACLsRequest{Filters: make([]kmsg.DeleteACLsRequestFilter, 2)}, ClusterAuthorizationFailed},
		{&kmsg.ConsumerGroupDescribeRequest{Groups: names}, UnsupportedVersion},
		{&kmsg.IncrementalAlterConfigsRequest{Resources: make([]kmsg.IncrementalAlterConfigsRequestResource, 2)}, UnsupportedVersion},
	} {
		for version := range c.req.MaxVersion() + 1 {
			c.req.SetVersion(version)
			r := Refusal(c.req.Key(), version, c.req.AppendTo(nil), "no rights")
			if r == nil {
				t.Fatalf("%T version %d has no refusal", c.req, version)
			}
			got, err := DecodeResponse(c.req.Key(), version, AppendResponse(nil, 7, r))
			if text := fmt.Sprintf("%+v", got); err != nil || strings.Count(text, fmt.Sprintf("ErrorCode:%d ", c.code)) != 2 {
				t.Errorf("%T version %d: %s, %v", c.req, version, text, err)
			}
		}
	}
}

// Version 0 of this response has no field for the error, and would say that no election was needed.
func TestNoRefusalLooksLikeASuccess(t *testing.T) {
	for version, want := range []bool{false, true} {
		req := kmsg.ElectLeadersRequest{Version: int16(version)}
		if r := Refusal(req.Key(), req.Version, req.AppendTo(nil), ""); (r != nil) != want {
			t.Errorf("version %d: %+v", version, r)
		}
	}
}

// Refusals wait in memory until their client reads them.
func TestRefusalsAreSmall(t *testing.T) {
	why := strings.Repeat("x", 200)
	for count, want := range map[int]bool{1: true, 100: true, 2000: false, 100_000: false} {
		req := kmsg.DeleteTopicsRequest{Version: 5, TopicNames: slices.Repeat([]string{"topic"}, count)}
		r := Refusal(req.Key(), req.Version, req.AppendTo(nil), why)
		if (r != nil) != want {
			t.Fatalf("%d topics have a refusal: %v", count, r != nil)
		}
		if want && !bytes.Contains(r.AppendTo(nil), []byte(why)) {
			t.Errorf("%d topics: the reason is missing", count)
		}
	}
}
