package wire

import (
	"bytes"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A refusal has an entry for each thing that its request names, so it can be many times larger. It lies in no budget while
// it waits for its client. These limits keep it small.
const (
	maxRefusedBytes = 32 << 10 // of the request
	maxRefusalBytes = 8 << 10
	maxReasons      = 10 // entries that carry the text
)

// Refusal returns the response that a broker gives if the client lacks the rights for a request. body is the request without
// its header. Refusal returns nil if it has no small response that shows the error.
func Refusal(key, version int16, body []byte, why string) kmsg.Response {
	if !known(key, version) || len(body) > maxRefusedBytes {
		return nil
	}
	req := kmsg.RequestForKey(key)
	req.SetVersion(version)
	if req.ReadFrom(body) != nil {
		return nil
	}
	reasons := 0
	r := refuseEach(req, func() *string {
		if reasons++; reasons > maxReasons {
			return nil
		}
		return &why
	})
	if r == nil {
		return refuseWhole(req, why)
	}
	r.SetVersion(version)
	if len(r.AppendTo(nil)) > maxRefusalBytes {
		return nil
	}
	return r
}

// refuseWhole returns a response with one error for the whole request, or nil if its version has no field for that.
func refuseWhole(req kmsg.Request, why string) kmsg.Response {
	r := req.ResponseKind()
	fields := reflect.ValueOf(r).Elem()
	code := fields.FieldByName("ErrorCode")
	if !code.IsValid() {
		return nil
	}
	success := r.AppendTo(nil)
	code.SetInt(int64(ClusterAuthorizationFailed))
	if bytes.Equal(r.AppendTo(nil), success) {
		return nil
	}
	if text := fields.FieldByName("ErrorMessage"); text.IsValid() && text.Type() == reflect.TypeFor[*string]() {
		text.Set(reflect.ValueOf(&why))
	}
	return r
}

// refuseEach returns a response with an error for each entry of the request. It knows the requests that programs commonly
// send, and returns nil for others.
func refuseEach(req kmsg.Request, why func() *string) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		r := kmsg.NewPtrCreateTopicsResponse()
		for _, asked := range req.Topics {
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic, topic.ErrorCode, topic.ErrorMessage = asked.Topic, TopicAuthorizationFailed, why()
			r.Topics = append(r.Topics, topic)
		}
		return r
	case *kmsg.DeleteTopicsRequest:
		r := kmsg.NewPtrDeleteTopicsResponse()
		for _, name := range req.TopicNames {
			r.Topics = append(r.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &name, ErrorCode: TopicAuthorizationFailed, ErrorMessage: why()})
		}
		for _, asked := range req.Topics {
			r.Topics = append(r.Topics, kmsg.DeleteTopicsResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, ErrorCode: TopicAuthorizationFailed, ErrorMessage: why()})
		}
		return r
	case *kmsg.CreatePartitionsRequest:
		r := kmsg.NewPtrCreatePartitionsResponse()
		for _, asked := range req.Topics {
			r.Topics = append(r.Topics, kmsg.CreatePartitionsResponseTopic{Topic: asked.Topic, ErrorCode: TopicAuthorizationFailed, ErrorMessage: why()})
		}
		return r
	case *kmsg.DeleteRecordsRequest:
		r := kmsg.NewPtrDeleteRecordsResponse()
		for _, asked := range req.Topics {
			topic := kmsg.DeleteRecordsResponseTopic{Topic: asked.Topic}
			for _, p := range asked.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, LowWatermark: -1, ErrorCode: TopicAuthorizationFailed})
			}
			r.Topics = append(r.Topics, topic)
		}
		return r
	case *kmsg.DescribeGroupsRequest:
		r := kmsg.NewPtrDescribeGroupsResponse()
		for _, name := range req.Groups {
			group := kmsg.NewDescribeGroupsResponseGroup()
			group.Group, group.ErrorCode, group.ErrorMessage = name, GroupAuthorizationFailed, why()
			r.Groups = append(r.Groups, group)
		}
		return r
	case *kmsg.DeleteGroupsRequest:
		r := kmsg.NewPtrDeleteGroupsResponse()
		for _, name := range req.Groups {
			r.Groups = append(r.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: GroupAuthorizationFailed, ErrorMessage: why()})
		}
		return r
	case *kmsg.AlterConfigsRequest:
		r := kmsg.NewPtrAlterConfigsResponse()
		for _, asked := range req.Resources {
			r.Resources = append(r.Resources, kmsg.AlterConfigsResponseResource{
				ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: ClusterAuthorizationFailed, ErrorMessage: why(),
			})
		}
		return r
	case *kmsg.CreateACLsRequest:
		r := kmsg.NewPtrCreateACLsResponse()
		for range req.Creations {
			r.Results = append(r.Results, kmsg.CreateACLsResponseResult{ErrorCode: ClusterAuthorizationFailed, ErrorMessage: why()})
		}
		return r
	case *kmsg.DeleteACLsRequest:
		r := kmsg.NewPtrDeleteACLsResponse()
		for range req.Filters {
			r.Results = append(r.Results, kmsg.DeleteACLsResponseResult{ErrorCode: ClusterAuthorizationFailed, ErrorMessage: why()})
		}
		return r

	// These two have older counterparts, DescribeGroups and AlterConfigs, which the user may have allowed. Clients go on to
	// those only after UNSUPPORTED_VERSION.
	case *kmsg.ConsumerGroupDescribeRequest:
		r := kmsg.NewPtrConsumerGroupDescribeResponse()
		for _, name := range req.Groups {
			group := kmsg.NewConsumerGroupDescribeResponseGroup()
			group.Group, group.ErrorCode, group.ErrorMessage = name, UnsupportedVersion, why()
			r.Groups = append(r.Groups, group)
		}
		return r
	case *kmsg.IncrementalAlterConfigsRequest:
		r := kmsg.NewPtrIncrementalAlterConfigsResponse()
		for _, asked := range req.Resources {
			r.Resources = append(r.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: UnsupportedVersion, ErrorMessage: why(),
			})
		}
		return r
	}
	return nil
}
