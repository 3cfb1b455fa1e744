package properties

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

const protocolProperty = "security.protocol"

var (
	otherProtocol = regexp.MustCompile(`(?i)(^|[._-])security[._-]protocol$`)
	// securityName finds the name of a security property among other text.
	securityName = regexp.MustCompile(`(?i)(security[._-]protocol|sasl\.(mechanisms?|jaas\.config|username|password)|` +
		`ssl\.((trust|key)store|ca|certificate|key|crl)\.(location|password|pem|certificates|key)|ssl\.(enabled\.protocols|cipher\.suites))([^\w.-]|$)`)
)

// foreign refuses files that have security settings in another format. They would otherwise look
// like files without security settings. It reports whether it has refused the file.
func (r *reader) foreign() bool {
	sections := 0
	for _, name := range slices.Sorted(maps.Keys(r.file)) {
		if strings.HasPrefix(name, "[") {
			sections++
		}
		if sections > 1 {
			r.refuse("it has several sections in [brackets], whose properties would be mixed: keep those of one cluster")
		} else if r.file[protocolProperty] == "" {
			r.otherFormat(name)
		}
		if r.Faults == nil {
			r.hidden(name)
		}
		if r.Faults != nil {
			return true
		}
	}
	return false
}

// otherFormat refuses a property that shows why the file has no security.protocol.
func (r *reader) otherFormat(name string) {
	switch {
	case name == protocolProperty:
	case strings.HasPrefix(name, "KafkaClient"):
		r.refuse("it is a JAAS file: name a client.properties that has the login module's line as sasl.jaas.config")
	case name == "-----BEGIN":
		r.refuse("it is a PEM file: name it in UPSTREAM_TLS_CA_FILE or UPSTREAM_TLS_CERT_FILE")
	case strings.HasPrefix(name, "{"), strings.HasPrefix(name, "<?xml"), r.file[name] == "" && (name == "kafka" || name == "spring"):
		r.refuse("it is JSON, YAML or XML, but must have lines such as security.protocol=SASL_SSL")
	case !printable.MatchString(name):
	case otherProtocol.MatchString(name):
		r.refuse("it has %s, but not security.protocol: write the names as Kafka's own tools take them, without a prefix", name)
	case input.Nearest(name, protocolProperty) != "":
		r.refuse("it has %s: did you mean security.protocol?", name)
	}
}

// hidden refuses a property that has a security property in its name or value.
func (r *reader) hidden(name string) {
	if found := securityName.FindStringSubmatch(name); found != nil && !printable.MatchString(name) {
		r.refuse("it has other characters around %s, such as quotes or a no-break space: write name=value", found[1])
		return
	}
	// A JAAS line has options with such names. Its errors are reported when it is used.
	if value := r.file[name]; name != jaas && securityName.MatchString(value) || strings.Contains(value, protocolProperty) {
		r.refuse(`%s has another property in its value: put each on its own line, with nothing before it, and without \ at the end`, shown(name))
	}
}
