package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/oncegate/oncegate/internal/config/input"
)

// unknown returns a warning for each variable that looks like a setting, but is not one. That is
// not an error, because other programs set variables too. For the same reason, a name must be very
// close to a setting, or start with a word that only Oncegate uses.
func unknown(values map[string]string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		// Kubernetes sets NAME_PORT to a URL. If it is a number, a person has set it.
		_, numberErr := strconv.Atoi(values[name])
		ownPort := numberErr == nil && strings.HasSuffix(name, "_PORT") && !strings.Contains(name, "_PORT_") && !strings.HasSuffix(name, "_SERVICE_PORT")
		if isSetting(name) || kubernetesService(name) && !ownPort || name == "STATE_DIRECTORY" { // systemd sets that
			continue
		}
		// Other tools write names in lower case or with dots. An env file may leave more around them.
		plain := strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToUpper(input.Trim(name)))
		plain = strings.TrimPrefix(strings.TrimPrefix(plain, "EXPORT "), "ONCEGATE_")
		if strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' }) {
			name = strconv.QuoteToASCII(name)
		}
		if meant := Nearest(plain); meant != "" {
			warnings = append(warnings, fmt.Sprintf("%s is not a setting; did you mean %s?", name, meant))
		} else if ownPrefix.MatchString(plain) {
			warnings = append(warnings, name+" is not a setting; 'oncegate config' lists all settings")
		}
	}
	return warnings
}

// misspeltProtection matches the warnings of unknown about the settings for ids, retries and their state. Other
// misspelt settings change no promise, or they show at once, since Kafka can't be reached.
var misspeltProtection = regexp.MustCompile(`^(.* is not a setting; did you mean (` + protecting + `)\w*\?$|(?i:"?(ONCEGATE.)?(` + protecting + `)).* is not a setting; ')`)

const protecting = `IDEMPOTEN|DEDUP|IN_DOUBT|STATE_|STAMP|RAISE_ACKS|UPSTREAM_IDEMPOTENCE|UPSTREAM_AMBIGUOUS`

// IsMisspeltProtection reports whether a warning of Load is about a misspelt setting without which Oncegate
// protects less than the user has asked for.
func IsMisspeltProtection(warning string) bool { return misspeltProtection.MatchString(warning) }

// kubernetesService reports whether Kubernetes sets a variable of this form for
// every Service of a namespace. A Service named "oncegate" brings
// ONCEGATE_SERVICE_HOST and ONCEGATE_PORT_9092_TCP, for example.
func kubernetesService(name string) bool {
	return strings.HasSuffix(name, "_PORT") || strings.HasSuffix(name, "_SERVICE_HOST") ||
		strings.Contains(name, "_SERVICE_PORT") || strings.Contains(name, "_PORT_")
}

// ownPrefix matches the prefixes of names that other programs rarely use.
var ownPrefix = regexp.MustCompile(`^(UPSTREAM|DEDUP[A-Z]*|IDEMPOTEN[A-Z]*|IN_DOUBT|BROKER_LISTEN|LISTEN_(TLS|SSL|SASL|ADMIN))_`)

// synonyms maps words that people mix up in names to the first word of their line.
var synonyms = func() map[string]string {
	same := make(map[string]string)
	for _, line := range []string{
		"ADDRESS ADDR ADDRESSES HOST HOSTNAME PORT URL URLS URI ENDPOINT LISTENERS",
		"BROKERS BROKER BOOTSTRAP SERVERS HOSTS", "BYTES SIZE", "CA CACERT CAFILE TRUSTSTORE", "CERT CERTIFICATE CRT KEYSTORE",
		"DIR DIRECTORY FOLDER", "FILE PATH LOCATION", "FSYNC SYNC", "IDEMPOTENCY IDEMPOTENCE IDEMPOTENT", "KEYS RULES RULE TOPICS",
		"MECHANISM MECHANISMS MECH", "PASSWORD PASS PASSWD PWD PASSPHRASE", "STORE REDIS VALKEY BACKEND", "TLS SSL", "USER USERNAME",
		"WINDOW TTL RETENTION EXPIRY EXPIRATION", "DIAL CONNECT", "CONNECTIONS CONNS", "DRAIN SHUTDOWN",
	} {
		words := strings.Fields(line)
		for _, word := range words {
			same[word] = words[0]
		}
	}
	for filler := range strings.FieldsSeq("ENABLE ENABLED USE MS MILLIS SECONDS SECS") {
		same[filler] = ""
	}
	return same
}()

