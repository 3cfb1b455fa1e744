package restore

import (
	"strings"
	"testing"
)

// Each message is three characters: its record key, its id or -, and its time. A fourth one is its id under the
// rule; without it, all have the same.
func messagesOf(text string) (all []message) {
	for word := range strings.FieldsSeq(text) {
		m := message{recordKey: word[:1], timestamp: int64(word[2]), at: place{offset: -1}}
		m.ruleIDs = [][2]uint64{{uint64((word + "r")[3])}}
		if word[1] != '-' {
			m.id[0] = uint64(word[1])
		}
		all = append(all, m)
	}
	return all
}

func TestChoices(t *testing.T) {
	for name, c := range map[string]struct {
		compacted, byContent bool
		topic, letters       string
		want                 string // + is put back, = is known, < is outdated, ~ is overtaken
	}{
		"repeats stay out":                                       {false, false, "ka1", "ka2 kb3 kb4 kc5", "=+=+"},
		"without an id":                                          {false, false, "k-1", "k-1 k-1", "++"},
		"behind newer ones":                                      {false, false, "ka1 kc3", "kb2", "+"},
		"compacted: an update":                                   {true, false, "ka1", "kb1 kc2 kc3", "++="},
		"compacted: a newer value stays":                         {true, false, "ka1 kc3 ld1", "kb2 le2", "<+"},
		"compacted: a late repeat":                               {true, false, "ka1 kb2", "ka3", "="},
		"compacted: a late repeat behind lost updates":           {true, false, "ka1", "kb2 kc3 ka4 kb5", "++~~"},
		"compacted: a late repeat of an outdated letter":         {true, false, "ka1 kc3", "kb2 kb4", "<<"},
		"compacted: back to an old content behind a lost update": {true, true, "ka1", "kb2 ka3", "++"},
		"compacted: back to an old content":                      {true, true, "ka1 kb2", "ka3", "+"},
		"compacted: another message in the same millisecond":     {true, false, "ka1 kc1s", "kb1", "<"},
		"compacted: a repeat whose original is gone":             {true, false, "kb2b", "ka3a", "<"},
		"compacted: a deleted record key":                        {true, false, "", "kb2", "<"},
		"compacted: a second run":                                {true, true, "ka1 kb2 ka3", "ka3", "="},
	} {
		chooser, got := newChooser(c.compacted, c.byContent), ""
		for _, m := range messagesOf(c.letters) {
			chooser.expect(m)
		}
		for _, m := range messagesOf(c.topic) {
			chooser.stored(m)
		}
		for _, m := range messagesOf(c.letters) {
			got += map[Verdict]string{Missing: "+", Again: "=", Outdated: "<", overtaken: "~"}[chooser.choose(m)]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// An earlier run has put c back, and compaction has then removed a. The late repeat of a must not replace c.
func TestSecondRunAfterCompaction(t *testing.T) {
	c, letters, stored := newChooser(true, false), messagesOf("kc3 ka4"), messagesOf("kc3")[0]
	for i := range letters {
		letters[i].at = place{offset: 0}
		c.expect(letters[i])
	}
	stored.at = place{offset: 1}
	c.stored(stored)
	if first, second := c.choose(letters[0]), c.choose(letters[1]); first != Again || second != Outdated {
		t.Errorf("got %d and %d", first, second)
	}
}

// The first letter of b is not selected. Its late repeat must not replace c.
func TestARepeatOfAnUnselectedLetterReplacesNoValue(t *testing.T) {
	c, letters := newChooser(true, false), messagesOf("kb2 kb4")
	c.leave(letters[0])
	c.expect(letters[1])
	for _, m := range messagesOf("ka1 kc3") {
		c.stored(m)
	}
	if got := c.choose(letters[1]); got != Outdated {
		t.Errorf("got %d", got)
	}
}
