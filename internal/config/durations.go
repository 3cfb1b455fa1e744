package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// units are the words for units of time. Months and years have no fixed length.
var units = func() map[string]time.Duration {
	all := map[string]time.Duration{"ms": time.Millisecond}
	for unit, words := range map[time.Duration]string{
		time.Second: "s sec secs second seconds", time.Minute: "m min mins minute minutes", time.Hour: "h hr hrs hour hours",
		day: "d day days", 7 * day: "w week weeks",
	} {
		for word := range strings.FieldsSeq(words) {
			all[word] = unit
		}
	}
	return all
}()

// ParseDuration reads what time.ParseDuration reads, and also days and weeks, as in 1d12h. Units
// may be words, in any case. Its error says what to write.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		return 0, fmt.Errorf("%s has no unit: add s, m, h or d, as in 90s, 10m, 36h or 7d", text)
	}
	amount := regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) ?([A-Za-z]+) ?`)
	var sum float64
	for rest := text; rest != "" || text == ""; {
		found := amount.FindStringSubmatch(rest)
		if found == nil || units[strings.ToLower(found[2])] == 0 {
			return 0, fmt.Errorf("%q is not a time such as 90s, 10m, 36h, 7d or 1d12h", text)
		}
		if found[2] == "M" {
			return 0, fmt.Errorf("%s may be minutes or months: write minutes as in 10m, and months as days, as in 30d", text)
		}
		n, _ := strconv.ParseFloat(found[1], 64) // too large a number gives infinity
		sum += n * float64(units[strings.ToLower(found[2])])
		rest = rest[len(found[0]):]
	}
	if sum >= 1<<63 {
		return 0, fmt.Errorf("%s is too long", text)
	}
	return time.Duration(sum).Round(time.Microsecond), nil
}

// FormatDuration writes a time above zero as people do: 7d, 1d12h, 10m.
func FormatDuration(d time.Duration) string {
	var text string
	for _, unit := range []string{"d", "h", "m"} {
		if n := d / units[unit]; n > 0 {
			text, d = fmt.Sprintf("%s%d%s", text, n, unit), d%units[unit]
		}
	}
	switch {
	case text == "":
		return d.String()
	case d > 0:
		return text + strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
	}
	return text
}
