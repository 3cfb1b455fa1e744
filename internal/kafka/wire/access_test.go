package wire

import (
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
