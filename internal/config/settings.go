package config

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/match"
)

// setting is one environment variable and the field of Config that describes it.
type setting struct {
	name  string
	field reflect.StructField
}

// settings holds every variable, in the order of Config.
var settings = func() (all []setting) {
	t := reflect.TypeFor[Config]()
	for i := range t.NumField() {
		all = append(all, setting{name: t.Field(i).Tag.Get("env"), field: t.Field(i)})
	}
	return all
}()

func isSetting(name string) bool {
	return slices.ContainsFunc(settings, func(s setting) bool { return s.name == name })
}

// nearest returns the setting whose name takes the fewest edits to reach, and
// their number. A name that was cut short, such as LISTEN_ADDR, takes none.
func nearest(name string) (best string, cost int) {
	cost = math.MaxInt
	for _, s := range settings {
		if len(name) >= 8 && strings.Contains(name, "_") && strings.HasPrefix(s.name, name) {
			return s.name, 0
		}
		if c := edits(name, s.name); c < cost {
			best, cost = s.name, c
		}
	}
	return best, cost
}

// edits is the Levenshtein distance.
func edits(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// allowed checks a value against the limits of its tags.
func (s *setting) allowed(v reflect.Value) bool {
	tag := s.field.Tag
	switch value := v.Interface().(type) {
	case Choice:
		return slices.Contains(strings.Split(tag.Get("accept"), ","), string(value))
	case time.Duration:
		return value > 0
	case int, Bytes:
		low, high := s.limits()
		return v.Int() >= low && v.Int() <= high
	case File:
		info, err := os.Stat(string(value))
		return err == nil && !info.IsDir()
	case string:
		return tag.Get("is") != "host" || isHost(value)
	}
	return true
}

func (s *setting) limits() (low, high int64) {
	low, _ = strconv.ParseInt(s.field.Tag.Get("min"), 10, 64)
	high, _ = strconv.ParseInt(s.field.Tag.Get("max"), 10, 64)
	return low, high
}

// accepted describes the values that parse and allowed accept.
func (s *setting) accepted() string {
	low, high := s.limits()
	switch reflect.Zero(s.field.Type).Interface().(type) {
	case Choice:
		words := strings.Split(s.field.Tag.Get("accept"), ",")
		last := len(words) - 1
		return strings.Join(words[:last], ", ") + " or " + words[last]
	case Switch:
		return "on or off"
	case time.Duration:
		return "a duration above zero such as 500ms, 30s, 5m, 48h or 7d"
	case Bytes:
		return fmt.Sprintf("a size from %d to %d bytes, also as KiB, MiB or GiB", low, high)
	case Port:
		return "a port from 1 to 65535"
	case int:
		return fmt.Sprintf("a number from %d to %d", low, high)
	case Address:
		return "host:port"
	case Addresses:
		return "host:port, separated by commas"
	case File:
		return "the path of a file that exists"
	case Secret:
		return "any text; never printed"
	case Words:
		return "words, separated by spaces or commas"
	case match.Deliveries:
		return "names of headers, separated by spaces or commas; `*` stands for any characters"
	case Requests:
		return "names as `oncegate protocol` prints them, separated by spaces or commas"
	case Pairs:
		return "name=value, separated by commas"
	case KeyStore:
		return "`redis://host:port` or `rediss://host:port` (TLS), without a password"
	case URLs:
		return "`https://host:port` or `http://host:port`; several are separated by commas"
	case KeyRules:
		return "rules such as `payments-* json:id enforce window=7d`, separated by semicolons or new lines"
	}
	switch s.field.Tag.Get("is") {
	case "host":
		return "a host name or an IP address, without a port"
	case "directory":
		return "a directory; it is created if it is missing"
	}
	return "any text"
}

// mayBeSecret reports whether a value must not be printed. It may be the content of a file,
// where the file's path is wanted, or have a password, where none is allowed.
func (s *setting) mayBeSecret(value string) bool {
	switch s.field.Type {
	case reflect.TypeFor[Secret]():
		return true
	case reflect.TypeFor[KeyStore]():
		return strings.Contains(value, "@")
	case reflect.TypeFor[URLs]():
		return strings.ContainsAny(value, "@?#")
	}
	return s.field.Type == reflect.TypeFor[File]() && !filepath.IsAbs(value) && !s.allowed(reflect.ValueOf(File(value)))
}

func (s *setting) fault(value string) string {
	if s.name == registryURL && strings.Contains(value, "@") {
		return registryURL + " can't be used: write it as https://host:port, and move its login to SCHEMA_REGISTRY_USER and SCHEMA_REGISTRY_PASSWORD"
	}
	if s.mayBeSecret(value) {
		return fmt.Sprintf("%s can't be used: it must be %s", s.name, s.accepted())
	}
	return fmt.Sprintf("%s=%q can't be used: it must be %s", s.name, value, s.accepted())
}

func find(name string) *setting {
	return &settings[slices.IndexFunc(settings, func(s setting) bool { return s.name == name })]
}

// accepted describes what the setting of that name accepts.
func accepted(name string) string { return find(name).accepted() }
