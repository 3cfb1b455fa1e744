package input

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	hostName  = regexp.MustCompile(`^[0-9A-Za-z._-]+$`)
	allDigits = regexp.MustCompile(`^[0-9]+$`)
	scheme    = regexp.MustCompile(`^([0-9A-Za-z_+.-]+)://`)
)

// IsHost reports whether text, as it is, can be a host name or an IP address.
func IsHost(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil || hostName.MatchString(text)
}

// Host reads a host name or an IP address. An IPv6 address may have brackets.
func Host(text string) (string, error) {
	host := bare(text)
	if inner := strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"); len(inner) == len(host)-2 {
		host = inner
	}
	if IsHost(host) {
		return host, nil
	}
	if _, address, err := Address(text, 1); err == nil {
		host, _, _ = net.SplitHostPort(address)
		if host != "" {
			return "", Doubtf("it has more than the host: write %s", host)
		}
	}
	return "", fmt.Errorf("%q is not a host name or an IP address", text)
}

// Port reads a TCP port from 1 to 65535.
func Port(text string) (uint16, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(bare(text), ":"), 10, 16)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a port from 1 to 65535", text)
	}
	return uint16(n), nil
}

// Address parses host:port. The host may be empty, and the port may be 0. It returns a prefix such
// as http:// separately, in lower case and without ://. The port may be left out unless defaultPort
// is 0.
func Address(text string, defaultPort int) (prefix, address string, err error) {
	address = strings.TrimRight(bare(text), ",;")
	if found := scheme.FindStringSubmatch(address); found != nil {
		prefix = strings.ToLower(found[1])
		address = address[len(found[0]):]
	}
	address = strings.TrimSuffix(address, "/")
	switch {
	case strings.Contains(address, "@"):
		return "", "", errors.New("an address has no user or password")
	case allDigits.MatchString(address):
		return "", "", Doubtf("%s is only a port: add the host, as in 127.0.0.1:%[1]s", address)
	case hostName.MatchString(address) || strings.HasSuffix(address, "]"):
		if defaultPort == 0 {
			return "", "", Doubtf("%s has no port: write %[1]s:PORT", address)
		}
		address += ":" + strconv.Itoa(defaultPort)
	case strings.HasPrefix(address, "*:"):
		address = address[1:]
	}
	host, port, err := net.SplitHostPort(address)
	if _, ipErr := netip.ParseAddr(address); err != nil && ipErr == nil {
		return "", "", Doubtf("an IPv6 address needs brackets, as in [::1]:9092")
	}
	if n, portErr := strconv.Atoi(port); err != nil || host != "" && !IsHost(host) || portErr != nil || n < 0 || n > 65535 {
		return "", "", fmt.Errorf("%q is not host:port, with a port up to 65535", text)
	}
	return prefix, address, nil
}

// Servers reads a List of addresses to connect to. It returns their different prefixes too, as
// Address does.
func Servers(text string, defaultPort int) (addresses, prefixes []string, err error) {
	var withoutPort, otherPort string
	for _, item := range List(text) {
		prefix, address, err := Address(item, defaultPort)
		if err != nil {
			return nil, nil, err
		}
		host, digits, _ := net.SplitHostPort(address)
		port, _ := strconv.Atoi(digits)
		if host == "" || port == 0 || allDigits.MatchString(host) && host != "0" {
			return nil, nil, fmt.Errorf("%q has no host or no port", item)
		}
		if _, _, err := Address(item, 0); err != nil {
			withoutPort = host
		} else if port != defaultPort {
			otherPort = address
		}
		if prefix != "" && !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
		addresses = append(addresses, address)
	}
	switch {
	case len(addresses) == 0:
		return nil, nil, fmt.Errorf("%q has no address", text)
	case withoutPort != "" && otherPort != "":
		return nil, nil, Doubtf("%s has no port, and %s has an unusual one: give each host its port", withoutPort, otherPort)
	}
	return addresses, prefixes, nil
}

// Protocol returns Kafka's security protocol that a prefix of Address stands for: PLAINTEXT, SSL,
// SASL_PLAINTEXT or SASL_SSL. Other prefixes, such as a listener's name, say nothing.
func Protocol(prefix string) string {
	if prefix == "tls" || prefix == "kafka+ssl" {
		return "SSL"
	}
	protocol, _ := Word(prefix, "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
	return protocol
}

// securePrefix matches the schemes and the names of listeners that sound secured.
var securePrefix = regexp.MustCompile(`ssl|tls|sasl|secur|crypt|scram|auth|kerberos|gssapi|^(kafka|tcp)s`)

// Brokers reads Kafka's bootstrap servers. The default port is 9092. protocol is what their prefixes
// say, if anything. The caller must check that its other settings agree.
func Brokers(text string) (addresses []string, protocol string, err error) {
	addresses, prefixes, err := Servers(text, 9092)
	for _, prefix := range prefixes {
		named := Protocol(prefix)
		switch {
		case slices.Contains([]string{"http", "https", "redis", "rediss", "sb", "amqp", "unix"}, prefix):
			return nil, "", Doubtf("%s:// is not Kafka's protocol: name the brokers as host:port", prefix)
		case named == "" && securePrefix.MatchString(prefix):
			return nil, "", Doubtf("%s:// may ask for TLS or a login, but is none of Kafka's protocols: write SSL://, SASL_SSL://, SASL_PLAINTEXT:// or no prefix", prefix)
		case named != "" && protocol != "" && named != protocol:
			return nil, "", Doubtf("it has both %s:// and %s://: name the addresses of one listener", protocol, named)
		case named != "":
			protocol = named
		}
	}
	return addresses, protocol, err
}
