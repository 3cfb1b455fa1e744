package secrets

import (
	"errors"
	"fmt"
	"testing"
)

func TestScrubbedHidesSecrets(t *testing.T) {
	cause := errors.New("a&b is wrong")
	err := Scrubbed(fmt.Errorf("GET /?secret=a%%26b&token=xyz: %w", cause), "a&b", "", "xyz")
	const want = "GET /?secret=[redacted]&token=[redacted]: [redacted] is wrong"
	if err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
	if errors.Is(err, cause) {
		t.Error("the error with the secret can be unwrapped")
	}
}

func TestScrubbedKeepsAnErrorWithoutSecrets(t *testing.T) {
	cause := errors.New("connection refused")
	if err := Scrubbed(cause, "", "xyz"); !errors.Is(err, cause) {
		t.Errorf("got another error: %v", err)
	}
}
