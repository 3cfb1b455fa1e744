package wire

import "bytes"

// kerberosV5 is the mechanism's object identifier as tokens hold it (RFC 1964,
// section 1.1).
var kerberosV5 = []byte{0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02}

// IsWrapped reports whether a Kerberos token was made by GSS_Wrap (RFC 4121, section 4.2.6.2,
// or RFC 1964, section 1.2.2).
func IsWrapped(token []byte) bool {
	if bytes.HasPrefix(token, []byte{0x05, 0x04}) {
		return true
	}
	head, inner, ok := bytes.Cut(token, kerberosV5)
	const longestHead = 6 // 0x60 and a length
	return ok && len(head) <= longestHead && bytes.HasPrefix(inner, []byte{0x02, 0x01})
}
