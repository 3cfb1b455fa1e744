package wire

import (
	"bytes"
	"reflect"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client that loses its connection instead of getting an error asks again until its timeout. So each request needs a refusal,
// also a rare one. Kafka's responses mirror their requests, and kmsg gives the same names to their fields.

// A refusal has an entry for each thing that its request names, so it can be many times larger. It lies in no budget while
// it waits for its client. These limits keep it small, and leave room for about a thousand topics.
const (
	maxRefusedBytes = 64 << 10 // of the request
	maxRefusalBytes = 64 << 10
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
	r := refuser{why: why}
	switch req := req.(type) {
	// These two have older counterparts, DescribeGroups and AlterConfigs, which the user may have allowed. Clients go on to
	// those only after UNSUPPORTED_VERSION.
	case *kmsg.ConsumerGroupDescribeRequest, *kmsg.IncrementalAlterConfigsRequest:
		r.code = UnsupportedVersion
	case *kmsg.DescribeUserSCRAMCredentialsRequest: // librdkafka crashes after an error for the whole request
		if len(req.Users) == 0 {
			req.Users = make([]kmsg.DescribeUserSCRAMCredentialsRequestUser, 1)
		}
		return r.refuseEach(req)
	}
	if whole := r.refuseWhole(req); whole != nil {
		return whole
	}
	return r.refuseEach(req)
}

type refuser struct {
	code    int16 // 0 for the one that fits each entry
	why     string
	entries int // that have an error so far
}

// refuseWhole returns a response with one error for the whole request, or nil if its version has no field for that.
func (r *refuser) refuseWhole(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	success := resp.AppendTo(nil)
	r.setError(reflect.ValueOf(resp).Elem(), ClusterAuthorizationFailed)
	if bytes.Equal(resp.AppendTo(nil), success) {
		return nil
	}
	return resp
}

// refuseEach returns a response with an error for each entry of the request, or nil if it has none, or would be too large.
func (r *refuser) refuseEach(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	r.entries = 0
	namesAny := r.mirrorList(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), ClusterAuthorizationFailed)
	if !namesAny || r.entries == 0 || len(resp.AppendTo(nil)) > maxRefusalBytes {
		return nil
	}
	return resp
}

// mirrorList fills the first list of answer from the first one of asked that has entries. It reports whether there is such a pair.
func (r *refuser) mirrorList(asked, answer reflect.Value, code int16) bool {
	from := firstField(asked, func(f reflect.Value) bool { return f.Kind() == reflect.Slice && f.Len() > 0 })
	to := firstField(answer, func(f reflect.Value) bool {
		return f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct
	})
	if !from.IsValid() || !to.IsValid() {
		return false
	}
	to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
	for i := range from.Len() {
		r.mirror(from.Index(i), to.Index(i), code)
	}
	return true
}

// mirror fills an entry of the response. asked is an entry of the request, or only a name or a number.
func (r *refuser) mirror(asked, answer reflect.Value, code int16) {
	answer.Addr().Interface().(interface{ Default() }).Default()
	for name, its := range authorizationErrors {
		if answer.FieldByName(name).IsValid() {
			code = its
		}
	}
	if asked.Kind() != reflect.Struct {
		copyValue(asked, firstField(answer, func(f reflect.Value) bool { return fits(asked, f) }))
		r.setError(answer, code)
		return
	}
	for field, value := range asked.Fields() {
		if to := answer.FieldByName(field.Name); fits(value, to) {
			copyValue(value, to)
		} else if field.Name == "Name" { // the response says of what
			copyValue(value, firstField(answer, func(f reflect.Value) bool { return fits(value, f) }))
		}
	}
	hasError := r.setError(answer, code)
	if !hasError || answer.FieldByName("Entity").IsValid() { // a quota's name is a list
		r.mirrorList(asked, answer, code)
	}
}

// authorizationErrors has the error for an entry that has one of these fields.
var authorizationErrors = map[string]int16{
	"Topic":           TopicAuthorizationFailed,
	"Group":           GroupAuthorizationFailed,
	"GroupID":         GroupAuthorizationFailed,
	"TransactionalID": int16(sarama.ErrTransactionalIDAuthorizationFailed),
}

// setError reports whether an entry has a field for an error.
func (r *refuser) setError(entry reflect.Value, code int16) bool {
	field := entry.FieldByName("ErrorCode")
	if !field.IsValid() {
		return false
	}
	if r.code != 0 {
		code = r.code
	}
	field.SetInt(int64(code))
	r.entries++
	if why, text := reflect.ValueOf(r.why), entry.FieldByName("ErrorMessage"); r.entries <= maxReasons && fits(why, text) {
		copyValue(why, text)
	}
	return true
}

// firstField returns the zero Value if no field of a struct is wanted. It passes over the error's text.
func firstField(of reflect.Value, isWanted func(reflect.Value) bool) reflect.Value {
	for field, f := range of.Fields() {
		if field.Name != "ErrorMessage" && isWanted(f) {
			return f
		}
	}
	return reflect.Value{}
}

// fits reports whether a field takes a value, or a pointer to it.
func fits(value, field reflect.Value) bool {
	return field.IsValid() && value.Kind() != reflect.Struct && (field.Type() == value.Type() || field.Type() == reflect.PointerTo(value.Type()))
}

func copyValue(value, field reflect.Value) {
	if !field.IsValid() {
		return
	}
	if field.Type() != value.Type() {
		field.Set(reflect.New(value.Type()))
		field = field.Elem()
	}
	field.Set(value)
}
