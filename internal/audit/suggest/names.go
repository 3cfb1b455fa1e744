package suggest

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/match"
)

// role is what a part's name says about it. Those from roleUnnamed on may be ids, the better ones last.
type role uint8

const (
	roleOther   role = iota
	roleTrace        // traceparent
	roleTime         // sent_at
	roleAttempt      // retry_count
	roleCounter      // seq, version
	roleKind         // type, source
	roleDigest       // checksum
	roleThing        // customer_id: it has many messages
	roleHalf         // ce_id

	roleUnnamed  // the record key, or a field of Protobuf
	roleRequest  // request_id: one request may make several messages, and a retry may get a new one
	roleNamed    // order_id
	roleID       // id
	roleMessage  // message_id
	roleEvent    // event_id
	roleDeclared // idempotency-key, cloudevents
)

// isSure reports whether a name says that the part identifies a message.
func (r role) isSure() bool { return r >= roleMessage }

type words []string

func (all words) has(word string) bool { return slices.Contains(all, word) }

func (all words) hasAny(others words) bool { return slices.ContainsFunc(others, all.has) }

var (
	idWords      = words{"id", "uuid", "guid", "ulid", "uid", "identifier", "key", "ref", "reference", "number", "no", "nr", "num"}
	messageWords = words{"message", "msg", "meta", "metadata", "header", "headers", "envelope", "outbox", "command"}
	requestWords = words{"request", "req", "correlation", "send", "delivery", "publish", "batch", "run"}
	counterWords = words{"seq", "seqno", "sequence", "counter", "offset", "index", "idx", "n", "i", "line", "version", "revision", "rev", "lsn", "position", "pos"}
	kindWords    = words{"type", "kind", "status", "state", "action", "op", "operation", "event", "step", "stage", "phase", "source", "tenant", "region", "origin"}
	digestWords  = words{"hash", "checksum", "digest", "md5", "sha", "sha1", "sha256", "crc", "etag", "signature", "fingerprint", "token", "secret", "password", "authorization"}
	traceWords   = words{"trace", "traceparent", "tracestate", "traceid", "span", "spanid", "parentspanid", "b3", "baggage", "datadog", "newrelic", "elasticapmtraceparent", "sw8"}
	otherMessage = words{"parent", "previous", "prev", "last", "original", "reply", "causation", "related", "root"}
	thingWords   = words(strings.Fields(`customer cust cus user usr account acct client member buyer seller merchant owner author person patient employee
		player driver subscriber visitor sender recipient device sensor machine host node server instance pod producer vehicle meter
		session tenant org organization company team group store shop site product item article sku asset entity aggregate resource
		cart card wallet phone email ip serial partition routing shard api schema channel conversation thread after before`))
)

// wordsOf cuts a name into words in lower case: at signs, before capitals, and before a last "id".
func wordsOf(name string) (all words) {
	var b strings.Builder
	last := ' '
	for _, c := range name {
		switch {
		case !unicode.IsLetter(c) && !unicode.IsDigit(c):
			c = ' '
		case unicode.IsUpper(c) && unicode.IsLower(last):
			b.WriteByte(' ')
		}
		b.WriteRune(unicode.ToLower(c))
		last = c
	}
	for word := range strings.FieldsSeq(b.String()) {
		first, ok := strings.CutSuffix(word, "id")
		if ok && slices.ContainsFunc([]words{messageWords, requestWords, thingWords, {"event", "order", "payment", "transaction"}}, func(w words) bool { return w.has(first) }) {
			all, word = append(all, first), "id"
		}
		all = append(all, word)
	}
	return all
}

// isTrace reports whether a name is that of a trace. In a value, the same words can mean other things.
func isTrace(name words, kind identity.Kind) bool {
	if kind == identity.KindHeader {
		return name.hasAny(traceWords)
	}
	whole := strings.Join(name, "")
	return slices.ContainsFunc(words{"traceparent", "tracestate", "traceid", "spanid", "tracecontext"}, func(end string) bool { return strings.HasSuffix(whole, end) })
}

// namesThing reports whether a value begins with the word for a thing, as in user-17.
func namesThing(value []byte) bool {
	end := bytes.IndexFunc(value, func(c rune) bool { return !unicode.IsLetter(c) })
	return end >= 3 && end <= 12 && thingWords.has(strings.ToLower(string(value[:end])))
}

// roleOf returns the role of a part.
func roleOf(part string, kind identity.Kind) role {
	_, name, _ := strings.Cut(part, ":")
	all := wordsOf(name)
	switch {
	case kind == identity.KindCloudEvents:
		return roleDeclared
	case kind == identity.KindRecordKey, kind == identity.KindProtobuf:
		return roleUnnamed
	case part == "header:ce_id":
		return roleHalf
	case len(all) == 0:
		return roleOther
	}
	last, before := all[len(all)-1], ""
	if len(all) > 1 {
		before = all[len(all)-2]
	}
	inArray := kind != identity.KindHeader && (strings.Contains(name+".", ".0.") || strings.Contains(name+".", ".1."))
	switch lower := strings.ToLower(name); {
	case isTrace(all, kind):
		return roleTrace
	case (words{"ts", "timestamp", "at", "nanos", "datetime"}).has(last), before == "ts", before == "timestamp", last == "ns" && before == "time":
		return roleTime
	case match.LooksLikeCounter(last) || match.LooksLikeCounter(before+last) && (words{"count", "number", "no", "id"}).has(last):
		return roleAttempt
	case (strings.Contains(lower, "idempot") || strings.Contains(lower, "dedup")) && !inArray:
		return roleDeclared
	case digestWords.has(last):
		return roleDigest
	case counterWords.has(last), idWords.has(last) && counterWords.has(before):
		return roleCounter
	case kindWords.has(last), idWords.has(last) && (words{"type", "status", "source"}).has(before):
		return roleKind
	case thingWords.has(last), last == "uid" && before == "":
		return roleThing
	case !idWords.has(last):
		return roleOther
	case thingWords.has(before), inArray, all.hasAny(otherMessage), all.has("after"), all.has("before"), all.has("source") && before == "tx":
		return roleThing
	}
	return roleOfID(last, before, kind)
}

// roleOfID returns the role of a name that ends with a word for an id.
func roleOfID(last, before string, kind identity.Kind) role {
	switch {
	case requestWords.has(before):
		return roleRequest
	case !idWords[:6].has(last): // a key or a number can be many things
		return roleNamed
	case before == "event", before == "evt":
		return roleEvent
	case messageWords.has(before), kind == identity.KindHeader && (before == "" || before == "x"):
		return roleMessage
	case before == "":
		return roleID
	}
	return roleNamed
}

// namesSending reports whether the name of a time says that it is the time of sending.
func namesSending(part string) bool {
	_, name, _ := strings.Cut(part, ":")
	all := wordsOf(name[strings.LastIndex(name, ".")+1:])
	sending := words{"sent", "send", "published", "publish", "produced", "emitted", "dispatched"}
	return slices.ContainsFunc(all, sending.has) || len(all) > 0 && (all[0] == "ts" || all[0] == "timestamp")
}
