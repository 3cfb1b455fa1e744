package idtext

import (
	"regexp"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config/input"
)

// This file explains why a typed id was not found. A similar id is only named, and never selected: to a rule, and perhaps
// to its sender, it is another id.

const maxSimilar = 5

// Similar returns some ids that Match has seen, and that a person may have meant by a typed one.
func (s *Set) Similar(typed string) []Spelling {
	isSame := func(one Spelling) bool { return one.ID == typed }
	return slices.DeleteFunc(slices.Clone(s.similar[fold(typed)]), isSame)
}

// Last returns the id that Match has just read. The record must have had one.
func (s *Set) Last() Spelling { return spellingOf(s.reader.readable, asExact) }

func (s *Set) noteSimilar() {
	folded := fold(join(s.reader.readable, asRead))
	known, isWanted := s.similar[folded]
	if isWanted && len(known) < maxSimilar && !slices.Contains(known, s.Last()) {
		s.similar[folded] = append(known, s.Last())
	}
}

// fold removes what people, databases and spreadsheets change in an id.
func fold(id string) string {
	if !strings.Contains(id, "+") {
		return foldValue(id)
	}
	values := strings.Split(id, "+")
	for i := range values {
		values[i] = foldValue(values[i])
	}
	return strings.Join(values, "+")
}

func foldValue(value string) string {
	value = strings.ToLower(strings.Trim(input.Trim(value), `"'“”‘’{}`))
	if isUUID := len(value) == 36 && strings.Count(value, "-") == 4; isUUID {
		value = strings.ReplaceAll(value, "-", "")
	}
	if isNumber := strings.Trim(value, "-.0123456789") == ""; !isNumber {
		return value
	}
	if strings.Count(value, ".") == 1 {
		value = strings.TrimSuffix(strings.TrimRight(value, "0"), ".")
	}
	return strings.TrimLeft(value, "0")
}

// Lines returns the ids in a column that was pasted as one id. It returns none for a single line.
func Lines(typed string) (ids []string) {
	for _, line := range strings.FieldsFunc(typed, func(c rune) bool { return c == '\r' || c == '\n' }) {
		if id := input.Trim(line); id != "" && id != typed {
			ids = append(ids, id)
		}
	}
	return ids
}

var rounded = regexp.MustCompile(`^\d([.,]\d+)?[Ee]\+\d+$`)

// Doubts returns a line for each reason why a typed id may not have been found.
func Doubts(typed string, similar []Spelling) (lines string) {
	for _, one := range similar {
		lines += "  similar id: " + one.String() + "\n"
	}
	switch {
	case len(similar) > 0:
		return lines + "Ids must be equal byte for byte. If you meant a similar one, give that spelling to --id of 'oncegate find'.\n"
	case rounded.MatchString(typed):
		return "A spreadsheet seems to have rounded this number. Take all its digits from the source.\n"
	case strings.ContainsAny(typed, ",; \t\r\n"):
		return "If these are several ids, give each its own --id.\n"
	}
	return ""
}
