package suggest

import (
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/identity"
)

// field is a column, and what it seems to be.
type field struct {
	*column
	role     role
	shape    shape
	distinct int // values; 0 if the field is too rare to count them
}

// fieldsOf returns a field for each column, in their order.
func fieldsOf(s *Sample) []field {
	all := make([]field, len(s.columns))
	for i, c := range s.columns {
		all[i] = field{column: c, role: roleOf(c.part, c.kind), shape: c.shape()}
	}
	var cells []cell
	for i := range all {
		f := &all[i]
		switch seconds, isSecond := strings.CutSuffix(f.part, ".2"); {
		case f.kind == identity.KindCloudEvents:
			f.shape = shapeRandom // the standard says that it is unique
		case f.part == "json:id" && s.byPart["json:specversion"] != nil && s.byPart["cloudevents"] != nil:
			f.role = roleHalf
		case (f.role == roleUnnamed || f.role == roleOther || f.role == roleID) && f.things*10 >= f.rows*9:
			f.role = roleThing
		case f.kind == identity.KindProtobuf && isSecond && f.shape == shapeInteger && f.most < 1e9:
			if c := s.byPart[seconds+".1"]; c != nil && c.shape() == shapeTime {
				f.role = roleTime // the nanoseconds of a google.protobuf.Timestamp
			}
		}
		if f.role < roleRequest && f.role != roleThing && f.role != roleCounter && f.shape == shapeTime {
			f.role = roleTime
		}
		if f.rows*rarest < len(s.rows) {
			continue
		}
		cells = cells[:0]
		for j := range s.rows {
			if c, ok := s.rows[j].get(f.column); ok {
				cells = append(cells, c)
			}
		}
		slices.Sort(cells)
		f.distinct = len(slices.Compact(cells))
	}
	if key := s.byPart["record-key"]; key != nil && (s.isDebezium() || slices.ContainsFunc(all, func(f field) bool {
		return f.role == roleThing && f.keys*10 >= key.rows*9
	})) {
		all[key.number].role = roleThing
	}
	return all
}

// isDebezium reports whether the records are Debezium's change events. Their key is a row's.
func (s *Sample) isDebezium() bool {
	return slices.ContainsFunc(s.columns, func(c *column) bool { return strings.HasSuffix(c.part, "source.connector") })
}

// A field is not looked at unless one in so many records has it.
const rarest = 20

// looksLikeID reports whether the field's name or its values are those of an id, of whatever.
func (f *field) looksLikeID() bool {
	switch {
	case f.role == roleUnnamed && f.kind == identity.KindRecordKey, f.role > roleUnnamed, f.role == roleThing, f.role == roleHalf:
		return true
	case f.role == roleUnnamed:
		return f.shape == shapeRandom || f.shape == shapeCode
	}
	return f.role == roleOther && f.shape == shapeRandom
}

// hasShapeOfID reports whether an id can have such values.
func (f *field) hasShapeOfID() bool {
	return f.shape == shapeRandom || f.shape == shapeCode || f.shape == shapeInteger || f.shape == shapeWord && f.role > roleUnnamed
}

// rank says how much the field's name speaks for it.
func (f *field) rank() role { return max(f.role, roleUnnamed) }

// isContainer reports whether other fields have all that this one has.
func (f *field) isContainer() bool { return f.shapes[shapeMessage] == f.rows }

// excuse says why two copies of one message may differ in a field.
type excuse uint8

const (
	noExcuse excuse = iota // they are two messages
	byTrace                // it says nothing about the message
	byTime                 // by its name, it is the time of sending
	perhaps                // it may be new for each attempt
)

// excuse says whether records that have the same id, but differ in f, can be one message.
func (f *field) excuse(id *field) excuse {
	isHeader, isNew := f.isHeader(), f.distinct == f.rows
	switch {
	case f.role == roleTrace, f.isContainer():
		return byTrace
	case f.role == roleTime && namesSending(f.part):
		return byTime
	case f.role == roleAttempt, f.role == roleTime: // another time may be what the message is about
		return perhaps
	case f.role == roleCounter, f.kind == identity.KindProtobuf && f.shape == shapeInteger && f.counts():
		if f.distinct*2 >= f.rows || f.role == roleCounter && id.role.isSure() {
			return perhaps
		}
	case f.role == roleThing, f.role == roleHalf, f.role == roleKind:
	case f.looksLikeID():
		if isNew && (f.role == roleRequest || isHeader && f.role < roleEvent || id.role >= roleID && f.rank() < id.role) {
			return perhaps
		}
	case isHeader && id.role.isSure():
		return perhaps
	}
	return noExcuse
}

func (f *field) isHeader() bool { return f.kind == identity.KindHeader }
