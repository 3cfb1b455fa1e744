package login

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
)

// longestName is the length up to which a name that a client chooses is kept as it is, in bytes.
// The protocol allows 32 KiB.
const longestName = 256

// Shorten returns what stands for a client id or a user. For a long one, that is its beginning and
// a digest.
func Shorten(name []byte) []byte {
	if len(name) <= longestName {
		return name
	}
	digest := sha256.Sum256(name)
	return fmt.Appendf(nil, "%s…%x", name[:longestName-len("…")-2*len(digest)], digest)
}

// Certified returns the subject of a client's certificate, "" if it has none.
func Certified(client net.Conn) string {
	if encrypted, ok := client.(*tls.Conn); ok {
		if shown := encrypted.ConnectionState().PeerCertificates; len(shown) > 0 {
			return shown[0].Subject.String()
		}
	}
	return ""
}
