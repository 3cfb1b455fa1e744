package login

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
)

// maxNameLength is the length in bytes up to which a client id or a user name is kept unchanged. The
// protocol allows 32 KiB.
const maxNameLength = 256

// Shorten limits the length of a client id or a user name. It replaces the end of a long name with a
// digest.
func Shorten(name []byte) []byte {
	if len(name) <= maxNameLength {
		return name
	}
	digest := sha256.Sum256(name)
	return fmt.Appendf(nil, "%s…%x", name[:maxNameLength-len("…")-2*len(digest)], digest)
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
