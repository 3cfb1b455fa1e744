package credentials

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestCommentsAreNoAccounts(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"#old:gone", "  #old:gone", "\t# old:gone", "\ufeff#old:gone", "\u00a0\u200e#old:gone", "// old", ";old"} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := line + end + "alice:pw" + end + line
			wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
			for _, saved := range []string{text, wide} {
				users, doubts, err := parse([]byte(saved))
				if err != nil || doubts != nil || len(users) != 1 || users["alice"].password(0) != "pw" {
					t.Errorf("%q: %q, %q, %v", saved, slices.Collect(maps.Keys(users)), doubts, err)
				}
			}
		}
	}
}

// A doubtful line does not stop the other users. The warning names it, and says whether it counts.
func TestDoubtfulLines(t *testing.T) {
	t.Parallel()
	for says, lines := range map[string][]string{
		"is no account":   {"; old:s3cr3t", "  // old:s3cr3t", "-- old:s3cr3t", "REM old:s3cr3t", "/* old:s3cr3t */", "- old: s3cr3t"},
		"it is ignored":   {"new: ", `new:""`, "new: $apr1$s3cr3t", "new:$$2y$$10$$s3cr3t", "new:SCRAM-SHA-256=salt=s3cr3t", " alice:s3cr3t"},
		"working account": {";old:s3cr3t", "//old:s3cr3t", "!old:s3cr3t", `"old:s3cr3t"`, "old # was:s3cr3t"},
		"of the password": {"new: # s3cr3t comes later", "new:# s3cr3t", "new:s3cr3t\rold:gone"},
	} {
		for _, line := range lines {
			users, doubts, err := parse([]byte("alice:pw\n" + line))
			counts := says == "working account" || says == "of the password"
			if said := fmt.Sprint(doubts); err != nil || (len(users) == 2) != counts || users["alice"].password(0) != "pw" ||
				!strings.HasPrefix(said, "[line 2") || !strings.Contains(said, says) || strings.Contains(said, "s3cr3t") {
				t.Errorf("%q: %d users, %q, %v", line, len(users), doubts, err)
			}
		}
	}
}

// A plain password is all that follows the colon. No part of it is enough.
func TestLinesWorkAsMeant(t *testing.T) {
	t.Parallel()
	all, hash, stored := []string{Plain, ScramSHA256}, hashed(t, "pw"), inKafkasForm(t, ScramSHA256, "a", "pw")
	for _, c := range []struct {
		line            string
		mechanisms      []string
		isKnownPassword []string
		doubt           string
	}{
		{" a :pw", all, []string{"pw"}, ""},
		{"a:p#w", all, []string{"p#w"}, ""},
		{"a: pw", all, []string{" pw"}, "spaces or quotes"},
		{"a:pw ", all, []string{"pw "}, "spaces or quotes"},
		{`a:"pw"`, all, []string{`"pw"`}, "spaces or quotes"},
		{"a:pw # new", all, []string{"pw # new"}, "a part of the password"},
		{"a:p\u00adw", all[:1], []string{"p\u00adw"}, ""}, // only SCRAM normalises
		{"a:pw #1", all, []string{"pw #1"}, "a part of the password"},
		{"a: " + hash + " #new", all[:1], []string{"pw"}, ""},
		{"a: " + strings.Replace(strings.ReplaceAll(stored, ",", ", "), "SCRAM-SHA", "scram-sha", 1) + " ", all[1:], []string{"pw"}, ""},
	} {
		byName, doubts, err := parse([]byte("# users\n" + c.line))
		if said := fmt.Sprint(doubts); err != nil || (c.doubt == "") != (doubts == nil) || doubts != nil && (!strings.Contains(said, "line 2") || !strings.Contains(said, c.doubt) || strings.Contains(said, "pw")) {
			t.Fatalf("%q: %q, %v", c.line, doubts, err)
		}
		users := newUsers(byName)
		_, secret, _ := strings.Cut(c.line, ":")
		for _, mechanism := range c.mechanisms {
			for _, password := range slices.Compact(append([]string{"p", "pw", secret}, c.isKnownPassword...)) {
				if _, err := logIn(t, users, mechanism, "a", password, ""); (err == nil) != slices.Contains(c.isKnownPassword, password) {
					t.Errorf("%q, %s with %q: %v", c.line, mechanism, password, err)
				}
			}
		}
	}
}

// Kafka's clients use a password as it is. Some others normalise it first.
func TestScramWithAndWithoutNormalising(t *testing.T) {
	t.Parallel()
	byName, _, err := parse([]byte("a:m²"))
	if err != nil {
		t.Fatal(err)
	}
	users := newUsers(byName)
	if _, err := logIn(t, users, ScramSHA256, "a", "m²", ""); err != nil {
		t.Errorf("normalised: %v", err)
	}
	client, _ := hashes[ScramSHA256].NewClientUnprepped("a", "m²", "")
	conversation, e := client.NewConversation(), users.Start(ScramSHA256, "host")
	var answer []byte
	for range 2 {
		message, _ := conversation.Step(string(answer))
		if answer, _, err = e.Step([]byte(message)); err != nil {
			t.Fatalf("as it is: %v", err)
		}
	}
	if _, err := conversation.Step(string(answer)); err != nil || !conversation.Valid() {
		t.Errorf("the server's signature: %v", err)
	}
}
