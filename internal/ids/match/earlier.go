package match

import (
	"slices"
	"strings"
)

// Earlier holds the topics of the rules before a rule. It finds the rules that hide a later one,
// without trying each of them. The zero value is ready for use.
type Earlier struct {
	lists []Topics
	// A pattern matches only names that contain all its texts between the stars. So it is filed
	// under one of these texts. The values are indexes in lists, in ascending order.
	byText  map[string][]int
	lengths []int // of the texts
}

// Add adds the topics of the next rule.
func (e *Earlier) Add(t Topics) {
	if e.byText == nil {
		e.byText = make(map[string][]int)
	}
	named, _ := t.split()
	for _, pattern := range named {
		text := e.rarestText(pattern)
		e.byText[text] = append(e.byText[text], len(e.lists))
		if !slices.Contains(e.lengths, len(text)) {
			e.lengths = append(e.lengths, len(text))
		}
	}
	e.lists = append(e.lists, t)
}

// rarestText returns the text of a pattern under which the fewest lists are filed. It is empty if the
// pattern has only stars.
func (e *Earlier) rarestText(pattern string) (rarest string) {
	for text := range strings.SplitSeq(pattern, "*") {
		if text != "" && (rarest == "" || len(e.byText[text]) < len(e.byText[rarest])) {
			rarest = text
		}
	}
	return rarest
}

// Hides reports whether the earlier rules certainly cover all topics of t. last is the index of the
// last rule that is needed for that.
func (e *Earlier) Hides(t Topics) (last int, hidden bool) {
	named, excluded := t.split()
	for _, pattern := range named {
		at := e.firstWith(pattern, excluded)
		if at == len(e.lists) {
			return 0, false
		}
		last = max(last, at)
	}
	return last, true
}

// firstWith returns the index of the first list that has all topics of a pattern, apart from those in
// except. It returns len(e.lists) if there is none.
func (e *Earlier) firstWith(pattern string, except []string) int {
	first := len(e.lists)
	for _, length := range e.lengths {
		for from := 0; from+length <= len(pattern); from++ {
			for _, i := range e.byText[pattern[from:from+length]] {
				if i < first && e.lists[i].hasAll(pattern, except) {
					first = i
				}
			}
		}
	}
	return first
}
