package match

import (
	"fmt"
	"strings"
	"testing"
)

func TestRegularExpressionsAreTranslated(t *testing.T) {
	t.Parallel()
	for list, want := range map[Topics]Topics{
		`orders\..*`: "orders.*", `^orders`: "orders", `^orders-.*$`: "orders-*", `(a|b)`: "a,b", `.+`: "*", `/orders.*/`: "orders*",
		`(orders|payments)-(eu|us)`: "orders-eu,orders-us,payments-eu,payments-us", `orders-{eu,us}`: "orders-eu,orders-us",
		`orders-\d+`: "orders-*", `orders-[0-9]{2}`: "orders-*", `orders-?`: "orders-*", `a-*|b-*`: "a-*,b-*", `*-(a|b)`: "*-a,*-b",
		`db.public.(a|b)`: "db.public.a,db.public.b", `^a.*,!.+-retry`: "a*,!*-retry", `(orders`: "", `^(?!retry).*`: "",
	} {
		if got, is := list.FromRegexp(); got != want || !is {
			t.Errorf("%s: %q, %t; want %q", list, got, is, want)
		}
	}
	for _, list := range []Topics{"orders.*", "a,!b*", "b/c"} {
		if _, is := list.FromRegexp(); is {
			t.Errorf("%s counts as a regular expression", list)
		}
	}
}

func TestDoubtfulTopics(t *testing.T) {
	t.Parallel()
	for list, want := range map[Topics]string{
		".*": "write *", "a,orders-.*": "write orders-*", "*,!.*-retry": "write *-retry", "db..*": "write db.*", "..": "allows no topic",
		Topics(strings.Repeat("a", 250)): "allows no topic", Topics(strings.Repeat("a", 249) + "*"): "", "orders.*": "", "db.*.a,*": "",
	} {
		if got := list.Doubts(); list.Check() != nil || (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %v, want %q", list, got, want)
		}
	}
}
