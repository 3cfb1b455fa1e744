package suggest

import (
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// role is what a part's name says about it. The roles from roleUnnamed on may be ids, with the
// better ones last. A name is no proof. It only determines which parts are tried, and in which
// order they are shown.
type role uint8

const (
	roleOther   role = iota
	roleTrace        // traceparent
	roleTime         // sent_at
	roleCounter      // seq, version, retry_count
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

// namesMessage reports whether a name says that the part identifies a message.
func (r role) namesMessage() bool { return r >= roleMessage }

// isOfRequest reports whether a field has a name that callers give to the id of a request, or of a command.
func isOfRequest(f *field) bool {
	isKey := f.role == roleDeclared && f.Kind != identity.KindCloudEvents
	return isKey || wordsOf(f.Part).hasAny(words{"request", "req", "command"})
}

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
	otherMessage = words{"parent", "previous", "prev", "last", "original", "reply", "causation", "related", "root"}
	thingWords   = words(strings.Fields(`customer cust cus user usr account acct client member buyer seller merchant owner author person patient employee
		player driver subscriber visitor sender recipient device sensor machine host node server instance pod producer vehicle meter
		session tenant org organization company team group store shop site product item article sku asset entity aggregate resource
		cart card wallet phone email ip serial partition routing shard api schema channel conversation thread after before`))
)

// wordsOf splits a name into lower-case words. It also splits off a final "id".
func wordsOf(name string) (all words) {
	for _, word := range fields.Words(name) {
		first, ok := strings.CutSuffix(word, "id")
		if ok && slices.ContainsFunc([]words{messageWords, requestWords, thingWords, {"event", "order", "payment", "transaction"}}, func(w words) bool { return w.has(first) }) {
			all, word = append(all, first), "id"
		}
		all = append(all, word)
	}
	return all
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
	lower := strings.ToLower(name)
	switch {
	case match.LooksLikeCounter(last) || match.LooksLikeCounter(before+last) && (words{"count", "number", "no", "id"}).has(last):
		return roleCounter
	case (strings.Contains(lower, "idempot") || strings.Contains(lower, "dedup")) && !inArray:
		if all.hasAny(words{"request", "req"}) { // as in request.idempotency_key, beside the event's own id
			return roleRequest
		}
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
