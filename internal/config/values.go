package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/oncegate/oncegate/internal/config/input"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Address is host:port; the host may be empty.
type Address string

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Address) UnmarshalText(b []byte) error {
	_, address, err := input.Address(string(b), 0)
	*a = Address(address)
	return err
}

// Addresses are brokers as host:port, separated by commas. A prefix such as SSL:// is left out.
type Addresses []string

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *Addresses) UnmarshalText(b []byte) (err error) {
	*a, _, err = input.Brokers(string(b))
	return err
}

// Port is a TCP port.
type Port uint16

// ParsePorts reads a list of at least one port.
func ParsePorts(text string) (ports []uint16, err error) {
	for _, one := range input.List(text) {
		port, err := input.Port(one)
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
	}
	if len(ports) == 0 {
		return nil, errors.New("it names no port")
	}
	return ports, nil
}

// Bytes is a size, as input.Size reads it.
type Bytes int64

// Choice is one of the words that the setting accepts.
type Choice string

// Switch is on or off.
type Switch bool

// Raising says which batches are sent with acks=all.
type Raising string

// The values of Raising.
const (
	RaiseOff    Raising = "off"
	RaiseAuto   Raising = "auto"   // those with acks=1, unless followers are slow or missing
	RaiseOn     Raising = "on"     // all with acks=1
	RaiseAlways Raising = "always" // also those with acks=0
)

// raisingOf reads a Switch, or the word auto or always.
func raisingOf(text string) (Raising, error) {
	if word, err := input.Word(text, string(RaiseAuto), string(RaiseAlways)); err == nil {
		return Raising(word), nil
	}
	on, err := input.Switch(text)
	if on {
		return RaiseOn, nil
	}
	return RaiseOff, err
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
	*w = strings.FieldsFunc(string(b), func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	return nil
}

// Topics is a list of topics as a rule has it. Spaces may separate its names, too.
type Topics string

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Topics) UnmarshalText(b []byte) error {
	names := input.List(string(b))
	// Both would be taken for names of topics, and would silently match none.
	if _, err := parseRule(string(b)); err == nil {
		return input.Doubtf("it is a rule: write only its topics, %s", strings.Fields(string(b))[0])
	}
	if on, err := input.Switch(string(b)); err == nil && on || strings.EqualFold(string(b), "all") {
		return input.Doubtf("it is no switch: for all topics, write *")
	}
	list := match.Topics(strings.Join(names, ","))
	if err := checkTopics(list); err != nil {
		return input.Doubtf("%v", err)
	}
	*t = Topics(list)
	return nil
}

// Requests are API keys of the Kafka protocol, given by their names.
type Requests []int16

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Requests) UnmarshalText(b []byte) error {
	for _, name := range input.List(string(b)) {
		key, ok := wire.KeyNamed(strings.NewReplacer("_", "", "-", "").Replace(name))
		if !ok {
			return input.Doubtf("%q is not a request", name)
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
	for _, one := range strings.FieldsFunc(string(b), func(c rune) bool { return c == ',' || c == '\n' }) {
		one = input.Unquote(one)
		if one == "" {
			continue
		}
		name, value, ok := strings.Cut(one, "=")
		if !ok || name == "" {
			return fmt.Errorf("%q is not name=value", one)
		}
		(*p)[input.Trim(name)] = input.Unquote(value)
	}
	return nil
}
