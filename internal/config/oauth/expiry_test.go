package oauth

import (
	"encoding/base64"
	"fmt"
	"testing"
	"time"
)

// jwt returns a JSON Web Token with these claims.
func jwt(claims string) string {
	enc := base64.RawURLEncoding.EncodeToString
	return enc([]byte(`{"alg":"none"}`)) + "." + enc([]byte(claims)) + "." + enc([]byte("signature"))
}

func TestTokenExpiry(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	for _, c := range []struct {
		token string
		want  time.Time
	}{
		{jwt(fmt.Sprintf(`{"sub":"x","exp":%d}`, at.Unix())), at},
		{jwt(`{"sub":"x"}`), time.Time{}},
		{jwt(`{"exp":"tomorrow"}`), time.Time{}},
		{"opaque", time.Time{}},
		{"a.b.c", time.Time{}},
	} {
		if got := Expiry(c.token); !got.Equal(c.want) {
			t.Errorf("%s: %v, want %v", c.token, got, c.want)
		}
	}
}
