package auditing

import (
	"bufio"
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"io"

	"github.com/oncegate/oncegate/internal/printable"
)

// printSafeJSON also escapes the characters of users that JSON allows, but a terminal would obey. It writes as it goes, since the
// text of a report can be larger than the memory that is left.
func printSafeJSON(stdout io.Writer, report any) error {
	out := bufio.NewWriter(stdout)
	if err := jsonv2.MarshalWrite(safeLines{out}, report, json.DefaultOptionsV1(), jsontext.WithIndent("  ")); err != nil {
		return err
	}
	out.WriteByte('\n')
	return out.Flush()
}

// safeLines is like printable.Lines for writes that end after any token of JSON.
type safeLines struct{ out io.Writer }

func (s safeLines) Write(text []byte) (int, error) {
	for line := range bytes.Lines(text) {
		if _, err := s.out.Write(printable.Line(line)); err != nil {
			return 0, err
		}
	}
	return len(text), nil
}
