package restore

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/config/input"
)

// Span names the dead letters from a place up to the offset Last.
type Span struct {
	audit.Place
	Last int64
}

func (s Span) has(at audit.Place) bool {
	return at.Partition == s.Partition && s.Offset <= at.Offset && at.Offset <= s.Last
}

func isIn(spans []Span, at audit.Place) bool {
	return slices.ContainsFunc(spans, func(s Span) bool { return s.has(at) })
}

func (s Span) String() string {
	if s.Last == s.Offset {
		return s.Place.String()
	}
	return fmt.Sprintf("%v-%d", s.Place, s.Last)
}

var (
	spanDash  = regexp.MustCompile(`[ \t]*(-|–|—|\.\.\.?|…)[ \t]*`)
	spanSlash = regexp.MustCompile(`(\d)[ \t]*[/:@][ \t]*(\d)`)
	spanForm  = regexp.MustCompile(`^(\d{1,9})/(\d{1,18})(?:-(?:(\d{1,9})/)?(\d{1,18}))?[.:]?$`)
)

// ParseSpans reads a list of places and ranges, such as 0/1, 0/5-9 or 0/5..0/9.
func ParseSpans(text string) (all []Span, err error) {
	text = spanDash.ReplaceAllString(text, "-")
	text = spanSlash.ReplaceAllString(text, "$1/$2")
	for _, item := range input.List(text) {
		found := spanForm.FindStringSubmatch(item)
		if found == nil {
			return nil, fmt.Errorf("%q is no place of a dead letter: write its partition and offset, as in 0/5, or a range such as 0/5-9", item)
		}
		number := func(digits string) int64 {
			n, _ := strconv.ParseInt(digits, 10, 64) // spanForm limits them
			return n
		}
		s := Span{audit.Place{Partition: int32(number(found[1])), Offset: number(found[2])}, number(cmp.Or(found[4], found[2]))}
		if s.Last < s.Offset || number(cmp.Or(found[3], found[1])) != int64(s.Partition) {
			return nil, fmt.Errorf("the range %s must go upwards, within one partition", item)
		}
		all = append(all, s)
	}
	if all == nil {
		return nil, errors.New("it names no dead letter")
	}
	return all, nil
}

// Resolve returns where some spans are in the request's Letters. Of joined topics, they mean the one that is named. Without a name,
// each means the one that has its offsets.
func (req Request) Resolve(spans []Span, named string) (all []Span, _ error) {
	for _, s := range spans {
		var found []Span
		var topics []string
		for _, r := range req.Letters.Ranges {
			at := req.Letters.Locate(audit.Place{Partition: r.Partition})
			hasOffsets := s.Offset < r.End // or had them: after a purge, a place must not come to mean the other topic
			if at.Partition == s.Partition && (at.Topic == "" || at.Topic == named || named == "" && hasOffsets) {
				found = append(found, Span{audit.Place{Partition: r.Partition, Offset: s.Offset}, s.Last})
				topics = append(topics, "--dead-letter "+at.Topic)
			}
		}
		switch {
		case len(found) == 0:
			return nil, req.noLetterAt(cmp.Or(named, req.Letters.Name), s)
		case len(found) > 1:
			return nil, fmt.Errorf("two topics have the place %v: add %s; nothing was written", s, strings.Join(topics, " or "))
		}
		all = append(all, found[0])
	}
	return all, nil
}

func (req Request) noLetterAt(letters string, s Span) error {
	return fmt.Errorf("%s has no dead letter of %s at %v; nothing was written", letters, req.Topic.Name, s)
}
