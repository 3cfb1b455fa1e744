package notice

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var link = regexp.MustCompile(`\(?(docs/[\w/-]+\.md)(?:#([\w-]+))?\)?`)

func TestARemedyIsTheNextStep(t *testing.T) {
	const maxWords = 25
	command := regexp.MustCompile(`'oncegate [^']*'`)
	more := regexp.MustCompile(`\. |, (since|because|so that) `)
	for _, k := range All() {
		step := command.ReplaceAllString(link.ReplaceAllString(k.Remedy, ""), "COMMAND")
		if len(strings.Fields(step)) > maxWords || more.MatchString(step) {
			t.Errorf("want one sentence of up to %d words, and the reasons in Help: %s", maxWords, k.Remedy)
		}
	}
}

func TestARemedyLeadsToItsHelp(t *testing.T) {
	for _, k := range All() {
		if k.Remedy == "" || k.Help == "" {
			continue
		}
		to := link.FindStringSubmatch(k.Remedy)
		if to == nil {
			t.Errorf("no link in %q", k.Remedy)
			continue
		}
		page, err := os.ReadFile("../../../" + to[1])
		heading := regexp.MustCompile(`(?im)^#+ ` + strings.ReplaceAll(to[2], "-", `\W+`) + `$`)
		if err != nil || to[2] != "" && !heading.Match(page) {
			t.Errorf("%s leads nowhere: %v", to[0], err)
		}
	}
}

func TestAdviceToWidenAnIDSaysWhenNotTo(t *testing.T) {
	widens := regexp.MustCompile(`DELIVERY_HEADERS|part of the id\b|to the (rule's )?id(entity)?\b`)
	for _, k := range All() {
		for _, text := range []string{k.Remedy, k.Help} {
			if widens.MatchString(text) && !strings.Contains(text, "a true repeat keeps") {
				t.Errorf("this can bring each duplicate back: %s", text)
			}
		}
	}
}
