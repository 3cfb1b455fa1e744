// Package secured runs real Kafka clusters with all kinds of authentication: certificates,
// passwords, tokens and Kerberos tickets. It creates them for each test.
package secured
