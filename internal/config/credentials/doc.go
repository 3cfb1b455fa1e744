// Package credentials authenticates clients against a file of users. It is the
// server's side of SASL PLAIN (RFC 4616) and SCRAM (RFC 5802).
//
// Each line of the file is one user and one secret:
//
//	# a comment
//	alice:correct horse                      for PLAIN and SCRAM
//	bob:$2y$10$…                             for PLAIN: bcrypt, as htpasswd -B makes it
//	carol:SCRAM-SHA-256=[salt=…,stored_key=…,server_key=…,iterations=4096]
//	                                         for that mechanism: Kafka's own form
//
// A user may have more than one line: one for each mechanism. The first colon
// ends the name. Keys and salts are in base64.
//
// A comment may be indented, and may also begin with ; or //. Spaces, quotes and a comment around
// a hash are left out. A plain password works both with and without them.
package credentials
