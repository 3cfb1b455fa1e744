package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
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

// Clients match the entries of a response with those of their request.
func TestRefusalsRepeatTheNames(t *testing.T) {
	for _, c := range []struct {
		req  kmsg.Request
		want []string
	}{
		{&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "a", Partitions: []int32{7}}}}, []string{`"Topic":"a"`, `"Partition":7,"ErrorCode":29`}},
		{&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"a"}}, []string{`"ErrorCode":53,"TransactionalID":"a"`}},
		{&kmsg.DeleteTopicsRequest{TopicNames: []string{"a"}}, []string{`"Topic":"a"`, `"ErrorCode":29`}},
		{&kmsg.DescribeGroupsRequest{Groups: []string{"a"}}, []string{`"ErrorCode":30`, `"Group":"a"`}},
		{&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"a"}}, []string{`"ErrorCode":30`, `"GroupID":"a"`}},
		{&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("a")}}}}},
			[]string{`"ErrorCode":31`, `"Type":"user","Name":"a"`}},
		{&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "a"}}}, []string{`"User":"a","ErrorCode":31`}},
		{&kmsg.DescribeUserSCRAMCredentialsRequest{}, []string{`"ErrorCode":0,"ErrorMessage":null,"Results":[{"User":"","ErrorCode":31`}},
	} {
		c.req.SetVersion(min(c.req.MaxVersion(), apis[c.req.Key()].max, 5))
		text, _ := json.Marshal(Refusal(c.req.Key(), c.req.GetVersion(), c.req.AppendTo(nil), "no rights"))
		for _, want := range c.want {
			if !bytes.Contains(text, []byte(want)) {
				t.Errorf("%T: %s lacks %s", c.req, text, want)
			}
		}
	}
}

// Without a refusal, a client loses its connection, and asks again until its timeout.
func TestEachRequestThatCanBeForbiddenHasARefusal(t *testing.T) {
	hasError := regexp.MustCompile(`"ErrorCode":[1-9]`)
	for key := range int16(len(apis)) {
		if !KnownKey(key) || ForClients(key) {
			continue
		}
		req := kmsg.RequestForKey(key)
		req.SetVersion(apis[key].max)
		fillLists(reflect.ValueOf(req).Elem())
		if text, _ := json.Marshal(Refusal(key, req.GetVersion(), req.AppendTo(nil), "no rights")); !hasError.Match(text) {
			t.Errorf("%s: %s", kmsg.NameForKey(key), text)
		}
	}
}

// fillLists gives each list one entry.
func fillLists(v reflect.Value) {
	for _, f := range v.Fields() {
		if f.Kind() != reflect.Slice {
			continue
		}
		f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		if f.Index(0).Kind() == reflect.Struct {
			fillLists(f.Index(0))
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
	for count, want := range map[int]bool{1: true, 1000: true, 8000: false, 100_000: false} {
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
