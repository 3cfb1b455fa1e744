package match

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// FromRegexp reports whether the list has characters of a regular expression, which no topic name
// can have. meant is a list that matches about the same topics. It is empty if there is no short
// one.
func (t Topics) FromRegexp() (meant Topics, is bool) {
	text := string(t)
	if len(text) > 2 && text[0] == '/' && text[len(text)-1] == '/' {
		text = text[1 : len(text)-1]
	} else if !strings.ContainsAny(text, `\^$()|+?[]{}`) {
		return "", false
	}
	// A shell writes (a|b) as {a,b}.
	text = regexp.MustCompile(`\{[^{}]*[^{}0-9,][^{}]*\}`).ReplaceAllStringFunc(text, strings.NewReplacer("{", "(", ",", "|", "}", ")").Replace)
	var all []string
	for one := range strings.SplitSeq(text, ",") {
		pattern, excludes := strings.CutPrefix(one, "!")
		for _, p := range translate(pattern) {
			if excludes {
				p = "!" + p
			}
			all = append(all, p)
		}
	}
	meant = Topics(strings.Join(all, ","))
	if meant.Check() != nil {
		return "", true
	}
	return meant, true
}

// translate returns patterns that match about the same names as a regular expression. It returns
// one empty pattern if it can't.
func translate(expression string) []string {
	if strings.HasPrefix(expression, "*") {
		expression = "." + expression
	}
	parsed, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return []string{""}
	}
	all := patterns(parsed)
	for i := range all {
		for strings.Contains(all[i], "**") {
			all[i] = strings.ReplaceAll(all[i], "**", "*")
		}
	}
	return slices.Compact(all)
}

// maxPatterns limits the choices that are spelt out. More of them become a *.
const maxPatterns = 8

func patterns(r *syntax.Regexp) (all []string) {
	switch r.Op {
	case syntax.OpLiteral:
		return []string{string(r.Rune)}
	case syntax.OpAnyCharNotNL: // mostly a dot that lacks its backslash
		return []string{"."}
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		return []string{""}
	case syntax.OpCapture:
		return patterns(r.Sub[0])
	case syntax.OpStar, syntax.OpQuest:
		if r.Sub[0].Op == syntax.OpLiteral { // as in a shell: orders-*
			return []string{string(r.Sub[0].Rune) + "*"}
		}
	case syntax.OpCharClass:
		for ends := range slices.Chunk(r.Rune, 2) {
			for c := ends[0]; c <= ends[1] && len(all) <= maxPatterns; c++ {
				all = append(all, string(c))
			}
		}
	case syntax.OpAlternate:
		for _, sub := range r.Sub {
			all = append(all, patterns(sub)...)
		}
	case syntax.OpConcat:
		all = []string{""}
		for _, sub := range r.Sub {
			all = joined(all, patterns(sub))
		}
	}
	if len(all) == 0 || len(all) > maxPatterns {
		return []string{"*"}
	}
	return all
}

// joined returns each start with each end.
func joined(starts, ends []string) (all []string) {
	if len(starts)*len(ends) > maxPatterns {
		ends = []string{"*"}
	}
	for _, start := range starts {
		for _, end := range ends {
			all = append(all, start+end)
		}
	}
	return all
}

// Doubt is a pattern that Check accepts, but that is probably a mistake.
type Doubt struct {
	Pattern Topics // without its !
	Why     string // also says what to write
}

// maxNameLength is Kafka's limit for the length of a topic name.
const maxNameLength = 249

// Doubts returns the patterns that match no possible topic, or only ones with very odd names.
func (t Topics) Doubts() (all []Doubt) {
	named, excluded := t.split()
	for _, p := range slices.Concat(named, excluded) {
		switch {
		case p == "." || p == ".." || len(strings.ReplaceAll(p, "*", "")) > maxNameLength:
			all = append(all, Doubt{Topics(p), fmt.Sprintf("Kafka allows no topic with the name %q; write names such as orders,payments-*", p)})
		case strings.HasPrefix(p, ".*") || strings.Contains(p, "-.*") || strings.Contains(p, "_.*") || strings.Contains(p, "..*"):
			all = append(all, Doubt{Topics(p), fmt.Sprintf("%s is not read as a regular expression, so its dot stands for a dot; write %s", p, Topics(p).WithoutDots())})
		}
	}
	return all
}

// WithoutDots returns the list that is meant if each .* comes from a regular expression.
func (t Topics) WithoutDots() Topics { return Topics(strings.ReplaceAll(string(t), ".*", "*")) }

// AdviceIfUnmatched says what to do about a list that matches none of the existing topics.
func (t Topics) AdviceIfUnmatched(existing []string) string {
	if meant := t.WithoutDots(); meant != t && slices.ContainsFunc(existing, meant.Has) {
		return fmt.Sprintf("topics are not regular expressions, and a dot stands for a dot: write %s", meant)
	}
	const advice = "unless the topics are still to be created, correct the rule, or give Oncegate's user rights on them"
	named, _ := t.split()
	for _, name := range named {
		nearest, fewest := "", min(2, len(name)/3)+1
		for _, topic := range existing {
			if edits := input.Edits(strings.ToLower(name), strings.ToLower(topic)); edits < fewest {
				nearest, fewest = topic, edits
			}
		}
		if nearest != "" {
			return fmt.Sprintf("Kafka has the topic %s; %s", nearest, advice)
		}
	}
	return advice
}
