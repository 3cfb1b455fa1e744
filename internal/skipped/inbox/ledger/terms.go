package ledger

import "slices"

// Terms say which letters are the same conflict. Under the zero value, only exact copies are.
type Terms struct {
	Identity string
	Compare  []string // the parts
	Ignore   []string // parts of these that don't count
	HasKind  bool     // the headers that name a message's kind count, too
}

// includes reports whether letters that are equal under t are equal under other, too.
func (t Terms) includes(other Terms) bool {
	return t.Identity == other.Identity && hasAll(t.Compare, other.Compare) && hasAll(other.Ignore, t.Ignore) && (t.HasKind || !other.HasKind)
}

func hasAll(parts, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(part string) bool { return !slices.Contains(parts, part) })
}

// inherits reports whether "the topic has an equal message" still holds under t, if it was found under other terms. A shell with an
// outdated rule does not see the part in which a conflict differs.
func (t Terms) inherits(found Terms) bool { return found.includes(t) }

// maxTerms limits the keys of a letter. The decisions of further rules cover only exact copies.
const maxTerms = 8

// indexOf returns which key keeps a decision to the letters that it was made for. If that needs further terms, it adds them.
func (l *Ledger) indexOf(made Terms) int {
	if l.terms[0].includes(made) {
		return 0
	}
	isSame := func(t Terms) bool { return t.includes(made) && made.includes(t) }
	if !slices.ContainsFunc(l.terms, isSame) && len(l.terms) >= maxTerms {
		made = Terms{}
	}
	if !slices.ContainsFunc(l.terms, isSame) {
		l.terms = append(l.terms, made)
	}
	return slices.IndexFunc(l.terms, isSame)
}
