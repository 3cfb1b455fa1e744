package wire

import (
	"strings"
	"testing"
)

// "?" stands for U+FFFD. TestAnswersAreKafkas in test/e2e tries the same names on a real broker.
func TestNamesAreReadAsJavaDoes(t *testing.T) {
	for name, want := range map[string]string{
		"orders": "orders", "é€": "é€", "a\xffb": "a?b", "\xff\xfe": "??", "a\xe2\x82b": "a?b", "\xe2\x82": "?", "\xc0\x80": "??",
		"\xe0\x80\x80": "???", "\xed\xa0\x80": "?", "\xf0\x9f\x98a": "?a", "\xf4\x90\x80\x80": "????",
	} {
		got, ok := asKafkaReads([]byte(name))
		if string(got) != strings.ReplaceAll(want, "?", "\uFFFD") || ok != (name == want) {
			t.Errorf("%q: got %q, %v, want %q", name, got, ok, want)
		}
	}
}
