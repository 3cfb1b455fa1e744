package notice

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/docs"
)

func TestEachKindIsComplete(t *testing.T) {
	for _, k := range All() {
		if !strings.Contains(k.Text, Value) && Named(k.Text) != k {
			t.Errorf("two kinds have the text %q", k.Text)
		}
		if k.Remedy == "" && k.Help == "" {
			t.Errorf("%q does not say what to do", k.Text)
		}
		if levelWords[k.Level] == "" {
			t.Errorf("%q has the level %q", k.Text, k.Level)
		}
		if isShown := k.Level != LogOnly; isShown != (k.Ends != 0) {
			t.Errorf("%q needs an end if the page shows it, and only then", k.Text)
		}
		if k.Level == WritesFail && k.Ends == Restart {
			t.Errorf("%q would say for ever that writes fail", k.Text)
		}
	}
}

var update = flag.Bool("update", false, "write the notices into docs/reference/messages.md")

var levelWords = map[Level]string{
	WritesFail:   "Writes fail",
	MayBeLost:    "May be lost",
	NotProtected: "Not protected",
	Info:         "A note",
	LogOnly:      "Not shown",
}

var endWords = map[End]string{
	Restart:        "a restart",
	CauseIsGone:    "the cause is gone",
	RuleChanged:    "the rule changes",
	RuleIsNew:      "a new rule is enforced",
	RuleIsGone:     "the rule is gone",
	RuleIsEnforced: "it is enforced",
	RuleFindsIDs:   "it finds ids",
	WindowIsWhole:  "the window is whole",
	StoreIsUp:      "the store works",
	StoreHasRoom:   "the store has room",
	WritesSucceed:  "writes succeed",
	ClientChanged:  "the client has changed or gone",
	KafkaAnswers:   "these writes succeed",
	QuietMinute:    "a quiet minute",
	QuietHour:      "a quiet hour",
	QuietDay:       "a quiet day",
}

// The reference has each kind's level and end. So no change of these goes unnoticed.
func TestTheReferenceHasEachKind(t *testing.T) {
	sections := []Section{aboutBrokers, aboutClients, aboutRetries, aboutRules, aboutRepeats, aboutMissing, aboutIDs, aboutStore, aboutState, aboutSettings}
	var page strings.Builder
	for _, section := range sections {
		fmt.Fprintf(&page, "## %s\n\n| message | on the status page | what to do |\n|---|---|---|\n", section)
		for _, k := range All() {
			if k.section == section {
				page.WriteString(rowOf(k))
			}
		}
		page.WriteString("\n")
	}
	if slices.ContainsFunc(All(), func(k *Kind) bool { return !slices.Contains(sections, k.section) }) {
		t.Error("a section is missing")
	}
	const path = "../../../docs/reference/messages.md"
	docs.Check(t, path, "<!-- notices:begin -->\n", "<!-- notices:end -->", page.String(), *update, "go test ./internal/report/notice -update")
}

func rowOf(k *Kind) string {
	message, _, _ := strings.Cut(k.Text, "; ")
	if k.Title != "" {
		message += "`<br>`" + k.Title
	}
	var ends []string
	for end := Restart; end <= QuietDay; end <<= 1 {
		if k.Ends&end != 0 {
			ends = append(ends, endWords[end])
		}
	}
	shown := levelWords[k.Level]
	if len(ends) > 0 {
		shown += ", until " + strings.Join(ends, " or ")
	}
	advice := cmp.Or(k.Help, k.Remedy)
	return fmt.Sprintf("| `%s` | %s | %s |\n", message, shown, strings.ToUpper(advice[:1])+advice[1:])
}
