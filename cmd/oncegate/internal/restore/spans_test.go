package restore

import (
	"fmt"
	"testing"
)

func TestParseSpans(t *testing.T) {
	for want, texts := range map[string][]string{
		"[0/1]":       {"0/1", " 0/1,", `"0/1"`, "0 / 1", "0:1", "0@1", "00/01", "0/1."},
		"[2/5-9]":     {"2/5-9", "2/5-2/9", "2/5..9", "2/5 – 2/9"},
		"[0/1 1/2-3]": {"0/1,1/2-3", "0/1, 1/2-3", "0/1 1/2-3", "0/1\r\n1/2-3\r\n"},
		"[]":          {"", "1", "0/", "-1/0", "0/-1", "0/5-", "0/9-5", "0/5-1/9", "0/1,2", "pay-1", "4294967296/1", "0/99999999999999999999"},
	} {
		for _, text := range texts {
			got, err := ParseSpans(text)
			if fmt.Sprint(got) != want || (err == nil) == (got == nil) {
				t.Errorf("%q: %v, %v; want %s", text, got, err, want)
			}
		}
	}
}
