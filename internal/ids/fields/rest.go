package fields

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Not all of a record is a candidate: long texts, deep fields and the later items of an array are
// not. Two records that differ there are different messages. So each row has a digest of that rest.
// The digest is the sum over all pieces of the record, minus the pieces that are candidates.

// listing says for each part whether it is a candidate (leaf), or contains candidates (parent).
type listing map[string]int

const (
	leaf = iota + 1
	parent
)

func list(parts []identity.Candidate) listing {
	l := make(listing, len(parts))
	for _, p := range parts { // those near the top come first
		l[p.Part] = leaf
		for up := p.Part; p.Kind == identity.KindProtobuf && strings.Contains(up, "."); {
			up = up[:strings.LastIndexByte(up, '.')]
			l[up] = parent
		}
	}
	return l
}

func (t *Table) restOfHeaders(e *identity.Record, listed listing) (sum uint64) {
	for i, h := range e.Headers {
		name := string(h.Name)
		// Of several headers with one name, only the last is a candidate.
		isCandidate := listed["header:"+name] != 0 && !slices.ContainsFunc(e.Headers[i+1:], func(later identity.Header) bool { return string(later.Name) == name })
		if !isCandidate && !t.Deliveries.Has(name) && !namesTrace(Words(name), identity.KindHeader) {
			sum += digest(h.Name, h.Value)
		}
	}
	return sum
}

func restOfContent(e *identity.Record, parts []identity.Candidate, listed listing) (sum uint64) {
	if listed["record-key"] == 0 {
		sum = digest(e.Key)
	}
	format := identity.KindContent
	if len(parts) > 0 {
		format = parts[len(parts)-1].Kind
	}
	value := identity.Payload(format, e)
	switch format {
	case identity.KindJSON:
		return sum + restOfJSON(value, parts)
	case identity.KindAvro:
		return sum + restOfAvro(value, parts)
	case identity.KindProtobuf:
		return sum + digest(e.Value[:len(e.Value)-len(value)]) + restOfProtobuf(value, "protobuf:", listed)
	}
	return sum + digest(nil, e.Value)
}

// restOfJSON uses strings and numbers as the pieces.
func restOfJSON(value []byte, parts []identity.Candidate) uint64 {
	sum := sumOfJSON(value, 0)
	for i := range parts {
		if _, text := scalarOf(&parts[i]); parts[i].Kind == identity.KindJSON && text != nil {
			sum -= sumOfText(text, 0)
		}
	}
	return sum
}

// sumOfJSON returns the sum over the pieces of a value. inside is the number of strings that the
// value is nested in.
func sumOfJSON(value []byte, inside int) (sum uint64) {
	for i := 0; i < len(value); i++ {
		start := i
		c := value[i]
		switch {
		case c == '"':
			for i++; i < len(value) && value[i] != '"'; i++ {
				if value[i] == '\\' {
					i++
				}
			}
			sum += sumOfText(unquote(value[start:min(i+1, len(value))]), inside)
		case c > ' ' && !isPunctuation(c):
			for i+1 < len(value) && value[i+1] > ' ' && !isPunctuation(value[i+1]) {
				i++
			}
			sum += xxhash.Sum64(value[start : i+1])
		}
	}
	return sum
}

// sumOfText returns the digest of a string. If the string holds an object, it sums that object's
// pieces.
func sumOfText(text []byte, inside int) uint64 {
	if inside < identity.MaxStrings && bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return sumOfJSON(text, inside+1)
	}
	return xxhash.Sum64(text)
}

func isPunctuation(c byte) bool { return strings.IndexByte("{}[],:", c) >= 0 }

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return bytes.Trim(quoted, `"`)
	}
	var text string
	if json.Unmarshal(quoted, &text) != nil {
		return quoted
	}
	return []byte(text)
}

// restOfAvro uses single bytes as the pieces, because only the schema knows where a field ends.
func restOfAvro(value []byte, parts []identity.Candidate) uint64 {
	sum := sumOfBytes(value)
	var buf [binary.MaxVarintLen64]byte
	for i := range parts {
		typ, text := scalarOf(&parts[i])
		switch {
		case parts[i].Kind != identity.KindAvro:
		case typ == typeText:
			sum -= sumOfBytes(binary.AppendVarint(buf[:0], int64(len(text)))) + sumOfBytes(text)
		case typ == typeInteger:
			n, _ := strconv.ParseInt(string(text), 10, 64)
			sum -= sumOfBytes(binary.AppendVarint(buf[:0], n))
		}
	}
	return sum
}

var byteDigests = func() (all [256]uint64) {
	for i := range all {
		all[i] = xxhash.Sum64([]byte{byte(i)})
	}
	return all
}()

func sumOfBytes(b []byte) (sum uint64) {
	for _, c := range b {
		sum += byteDigests[c]
	}
	return sum
}

// restOfProtobuf uses fields as the pieces.
func restOfProtobuf(message []byte, path string, listed listing) (sum uint64) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return sum + xxhash.Sum64(message)
		}
		field, part := message[:size], path+strconv.Itoa(int(number))
		message = message[size:]
		switch {
		case listed[part] == parent && kind == protowire.BytesType:
			inner, _ := protowire.ConsumeBytes(field[protowire.SizeTag(number):])
			sum += restOfProtobuf(inner, part+".", listed)
		case listed[part] != leaf:
			sum += digest([]byte(part), field)
		}
	}
	return sum
}
