package suggest

import (
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// field is a column, and what it seems to be.
type field struct {
	*fields.Column
	role     role
	shape    fields.Shape
	distinct int // values; 0 if the field is too rare to count them
}

// fieldsOf returns a field for each column, in their order.
func fieldsOf(s *Sample) []field {
	all := make([]field, len(s.Columns))
	var cells []fields.Cell
	for i, c := range s.Columns {
		f := &all[i]
		*f = field{Column: c, role: roleOf(c.Part, c.Kind), shape: c.Shape()}
		switch {
		case c.Kind == identity.KindCloudEvents:
			f.shape = fields.Random // the standard says that it is unique
		case c.Part == "json:id" && s.Column("json:specversion") != nil && s.Column("cloudevents") != nil:
			f.role = roleHalf
		case c.IsTrace():
			f.role = roleTrace
		case s.IsTime(c):
			f.role = roleTime
		}
		if s.IsRare(c) || s.NameOf(c.Part) != c.Part {
			continue
		}
		cells = cells[:0]
		for j := range s.Rows {
			if cell, ok := s.Rows[j].Get(c); ok {
				cells = append(cells, cell)
			}
		}
		slices.Sort(cells)
		f.distinct = len(slices.Compact(cells))
	}
	keyIsThing := slices.ContainsFunc(all, func(f field) bool { return f.role == roleThing && f.isRecordKey() })
	if key := s.Column("record-key"); key != nil && (keyIsThing || s.isDebezium()) {
		all[key.Number].role = roleThing
	}
	return all
}

// isDebezium reports whether the records are Debezium's change events. Their record key is a row's primary key.
func (s *Sample) isDebezium() bool {
	return slices.ContainsFunc(s.Columns, func(c *fields.Column) bool {
		return strings.HasSuffix(c.Part, "source.connector") || c.Part == "json:iodebeziumconnector"
	})
}

// isRecordKey reports whether nearly all of the field's values are their record's key.
func (f *field) isRecordKey() bool { return f.Keys*10 >= f.Rows*9 }

// looksLikeID reports whether the field's name or its values look like some kind of id.
func (f *field) looksLikeID() bool {
	switch {
	case f.role == roleUnnamed && f.Kind == identity.KindRecordKey, f.role > roleUnnamed, f.role == roleThing, f.role == roleHalf:
		return true
	case f.role == roleUnnamed:
		return f.shape == fields.Random || f.shape == fields.Code
	}
	return f.role == roleOther && f.shape == fields.Random
}

// hasShapeOfID reports whether an id can have such values.
func (f *field) hasShapeOfID() bool {
	return f.shape == fields.Random || f.shape == fields.Code || f.shape == fields.Integer || f.shape == fields.Word && f.role > roleUnnamed
}

// rank returns how strongly the field's name suggests an id.
func (f *field) rank() role { return max(f.role, roleUnnamed) }
