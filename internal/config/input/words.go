package input

import (
	"fmt"
	"strings"
)

// Switch reads on or off, in any case. It also takes true, yes, 1 and enabled, and their opposites.
func Switch(text string) (bool, error) {
	switch strings.ToLower(bare(text)) {
	case "on", "true", "t", "yes", "y", "1", "enable", "enabled":
		return true, nil
	case "off", "false", "f", "no", "n", "0", "disable", "disabled":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither on nor off", text)
}

// Word returns the one of words that text names. Case, dashes, underscores and spaces don't count.
func Word(text string, words ...string) (string, error) {
	given := fold(bare(text))
	for _, word := range words {
		if fold(word) == given {
			return word, nil
		}
	}
	return "", fmt.Errorf("%q is not %s", text, Or(words))
}

func fold(word string) string {
	return strings.Map(func(c rune) rune {
		if c == '-' || c == '_' || isBlank(c) {
			return -1
		}
		return c
	}, strings.ToLower(word))
}

// Or joins words as in "a, b or c".
func Or(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// Nearest returns the one of words that text misspells, or "" if none is near.
func Nearest(text string, words ...string) (best string) {
	bestDistance := len(text)/4 + 1
	for _, word := range words {
		if n := Edits(fold(text), fold(word)); n < bestDistance {
			best, bestDistance = word, n
		}
	}
	return best
}

// Edits returns how many bytes must be added, removed, replaced or swapped with the next one to
// turn a into b.
func Edits(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before, last, row = last, row, before
		row[0] = i + 1
		for j := range len(b) {
			replace := last[j]
			if a[i] != b[j] {
				replace++
			}
			row[j+1] = min(replace, row[j]+1, last[j+1]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
