package match

import (
	"strings"
	"testing"
)

func TestTopics(t *testing.T) {
	t.Parallel()
	for list, want := range map[Topics]string{
		"payments-*":           "payments-eu payments-eu-retry payments-eu-retry-0",
		"payments-*,!*-retry*": "payments-eu",
		"!*-retry*,payments-*": "payments-eu",
		"orders,payments":      "orders payments",
		"*,!orders,!*-retry":   "payments payments-eu payments-eu-retry-0",
	} {
		var got []string
		for topic := range strings.FieldsSeq("orders payments payments-eu payments-eu-retry payments-eu-retry-0") {
			if list.Has(topic) {
				got = append(got, topic)
			}
		}
		if err := list.Check(); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s has %v, want %s (%v)", list, got, want, err)
		}
	}
}

func TestWrongTopics(t *testing.T) {
	t.Parallel()
	for list, want := range map[Topics]string{
		"a,": "lacks a name", "a,!": "lacks a name", "a,b/c": `"b/c" can't be`, "a*,!!ab": `"!ab" can't be`, "a!b": "can't be",
		"!a": "write *,!a", "a,ab,!a*": "excludes all of it", "payments-*,!retry": "excludes none", "a*,!b*": "excludes none",
	} {
		if err := list.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", list, err, want)
		}
	}
}

func TestHiddenTopics(t *testing.T) {
	t.Parallel()
	for rules, want := range map[string]bool{ // the last list is judged
		"a* ab": true, "ab a*": false, "a b a,b": true, "a a,b": false, "*,!a b": true, "a*,!*z ab*,!*z": true,
		"a*,!*z az": false, "a*,!*z a*": false, "a*,!*z ab*": false,
	} {
		var all []Topics
		for list := range strings.FieldsSeq(rules) {
			all = append(all, Topics(list))
		}
		var earlier Earlier
		for _, one := range all[:len(all)-1] {
			earlier.Add(one)
		}
		if _, got := earlier.Hides(all[len(all)-1]); got != want {
			t.Errorf("%s: hidden is %v", rules, got)
		}
	}
}

func TestDeliveries(t *testing.T) {
	t.Parallel()
	var d Deliveries
	if err := d.UnmarshalText([]byte("try, app/*/n*r\nx-*,try")); err != nil || d != "app/*/n*r,try,x-*" {
		t.Fatal(d, err)
	}
	for header, want := range map[string]bool{
		"try": true, "x-": true, "x-a": true, "app/a/b/nr": true, "app//number": true, "oncegate-again": true,
		"": false, "Try": false, "try2": false, "app/nr": false, "app/a/n": false, "traceparent": false, "oncegate-again2": false,
	} {
		if d.Has(header) != want {
			t.Errorf("%q: want %v", header, want)
		}
	}
	for _, wrong := range []string{"a;b", "!a", "header:a", "a=1"} {
		if d.UnmarshalText([]byte(wrong)) == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestLooksLikeCounter(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]bool{
		"x-retry-count": true, "RETRIES": true, "kafka_deliveryAttempt": true, "X-Delivery-Count": true, "x-death": true,
		"HandledCount": true,
		"traceparent":  false, "countries": false, "delivery-address": false, "": false,
	} {
		if LooksLikeCounter(header) != want {
			t.Errorf("%q: want %v", header, want)
		}
	}
}