// wordsOf returns the words of a name, each once, and in their usual spelling.
func wordsOf(name string) (words []string) {
	for word := range strings.SplitSeq(name, "_") {
		if usual, ok := synonyms[word]; ok {
			word = usual
		}
		if word != "" && !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words
}

// settingWords has the words of each setting.
var settingWords = sync.OnceValue(func() (all [][]string) {
	for i := range settings {
		all = append(all, wordsOf(settings[i].name))
	}
	return all
})

// isWithin reports whether the edit distance of a and b is at most edits. It first compares their
// lengths and letters, which is faster and rules out most names.
func isWithin(edits int, a, b string) bool {
	if max(len(a)-len(b), len(b)-len(a)) > edits {
		return false
	}
	var letters [256]int32
	for i := range len(a) {
		letters[a[i]]++
	}
	added := 0
	for i := range len(b) {
		letters[b[i]]--
		if letters[b[i]] < 0 {
			added++
		}
	}
	return added <= edits && input.Edits(a, b) <= edits
}

// Nearest returns the setting that was probably meant, or "". It tries the most reliable signs
// first.
func Nearest(name string) string {
	if isSetting(name) {
		return name
	}
	words, ours := wordsOf(name), ownPrefix.MatchString(name)
	// For each setting, count the words that it shares with the name, and those that only it has.
	shared, more := make([]int, len(settings)), make([]int, len(settings))
	for i, theirs := range settingWords() {
		for _, word := range theirs {
			if slices.Contains(words, word) {
				shared[i]++
			} else {
				more[i]++
			}
		}
	}
	edits := func(i int) int { return input.Edits(name, settings[i].name) }
	same := func(int) int { return 0 }
	other := func(i int) int { return more[i] + len(words) - shared[i] }
	// Each sign says whether a setting is near enough, and how far it is from the name. This runs for
	// every variable of the environment, so edits are counted only where they matter.
	for _, sign := range []struct {
		near func(i int) bool
		far  func(i int) int
	}{
		{func(i int) bool { return other(i) == 0 }, edits},                                        // the same words
		{func(i int) bool { return len(name) >= 6 && isWithin(1, name, settings[i].name) }, same}, // one typo
		{func(i int) bool { // cut short
			return len(name) >= 8 && strings.Contains(name, "_") && strings.HasPrefix(settings[i].name, name)
		}, same},
		{func(i int) bool { // a word is missing
			return shared[i] == len(words) && more[i] == 1 && (shared[i] > 2 || ours && shared[i] > 1) && settingWords()[i][0] == words[0]
		}, edits},
		{func(i int) bool { return isWithin(len(name)/6, name, settings[i].name) }, edits}, // several typos
		{func(i int) bool { // most words agree
			return ours && shared[i] > 1 && shared[i] >= other(i)
		}, func(i int) int { return 100*(other(i)-shared[i]) + edits(i) }},
	} {
		best, bestDistance := "", 0
		for i := range settings {
			if !sign.near(i) {
				continue
			}
			if far := sign.far(i); best == "" || far < bestDistance {
				best, bestDistance = settings[i].name, far
			}
		}
		if best != "" {
			return best
		}
	}
	return ""
}

// otherBootstrap returns the end of the message that UPSTREAM_BROKERS is missing. It names a
// variable that holds the brokers for other programs, if one is set.
func otherBootstrap(values map[string]string) string {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if words := wordsOf(name); !strings.HasPrefix(name, "UPSTREAM_") && len(words) > 0 && words[len(words)-1] == "BROKERS" &&
			(strings.Contains(name, "KAFKA") || strings.Contains(name, "BOOTSTRAP") || name == "BROKERS") {
			return fmt.Sprintf("; Oncegate does not read %s", name)
		}
	}
	return ""
}
