package identity

import "slices"

// Compared is what a record holds in the parts that a rule names with compare=.
type Compared struct {
	// Bytes are equal for two records if these parts are. They are valid until the Reader's next use. They are nil if
	// the registry can't explain the value. It may do so later, and the record must not differ from itself then.
	Bytes []byte
	Found PartSet // the parts that the record has
}

// PartSet has a bit for each part of an identity.
type PartSet uint16

// Without returns the canonical text of each part that is not in a set.
func (id *Identity) Without(found PartSet) (texts []string) {
	for i := range id.parts {
		if found&(1<<i) == 0 {
			texts = append(texts, id.parts[i].text)
		}
	}
	return texts
}

// ReadsOtherFormat reports whether two identities read the value in different formats.
func (id *Identity) ReadsOtherFormat(other *Identity) bool {
	return id.Has(formats...) && slices.ContainsFunc(formats, func(k Kind) bool { return other.Has(k) && !id.Has(k) })
}

// readCompared reads the parts that are compared. It leaves the id in r.out as it is.
//
// A part that is missing, null or empty equals only another such part. If a field can't be read, the whole value is
// compared instead of the fields.
func (r *Reader) readCompared(parts *Identity, rec *Record) (c Compared, err error) {
	begin, hasWholeValue := len(r.out), false
	for i := range parts.parts {
		p := &parts.parts[i]
		if hasWholeValue && slices.Contains(formats, p.kind) {
			continue
		}
		start := r.open()
		why, err := r.part(parts, p, rec)
		if err != nil {
			return Compared{}, err
		}
		switch why {
		case Found:
			c.Found |= 1 << i
		case Missing, Empty, NoValue:
			if p.kind != KindProtobuf { // there, only the last value of a list may be empty
				r.out = r.out[:start]
			}
		case Unreadable, Ambiguous, TooLarge, NotFinite:
			r.out = append(append(r.out[:start], tagWhole), rec.Value...)
			hasWholeValue = true
		default:
			return Compared{}, nil
		}
		r.close(start)
	}
	c.Bytes = r.out[begin:]
	return c, nil
}
