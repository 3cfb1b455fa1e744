package input

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
)

// ErrNotText is the error for a file with bytes that no text has.
var ErrNotText = errors.New("it is not plain text: save it as UTF-8")

const bom = "\ufeff"

// ReadText reads a text file. See Text.
func ReadText(path string) ([]byte, error) {
	raw, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Text(raw)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, nil
}

var (
	windowsLineEnd = regexp.MustCompile(`\r+\n`)
	leadingBOM     = regexp.MustCompile(`(?m)^` + bom + `+`)
)

// Text returns the content of a text file as UTF-8, with LF at the ends of lines. It accepts
// UTF-16, CRLF, and CR if there is no LF. It removes byte order marks from the start of each line,
// where they end up when files are joined. Other bytes stay, even if they are not UTF-8.
func Text(raw []byte) ([]byte, error) {
	text := decode(raw)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrNotText
	}
	if bytes.IndexByte(text, '\n') < 0 {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	text = windowsLineEnd.ReplaceAll(text, []byte("\n"))
	return leadingBOM.ReplaceAll(text, nil), nil
}

// ReadSecret reads a file that holds one password or token. It undoes the file's encoding, and
// removes the line ends at its end. All else may be part of the secret, and stays.
func ReadSecret(path string) (string, error) {
	raw, err := readFile(path, true)
	return string(bytes.TrimRight(decode(raw), "\r\n")), err
}

// decode turns UTF-16 into UTF-8, and removes the first byte order mark.
func decode(raw []byte) []byte {
	if order := utf16Order(raw); order != nil {
		codes := make([]uint16, len(raw)/2)
		for i := range codes {
			codes[i] = order.Uint16(raw[2*i:])
		}
		raw = []byte(string(utf16.Decode(codes)))
	}
	return bytes.TrimPrefix(raw, []byte(bom))
}

// utf16Order returns nil unless raw is UTF-16. Without a byte order mark, it recognises UTF-16 by
// the zero byte in each Latin character.
func utf16Order(raw []byte) binary.ByteOrder {
	if len(raw)%2 != 0 {
		return nil
	}
	var zeros [2]int
	for i, b := range raw {
		if b == 0 {
			zeros[i%2]++
		}
	}
	threshold := len(raw) / 2 * 3 / 4
	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}), zeros[0] > threshold:
		return binary.BigEndian
	case zeros[1] > threshold:
		return binary.LittleEndian
	}
	return nil
}

// Excerpt returns another program's text for a message: as one line of printable characters, cut
// after limit bytes.
func Excerpt(text string, limit int) string {
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) {
			return ' '
		}
		return c
	}, text)
}
