package properties

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// Settings is what a file adds to the environment.
type Settings struct {
	Values   map[string]string // by the name of Oncegate's setting
	From     map[string]string // the property that gave each value
	Faults   []string
	Warnings []string
}

// If the given UPSTREAM_SASL_MECHANISM is NoLogin, the file's login is ignored.
const NoLogin = "none"

// Read translates the file at path. given holds the environment's variables. They override the
// file: the result has neither a value nor a fault for what they replace.
func Read(path string, given map[string]string) Settings {
	r := reader{path: path, given: given, taken: make(map[string]bool)}
	r.Values, r.From = make(map[string]string), make(map[string]string)
	var err error
	r.file, err = readFile(path)
	if err != nil {
		r.refuse("%v", err)
		return r.Settings
	}
	if r.foreign() {
		return r.Settings
	}
	brokers, from := r.take("bootstrap.servers", "metadata.broker.list")
	r.set("UPSTREAM_BROKERS", brokers, from)
	protocol, from := r.take(protocolProperty)
	if protocol != "" {
		protocol, err = input.Word(protocol, "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
		if err != nil {
			r.refuse("security.protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
			return r.Settings
		}
	}
	if strings.HasSuffix(protocol, "SSL") {
		r.set("UPSTREAM_TLS", "on", from)
	}
	switch {
	case r.value("UPSTREAM_TLS") == "on":
		r.tls()
	case !r.has("UPSTREAM_TLS"):
		r.unused("SSL or SASL_SSL", "nothing is encrypted", slices.Concat(caFiles, certFiles, InlineCA, InlineChain)...)
	case strings.HasSuffix(protocol, "SSL"):
		r.Warnings = append(r.Warnings, "security.protocol is "+protocol+", but UPSTREAM_TLS=off wins, so nothing is encrypted")
	}
	switch {
	case given[sasl+"MECHANISM"] == NoLogin:
	case strings.HasPrefix(protocol, "SASL") || r.has(sasl+"MECHANISM"):
		r.sasl()
	default:
		r.unused("SASL_SSL or SASL_PLAINTEXT", "Oncegate does not log in", "sasl.jaas.config", "sasl.username", "sasl.mechanism", "sasl.mechanisms")
	}
	r.refuseRest(regexp.MustCompile(`^security\.`), regexp.MustCompile(`^security\.inter\.broker\.protocol$`))
	return r.Settings
}

// maxFileBytes is far more than a file with a whole bundle of CAs in it needs.
const maxFileBytes = 4 << 20

func readFile(path string) (File, error) {
	notText := errors.New("it is not a text file with lines such as security.protocol=SASL_SSL")
	if info, err := os.Stat(path); err == nil && info.Size() > maxFileBytes {
		return nil, notText
	}
	raw, err := input.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := input.Text(raw)
	switch {
	case len(raw) > maxFileBytes:
		return nil, notText
	case err != nil:
		return nil, fmt.Errorf("%w; %w", notText, err)
	}
	return Parse(text)
}

// reader translates one file.
type reader struct {
	Settings
	path  string
	file  File
	given map[string]string
	taken map[string]bool // the properties that were looked at
}

func (r *reader) refuse(format string, args ...any) {
	r.Faults = append(r.Faults, fmt.Sprintf(format, args...))
}

// has reports whether one of these variables is set.
func (r *reader) has(variables ...string) bool {
	return slices.ContainsFunc(variables, func(name string) bool { return r.given[name] != "" })
}

// value returns the current value of a setting.
func (r *reader) value(setting string) string { return r.given[setting] + r.Values[setting] }

// take returns the value of a property that has several names.
func (r *reader) take(names ...string) (value, name string) {
	value, name = r.file.First(names...)
	for _, other := range names {
		r.taken[other] = true
		if r.file[other] != "" && r.file[other] != value {
			r.Warnings = append(r.Warnings, fmt.Sprintf("%s is not used, because %s is set too", other, name))
		}
	}
	return value, name
}

var (
	reference = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)
	nextLine  = regexp.MustCompile(`(ssl|sasl|security|basic\.auth)\.[a-z.]+\s*=`)
)

// set gives a setting its value, unless a variable overrides it. That may be the setting's own
// variable, the one for its file, or one of rivals.
func (r *reader) set(setting, value, from string, rivals ...string) {
	if value != "" && !r.has(append(rivals, setting, setting+"_FILE")...) && r.usable(setting, value, from) {
		r.Values[setting] = value
		r.From[setting] = from
	}
}

// usable refuses values that don't mean what they say.
func (r *reader) usable(setting, value, from string) bool {
	switch {
	case r.file["config.providers"] != "" && reference.MatchString(value):
		r.refuse("%s gets its value from config.providers, which Oncegate does not run: set %s", from, setting)
	case nextLine.MatchString(value):
		r.refuse(`%s has another property in its value: put each on its own line, without \ at the end`, from)
	default:
		return true
	}
	return false
}

// setPath is like set, for the name of a file. Kafka's clients look for the file from the working
// directory. If it is not there, it may be next to the properties file.
func (r *reader) setPath(setting, value, from string, rivals ...string) {
	if value == "" || r.has(append(rivals, setting)...) || !r.usable(setting, value, from) {
		return
	}
	path, err := input.Path(value)
	if err != nil {
		r.refuse("%s: %v", from, err)
		return
	}
	if beside := filepath.Join(filepath.Dir(r.path), path); !exists(path) && !filepath.IsAbs(path) && exists(beside) {
		path = beside
	}
	r.set(setting, path, from)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// unused warns if the file has one of these properties, although its protocol does not use them.
func (r *reader) unused(protocols, result string, names ...string) {
	if _, name := r.file.First(names...); name != "" {
		r.Warnings = append(r.Warnings, fmt.Sprintf("%s is set, but security.protocol is not %s, so %s", name, protocols, result))
	}
}

// printable matches names that can't be a piece of a secret or a control character.
var printable = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]{0,80}$`)

func shown(name string) string {
	if !printable.MatchString(name) {
		return "one with an unusual name"
	}
	return name
}

// refuseRest refuses the properties of a kind that nothing has taken, unless they are harmless.
func (r *reader) refuseRest(kind, harmless *regexp.Regexp) {
	for _, name := range slices.Sorted(maps.Keys(r.file)) {
		if r.file[name] != "" && !r.taken[name] && kind.MatchString(name) && !harmless.MatchString(name) {
			r.refuse("Oncegate can't honour the security property %s: remove it, if you can do without it", shown(name))
		}
	}
}
