package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/wire"
)

// Address is host:port; the host may be empty.
type Address string

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Address) UnmarshalText(b []byte) error {
	host, port, err := net.SplitHostPort(string(b))
	if err != nil {
		return err
	}
	if host != "" && !isHost(host) {
		return fmt.Errorf("%q is not a host", host)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return fmt.Errorf("port %q is not between 0 and 65535", port)
	}
	*a = Address(b)
	return nil
}

// isHost reports whether text can be a host name or an IP address.
func isHost(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool {
		return r != '-' && r != '.' && r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	})
}

// Addresses are host:port, separated by commas.
type Addresses []string

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Addresses) UnmarshalText(b []byte) error {
	for _, one := range strings.Split(string(b), ",") {
		var addr Address
		one = strings.TrimSpace(one)
		if err := addr.UnmarshalText([]byte(one)); err != nil {
			return err
		}
		if host, port := split(addr); host == "" || port == 0 {
			return fmt.Errorf("%q has no host or no port", one)
		}
		*a = append(*a, one)
	}
	return nil
}

// Port is a TCP port.
type Port uint16

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Port) UnmarshalText(b []byte) error {
	n, err := strconv.ParseUint(string(b), 10, 16)
	if err == nil && n == 0 {
		err = fmt.Errorf("port 0")
	}
	*p = Port(n)
	return err
}

// ParsePorts reads ports that are separated by commas.
func ParsePorts(text string) (ports []uint16, err error) {
	for one := range strings.SplitSeq(text, ",") {
		var p Port
		if p.UnmarshalText([]byte(strings.TrimSpace(one))) != nil {
			return nil, fmt.Errorf("%q is not a port from 1 to 65535", one)
		}
		ports = append(ports, uint16(p))
	}
	return ports, nil
}

// Bytes is a size, as a plain number or with the suffix KiB, MiB or GiB.
type Bytes int64

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *Bytes) UnmarshalText(b []byte) error {
	number, shift := string(b), 0
	for suffix, bits := range map[string]int{"KiB": 10, "MiB": 20, "GiB": 30} {
		if s, ok := strings.CutSuffix(number, suffix); ok {
			number, shift = strings.TrimSpace(s), bits
			break
		}
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || n > 1<<(62-shift) {
		return fmt.Errorf("%q is not a size", b)
	}
	*v = Bytes(n << shift)
	return nil
}

// Choice is one of the words that the setting accepts.
type Choice string

// Switch is on or off.
type Switch bool

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Switch) UnmarshalText(b []byte) error {
	switch string(b) {
	case "on":
		*s = true
	case "off":
		*s = false
	default:
		return fmt.Errorf("%q is neither on nor off", b)
	}
	return nil
}

// File is the path of a file that exists.
type File string

// Secret is never printed. Convert it to a string to use it.
type Secret string

const redacted = "[redacted]"

func (Secret) String() string   { return redacted }
func (Secret) GoString() string { return redacted }

// Words are separated by spaces or commas.
type Words []string

// UnmarshalText implements encoding.TextUnmarshaler.
func (w *Words) UnmarshalText(b []byte) error {
	*w = strings.FieldsFunc(string(b), func(r rune) bool { return r == ' ' || r == ',' })
	return nil
}

// Requests are api keys of the Kafka protocol, given by their names.
type Requests []int16

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Requests) UnmarshalText(b []byte) error {
	var names Words
	if err := names.UnmarshalText(b); err != nil {
		return err
	}
	for _, name := range names {
		key, ok := wire.KeyNamed(name)
		if !ok {
			return fmt.Errorf("%q is not a request", name)
		}
		*r = append(*r, key)
	}
	return nil
}

// Pairs are name=value, separated by commas.
type Pairs map[string]string

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Pairs) UnmarshalText(b []byte) error {
	*p = make(Pairs)
	for _, one := range strings.Split(string(b), ",") {
		name, value, ok := strings.Cut(strings.TrimSpace(one), "=")
		if !ok || name == "" {
			return fmt.Errorf("%q is not name=value", one)
		}
		(*p)[name] = value
	}
	return nil
}
