package input

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Flag returns a flag.Value that stores in p what read returns. read is one of this package's
// readers, such as Size or Path. The flag's usage names the default, if there is one.
func Flag[T any](p *T, read func(string) (T, error)) flag.Value {
	return flagFunc(func(text string) error {
		v, err := read(text)
		if err == nil {
			*p = v
		}
		return err
	})
}

type flagFunc func(string) error

func (f flagFunc) Set(text string) error { return f(text) }
func (flagFunc) String() string          { return "" }

// ParseFlags is like set.Parse, for arguments as people type them. The standard kinds of flags
// accept what Switch, Number and Duration accept, and all values are unquoted. A name may be in any
// case, and may begin with the long dash that word processors insert. The error for an unknown name
// suggests a similar one. Like set.Parse, it also prints errors to the set's output.
func ParseFlags(set *flag.FlagSet, args []string) error {
	plain, err := plainArgs(set, args)
	if err != nil {
		fmt.Fprintln(set.Output(), err)
		return err
	}
	return set.Parse(plain)
}

// plainArgs rewrites args to what the flag package reads.
func plainArgs(set *flag.FlagSet, args []string) (plain []string, err error) {
	var names []string
	set.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	for len(args) > 0 {
		given, value, hasValue := strings.Cut(Trim(args[0]), "=")
		name := strings.TrimLeft(given, "-–—")
		if name == given || name == "" { // the flags end here
			break
		}
		if set.Lookup(name) == nil {
			known, err := Word(name, names...)
			if near := Nearest(name, names...); err != nil && near != "" && name != "help" {
				return nil, fmt.Errorf("flag provided but not defined: -%s; did you mean --%s?", name, near)
			}
			if err != nil { // set.Parse reports it
				break
			}
			name = known
		}
		f := set.Lookup(name)
		args = args[1:]
		if b, ok := f.Value.(interface{ IsBoolFlag() bool }); !hasValue && (len(args) == 0 || ok && b.IsBoolFlag()) {
			plain = append(plain, "-"+name)
			continue
		}
		if !hasValue {
			value, args = args[0], args[1:]
		}
		text, err := plainValue(f.Value, value)
		if err != nil {
			return nil, fmt.Errorf("invalid value %q for flag -%s: %w", value, name, err)
		}
		plain = append(plain, "-"+name+"="+text)
	}
	return append(plain, args...), nil
}

func plainValue(v flag.Value, text string) (string, error) {
	var current any
	if getter, ok := v.(flag.Getter); ok {
		current = getter.Get()
	}
	switch current.(type) {
	case bool:
		on, err := Switch(text)
		return strconv.FormatBool(on), err
	case int, int64, uint, uint64:
		if _, err := strconv.ParseInt(text, 0, 64); err == nil { // also 0x10
			return text, nil
		}
		n, err := Number(text)
		return strconv.FormatInt(n, 10), err
	case time.Duration:
		d, err := Duration(text)
		return d.String(), err
	}
	return Unquote(text), nil
}
