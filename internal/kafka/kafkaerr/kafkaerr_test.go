package kafkaerr

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestFromCode(t *testing.T) {
	if err := FromCode(0); err != nil {
		t.Errorf("code 0 gives %v", err)
	}
	err := FromCode(29)
	if !errors.Is(err, sarama.ErrTopicAuthorizationFailed) || !strings.HasPrefix(err.Error(), "TOPIC_AUTHORIZATION_FAILED: ") {
		t.Errorf("code 29 gives %v", err)
	}
}

func TestErrorsOfBothLibrariesMatch(t *testing.T) {
	for _, cause := range []error{FromCode(5), sarama.ErrLeaderNotAvailable, kerr.LeaderNotAvailable} {
		err := fmt.Errorf("broker 1: %w", cause)
		code, ok := Code(err)
		if !ok || code != 5 || !Is(err, sarama.ErrLeaderNotAvailable) || Is(err, sarama.ErrOffsetOutOfRange) {
			t.Errorf("%T does not match its code alone: %d, %v", cause, code, ok)
		}
	}
	if _, ok := Code(io.EOF); ok {
		t.Error("io.EOF has a code")
	}
}

func TestNameAndIsRetriable(t *testing.T) {
	for _, want := range []struct {
		code      int16
		name      string
		retriable bool
	}{{0, "", false}, {19, "NOT_ENOUGH_REPLICAS", true}, {87, "INVALID_RECORD", false}, {30000, "", false}} {
		name, ok := Name(want.code)
		if name != want.name || ok != (name != "") || IsRetriable(want.code) != want.retriable {
			t.Errorf("code %d: %q, %v, retriable: %v", want.code, name, ok, IsRetriable(want.code))
		}
	}
}
