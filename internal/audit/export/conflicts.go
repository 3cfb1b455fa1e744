package export

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// Conflicts prints skipped messages beside the stored ones, for a person to read.
type Conflicts struct {
	Out        io.Writer
	Topic      string
	Identity   *identity.Identity  // of the topic's rule
	Comparison identity.Comparison // likewise
	Registry   *identity.Registry
}

// Print prints a skipped message, and the stored one with its id. That may be nil.
func (c *Conflicts) Print(ctx context.Context, skipped, stored *identity.Record, skippedAt audit.Address, storedAt audit.Place) error {
	id, err := c.describe(ctx, c.Identity, skipped, showID)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "conflict: %s\n", id)
	if stored == nil {
		fmt.Fprintln(w, "  The topic has no original to compare it with. It was marked as a conflict when it was skipped.")
	} else if err := c.printOne(ctx, w, "stored at "+storedAt.String(), stored); err != nil {
		return err
	}
	if err := c.printOne(ctx, w, "dead letter "+skippedAt.String(), skipped); err != nil {
		return err
	}
	return w.Flush()
}

func (c *Conflicts) printOne(ctx context.Context, w io.Writer, label string, r *identity.Record) error {
	compared, err := c.describeCompared(ctx, r)
	if err != nil {
		return err
	}
	value, err := c.valueOf(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "  %s", label)
	if compared != "" {
		fmt.Fprintf(w, "\t%s\n", compared)
	}
	fmt.Fprintf(w, "\ttime %s, record key %s\n", idtext.Shown(idtext.Time(r.Timestamp)), idtext.DescribeBytes(r.Key))
	fmt.Fprintf(w, "\t%s\n", idtext.Shown(idtext.Bytes(value)))
	return nil
}

// Summary returns a message's id and compared parts, on one line.
func (c *Conflicts) Summary(ctx context.Context, r *identity.Record) (string, error) {
	id, err := c.describe(ctx, c.Identity, r, showID)
	if err != nil {
		return "", err
	}
	compared, err := c.describeCompared(ctx, r)
	if id == "" || compared == "" {
		return id + compared, err
	}
	return id + ", " + compared, err
}

// describeCompared returns what a record holds in the parts of compare=, or in its kind headers.
func (c *Conflicts) describeCompared(ctx context.Context, r *identity.Record) (string, error) {
	if c.Comparison.HasKind() {
		return strings.Join(idtext.DescribeKind(r), ", "), nil
	}
	parts, err := c.Comparison.Parts()
	if err != nil {
		return "", err
	}
	return c.describe(ctx, parts, r, (*idtext.Reader).Describe)
}

// valueOf returns a record's value. It is decoded if the rule names a binary format.
func (c *Conflicts) valueOf(ctx context.Context, r *identity.Record) ([]byte, error) {
	parts, err := c.Comparison.Parts()
	if err != nil {
		return nil, err
	}
	for _, format := range []identity.Kind{identity.KindAvro, identity.KindProtobuf} {
		if len(r.Value) > 0 && (c.Identity.Has(format) || parts.Has(format)) {
			reader := identity.Reader{Registry: c.Registry, Topic: c.Topic}
			text, err := reader.ShowValue(ctx, format, r)
			return []byte(text), err
		}
	}
	return r.Value, nil
}

// showFunc returns what a record holds in one part.
type showFunc func(*idtext.Reader, context.Context, *identity.Record) (string, error)

// showID shows a part as --id takes it.
func showID(reader *idtext.Reader, ctx context.Context, r *identity.Record) (string, error) {
	text, err := reader.Readable(ctx, r)
	return idtext.Shown(text), err
}

// describe returns the name of each part of an identity, and what a record holds there.
func (c *Conflicts) describe(ctx context.Context, id *identity.Identity, r *identity.Record, show showFunc) (string, error) {
	var texts []string
	for _, name := range id.Parts() {
		reader, err := idtext.NewReader([]string{name}, c.Topic, c.Registry)
		if err != nil {
			return "", err
		}
		if len(reader.Names()) == 0 { // it is the content, which is shown anyway
			continue
		}
		text, err := show(reader, ctx, r)
		if err != nil {
			return "", err
		}
		texts = append(texts, printable.Text(name)+" "+text)
	}
	return strings.Join(texts, ", "), nil
}
