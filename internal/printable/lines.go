package printable

import (
	"bytes"
	"fmt"
	"io"
	"unicode/utf8"
)

// Lines returns a writer for log entries and JSON. Each Write must be one line. The writer
// escapes the characters with which a client's name could control a terminal or forge a line. JSON
// keeps its meaning.
func Lines(w io.Writer) io.Writer { return lines{w} }

type lines struct{ to io.Writer }

func (p lines) Write(line []byte) (int, error) {
	if _, err := p.to.Write(Line(line)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// Line replaces unsafe characters as JSON does. Tabs and a final newline stay.
func Line(line []byte) []byte {
	unsafe := func(c rune) bool { return c != '\t' && IsUnsafe(c) }
	text := bytes.TrimSuffix(line, []byte("\n"))
	if utf8.Valid(text) && !bytes.ContainsFunc(text, unsafe) {
		return line
	}
	var safe []byte
	for _, c := range string(text) {
		if unsafe(c) {
			safe = fmt.Appendf(safe, `\u%04x`, c)
		} else {
			safe = utf8.AppendRune(safe, c)
		}
	}
	return append(safe, line[len(text):]...)
}
