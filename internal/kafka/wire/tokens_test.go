package wire

import (
	"encoding/base64"
	"testing"
)

func TestUserOfToken(t *testing.T) {
	claims := func(text string) string {
		return "n,,\x01auth=Bearer e30." + base64.RawURLEncoding.EncodeToString([]byte(text)) + ".\x01\x01"
	}
	for _, c := range []struct{ mechanism, token, user string }{
		{"PLAIN", "\x00alice\x00apple", "alice"},
		{"PLAIN", "alice", ""},
		{"SCRAM-SHA-512", "n,,n=alice,r=n=bob", "alice"},
		{"SCRAM-SHA-256", "n,a=bob,n=alice,r=1", "alice"},
		{"SCRAM-SHA-256", "c=biws,r=1,p=2", ""},
		{"OAUTHBEARER", claims(`{"iss":"https://idp","sub":"alice","exp":7}`), "https://idp alice"},
		{"OAUTHBEARER", "n,,\x01note=" + claims(`{"sub":"alice"}`)[4:] + claims(`{"sub":"bob"}`)[4:], " bob"},
		{"OAUTHBEARER", claims(`{"sub":"alice"}`) + claims(`{"sub":"bob"}`)[4:], " bob"},
		{"OAUTHBEARER", claims(`{"exp":7}`), ""},
		{"OAUTHBEARER", "n,,\x01auth=Bearer opaque\x01\x01", ""},
		{"GSSAPI", "\x60\x00alice", ""},
	} {
		if user := UserOf(c.mechanism, []byte(c.token)); user != c.user {
			t.Errorf("%s %q: got %q, want %q", c.mechanism, c.token, user, c.user)
		}
	}
}
