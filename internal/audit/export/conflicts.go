package export

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// maxShown is how many bytes of a record key or a value a conflict shows.
const maxShown = 1000

// Conflicts prints skipped messages beside the stored ones, for a person to read.
type Conflicts struct {
	Out               io.Writer
	Topic             string
	Identity, Compare *identity.Identity // of the topic's rule
	Registry          *identity.Registry
}

// Print prints a skipped message, and the stored one with its id.
func (c *Conflicts) Print(ctx context.Context, skipped, stored *identity.Record, at audit.Place) error {
	id, err := c.describe(ctx, c.Identity, skipped)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "conflict: %s\n", id)
	for _, one := range []struct {
		label  string
		record *identity.Record
	}{{"stored at " + at.String(), stored}, {"skipped", skipped}} {
		compared, err := c.describe(ctx, c.Compare, one.record)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "  %s\t%s\n", one.label, compared)
		fmt.Fprintf(w, "\ttime %s, record key %s\n", shown(timeOf(one.record.Timestamp)), shown(textOf(one.record.Key)))
		fmt.Fprintf(w, "\t%s\n", shown(textOf(one.record.Value)))
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// describe returns the name of each part of an identity, and what a record holds there.
func (c *Conflicts) describe(ctx context.Context, id *identity.Identity, r *identity.Record) (string, error) {
	var texts []string
	for _, name := range id.Parts() {
		w := Writer{o: Options{Topic: c.Topic, Registry: c.Registry}}
		if err := w.addPart(name); err != nil {
			return "", err
		}
		if len(w.parts) == 0 { // it is the content, which is shown anyway
			continue
		}
		text, err := w.textOfParts(ctx, r)
		if err != nil {
			return "", err
		}
		texts = append(texts, printable.Text(name)+" "+shown(text))
	}
	return strings.Join(texts, ", "), nil
}

// shown returns a text of a user for one line of a terminal.
func shown(text *string) string {
	switch {
	case text == nil:
		return "(none)"
	case len(*text) > maxShown:
		return printable.Text(strings.ToValidUTF8((*text)[:maxShown], "")) + "…"
	}
	return printable.Text(*text)
}
