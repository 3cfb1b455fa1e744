package input

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Day is 24 hours.
const Day = 24 * time.Hour

// units are the words for units of time. A year has 365 days, as in Prometheus.
var units = func() map[string]time.Duration {
	all := make(map[string]time.Duration)
	for unit, words := range map[time.Duration]string{
		time.Nanosecond: "ns", time.Microsecond: "us", time.Millisecond: "ms msec msecs millis millisecond milliseconds",
		time.Second: "s sec secs second seconds", time.Minute: "m min mins minute minutes", time.Hour: "h hr hrs hour hours",
		Day: "d day days", 7 * Day: "w wk week weeks", 365 * Day: "y yr year years",
	} {
		for word := range strings.FieldsSeq(words) {
			all[word] = unit
		}
	}
	return all
}()

var (
	timePart = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?|\.[0-9]+)[\s\pZ]*([A-Za-z]+),?[\s\pZ]*`)
	isoTime  = regexp.MustCompile(`^p((?:[0-9.]+[ywd])*)(?:t((?:[0-9.]+[hms])+))?$`)
)

// Duration reads what time.ParseDuration reads, and also days, weeks and years, as in 1d12h. Units
// may be words, in any case. It also takes ISO 8601, such as PT30S.
func Duration(given string) (time.Duration, error) {
	text := bare(given)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	if n, digits, unit, _ := amount(text); n != nil && unit == "" && n.Sign() > 0 {
		return 0, Doubtf("%s has no unit: add s, m, h or d%s", text, unitHint(n, digits))
	}
	if decimalComma.MatchString(text) {
		return 0, Doubtf("%s has a comma: write a fraction with a point, and thousands without a mark", text)
	}
	rest := text
	if iso := isoTime.FindStringSubmatch(strings.ToLower(text)); iso != nil {
		rest = iso[1] + iso[2]
	}
	sum := new(big.Rat)
	for first := true; first || rest != ""; first = false {
		found := timePart.FindStringSubmatch(rest)
		switch {
		case found != nil && found[2] == "M":
			return 0, Doubtf("%s may be minutes or months: write minutes as in 10m, and months as days, as in 30d", text)
		case found == nil || units[strings.ToLower(found[2])] == 0:
			return 0, fmt.Errorf("%q is not a time such as 90s, 10m, 36h, 7d or 1d12h", given)
		}
		n, _ := new(big.Rat).SetString(found[1])
		sum.Add(sum, n.Mul(n, big.NewRat(int64(units[strings.ToLower(found[2])]), 1)))
		rest = rest[len(found[0]):]
	}
	nanoseconds := new(big.Int).Quo(sum.Num(), sum.Denom())
	if !nanoseconds.IsInt64() {
		return 0, Doubtf("%s is too long", text)
	}
	return time.Duration(nanoseconds.Int64()), nil
}

// unitHint says how to write a number that lacks its unit. Kafka's settings count milliseconds, and
// most others seconds.
func unitHint(n *big.Rat, digits string) string {
	count, _ := n.Float64()
	switch {
	case count > 9e12:
		return ""
	case count > 9e9:
		return fmt.Sprintf("; for milliseconds write %s", FormatDuration(time.Duration(count)*time.Millisecond))
	case count < 100 || !n.IsInt():
		return fmt.Sprintf(", as in %ss or %[1]sd", digits)
	}
	return fmt.Sprintf("; for milliseconds write %s, for seconds %s",
		FormatDuration(time.Duration(count)*time.Millisecond), FormatDuration(time.Duration(count)*time.Second))
}

// FormatDuration formats a positive duration as people write it: 7d, 1d12h, 10m.
func FormatDuration(d time.Duration) string {
	var text string
	for _, unit := range []string{"d", "h", "m"} {
		if n := d / units[unit]; n > 0 {
			text = fmt.Sprintf("%s%d%s", text, n, unit)
			d %= units[unit]
		}
	}
	switch {
	case text == "":
		return d.String()
	case d > 0:
		return text + strconv.FormatFloat(float64(d)/1e9, 'f', -1, 64) + "s"
	}
	return text
}
