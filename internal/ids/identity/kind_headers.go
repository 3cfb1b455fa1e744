package identity

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Two events may have one id and one value, and differ only in a header that says what has happened, or to whom. Such a kind
// header is known by its name alone. Its value would mislead: a tenant looks like a random id, and some random ids don't. Other
// headers must not count, since true repeats differ in traces, signatures and the addresses of their senders.
//
// Only the letters of a name count, in lower case. docs/reference/rules.md has the same lists.
var (
	kindEnds = strings.Fields(`type typeid typename messagetypes kind event eventname eventkey msgname messagename
		topic topicarn subject routingkey action operation operationname command commandname class classname
		schemaid valueglobalid valuecontentid dataschema hookresource resourcestate webhooksource
		eventcode messageintent tablename tableidentifier
		tenant tenantid tenantname account accountid merchant merchantid customerid organizationid orgid workspaceid
		shopid shopdomain storeid cesource`)
	kindNames = strings.Fields("op name table task method status deleted")
	// otherEnds have one of kindEnds, but say how a message travels, who has sent it, or how it has failed.
	otherEnds = strings.Fields(`contenttype replytopic replytotopic responsetopic replysubject transaction decoratoroperation
		exceptiontype consumertype devicetype authtype certsubject serviceaccount`)
)

// NamesKind reports whether a header's name says what kind of message it is, or whose.
func NamesKind(name []byte) bool {
	var room [64]byte
	letters := room[:0]
	for _, c := range name[max(0, len(name)-len(room)):] {
		if lower := c | 0x20; 'a' <= lower && lower <= 'z' {
			letters = append(letters, lower)
		}
	}
	if len(letters) == 0 {
		return false
	}
	return slices.Contains(kindNames, string(letters)) || hasEnd(letters, kindEnds) && !hasEnd(letters, otherEnds)
}

func hasEnd(letters []byte, ends []string) bool {
	last := letters[len(letters)-1]
	for _, end := range ends {
		// The last letter rules out most ends without a call.
		if end[len(end)-1] == last && len(end) <= len(letters) && string(letters[len(letters)-len(end):]) == end {
			return true
		}
	}
	return false
}

// HasKindHeader reports whether a header of a record names its kind.
func HasKindHeader(rec *Record) bool {
	return slices.ContainsFunc(rec.Headers, func(h Header) bool { return NamesKind(h.Name) })
}

// CountsHeader reports whether a header is a kind header that is compared.
func (c Comparer) CountsHeader(name []byte) bool {
	return c.hasKind && NamesKind(name) && !c.ignored.ignoresHeader(name)
}

// kindOf returns Meaning.Kind. The order of different names does not count, and nor does their case: a bridge may keep headers in
// a map, and HTTP/2 writes them in lower case. An interceptor may add its header again to a record that is sent again.
func (r *Reader) kindOf(c Comparer, rec *Record) uint32 {
	var room [8]Header
	kinds := room[:0]
	for _, h := range rec.Headers {
		if c.CountsHeader(h.Name) {
			kinds = append(kinds, h)
		}
	}
	if len(kinds) == 0 {
		return 0
	}
	slices.SortStableFunc(kinds, func(a, b Header) int { return compareFolded(a.Name, b.Name) })
	kinds = slices.CompactFunc(kinds, func(a, b Header) bool { return bytes.EqualFold(a.Name, b.Name) && bytes.Equal(a.Value, b.Value) })
	r.out = r.out[:0]
	for _, h := range kinds {
		start := r.open()
		r.out = appendFolded(r.out, h.Name)
		r.close(start)
		r.out = appendSized(r.out, tagText, h.Value)
	}
	return max(1, uint32(xxhash.Sum64(r.out)))
}
