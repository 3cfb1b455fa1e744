// Package properties reads the configuration files of Kafka's clients: Java's client.properties,
// and librdkafka's, as kcat takes it. It translates them into Oncegate's settings.
//
// No error contains a secret. Since a misplaced quote or backslash can move a secret anywhere,
// errors name properties and lines, and almost never values.
package properties

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// File holds properties by name. Values have no spaces around them, as Kafka removes these.
type File map[string]string

const blanks = " \t\f"

// Names that only one of the two dialects has.
var (
	javaOnly       = regexp.MustCompile(`(?m)^\s*(sasl\.jaas\.config|ssl\.truststore\.|ssl\.keystore\.(type|key|certificate))`)
	librdkafkaName = `(metadata\.broker\.list|sasl\.(mechanisms|username|password|kerberos\.(keytab|principal)|oauthbearer\.(method|client\.(id|secret)))|ssl\.(ca|certificate|key)\.(location|pem))`
	librdkafkaOnly = regexp.MustCompile(`(?m)^\s*` + librdkafkaName + `\s*=`)
	// librdkafka has no escapes: a backslash in these values is a backslash.
	neverEscaped = regexp.MustCompile(`^(sasl\.(username|password|oauthbearer\.client\.(id|secret)))\s*=(.*)`)
	maybeEscaped = regexp.MustCompile(`^(ssl\.(key|keystore)\.(password|location)|ssl\.(ca|certificate)\.location)\s*=(.*)`)
)

// Parse reads a file by the rules of java.util.Properties. It is UTF-8 or, if it can't be that,
// Latin-1. A JAAS line is always Latin-1, as it is for Kafka's tools. Of several values for one
// name, the last counts.
func Parse(raw []byte) (File, error) {
	text := lineEnds.Replace(string(raw))
	isUTF8 := utf8.Valid(raw)
	if !isUTF8 {
		text = fromLatin1(text)
	}
	literal := []*regexp.Regexp{neverEscaped}
	if librdkafkaOnly.MatchString(text) && !javaOnly.MatchString(text) {
		literal = append(literal, maybeEscaped)
	}
	file := make(File)
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		first, line := i+1, strings.TrimLeft(lines[i], blanks)
		if line == "" || line == `\` || line[0] == '#' || line[0] == '!' {
			continue
		}
		if at := slices.IndexFunc(literal, func(r *regexp.Regexp) bool { return r.MatchString(line) }); at >= 0 {
			m := literal[at].FindStringSubmatch(line)
			file[m[1]] = trim(m[len(m)-1])
			continue
		}
		var whole strings.Builder
		for continues(line) {
			whole.WriteString(line[:len(line)-1])
			line = ""
			i++
			if i < len(lines) {
				line = strings.TrimLeft(lines[i], blanks)
			}
		}
		name, value := split(whole.String() + line)
		if name == jaas && isUTF8 {
			value = fromLatin1(value)
		}
		name, nameOK := unescape(name)
		value, valueOK := unescape(value)
		if !nameOK || !valueOK {
			return nil, fmt.Errorf(`line %d has \u without four hexadecimal digits: write a backslash as \\`, first)
		}
		file[name] = trim(value)
	}
	return file, nil
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// fromLatin1 treats each byte as a character.
func fromLatin1(text string) string {
	chars := make([]rune, len(text))
	for i := range len(text) {
		chars[i] = rune(text[i])
	}
	return string(chars)
}

// trim does what Java's String.trim does.
func trim(text string) string { return strings.TrimFunc(text, func(c rune) bool { return c <= ' ' }) }

// continues reports whether a line ends with a backslash that is not escaped.
func continues(line string) bool { return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 }

// split cuts a line at the first =, : or blank that is not escaped.
func split(line string) (name, value string) {
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte("=:"+blanks, line[i]) >= 0 {
			value = strings.TrimLeft(line[i:], blanks)
			if value != "" && (value[0] == '=' || value[0] == ':') {
				value = value[1:]
			}
			return line[:i], value
		}
	}
	return line, ""
}

func unescape(text string) (_ string, ok bool) {
	var out []uint16 // two \u make one character beyond U+FFFF
	for in := []rune(text); len(in) > 0; in = in[1:] {
		c := in[0]
		if c == '\\' && len(in) > 1 {
			in = in[1:]
			c = in[0]
			if c == 'u' {
				n, err := strconv.ParseUint(string(in[1:min(5, len(in))]), 16, 16)
				if err != nil || len(in) < 5 {
					return "", false
				}
				out = append(out, uint16(n))
				in = in[4:]
				continue
			}
			if i := strings.IndexRune("tnrf", c); i >= 0 {
				c = rune("\t\n\r\f"[i])
			}
		}
		out = utf16.AppendRune(out, c)
	}
	return string(utf16.Decode(out)), true
}

// The properties that hold PEM text instead of a file's name: Java's, then librdkafka's.
var (
	InlineCA    = []string{"ssl.truststore.certificates", "ssl.ca.pem"}
	InlineChain = []string{"ssl.keystore.certificate.chain", "ssl.certificate.pem"}
	InlineKey   = []string{"ssl.keystore.key", "ssl.key.pem"}
	// InlineTokenCA is for the token endpoint. Strimzi and Java have options of the JAAS line for it.
	InlineTokenCA = []string{jaas + " oauth.ssl.truststore.certificates", jaas + " ssl.truststore.certificates", "https.ca.pem"}
)

// First returns the first of these properties that has a value.
func (f File) First(names ...string) (value, name string) {
	for _, name := range names {
		if f[name] != "" {
			return f[name], name
		}
	}
	return "", ""
}

// Inline is like First, for the names of PEM texts. These may also name an option of the JAAS line.
func (f File) Inline(names ...string) string {
	for _, name := range names {
		value := f[name]
		if option, ok := strings.CutPrefix(name, jaas+" "); ok {
			_, options, _ := parseJAAS(f[jaas]) // Read reports a fault
			value = options[option]
		}
		if value != "" {
			return value
		}
	}
	return ""
}
