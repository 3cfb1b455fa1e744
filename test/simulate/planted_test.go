package simulate

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// bug is a planted bug. The proxy itself is unchanged: the simulation changes its requests and
// answers so that it seems to have the bug.
type bug int

const (
	noBug           bug = iota
	storedOnForward     // a batch is acknowledged as soon as it is forwarded
	doubtIsStored       // a retry is acknowledged, even if the first try was not stored
	errorIsStored       // a batch is acknowledged although the broker returned an error
	retryIsNew          // the second time that a batch is sent to a broker, it has no producer id
	offsetIsWrong       // a retry is acknowledged with a wrong offset
	answersSwapped      // two answers come in the wrong order
	equalIsRetry        // an equal message with the same client id is treated as a retry

	// On a topic with ids (idbugs_test.go):
	seenIsStored    // an id counts as stored as soon as it has arrived
	retryHasNewSlot // a pending id is written again outside its slot
	slotNotRead     // a broker's success counts, although the slot may hold other records
	slotMisread     // the records in a slot are not recognised
	idsNotRestored  // a new process begins without the ids
	idsForgotten    // ids are forgotten within the window
	pendingIsStored // an id that is pending in the store counts as stored
	claimExpires    // a pending id is free again after a moment
	groupIsSplit    // a group counts as claimed although only a part of it was free
	storeNotShared  // the Oncegates don't see each other's ids
	outageIgnored   // records are written while the store is down

	// Under the rule for payments:
	letterErrorIgnored // a dead letter counts as written although the broker has refused it
	rivalsIgnored      // the owner of a slot does not learn of its rivals
	conflictSkipped    // conflict=reject has no effect

	// While the store is filled from the topic:
	notFilled        // it is not
	bookmarkAhead    // a bookmark reaches the replica before its ids
	readsUncommitted // an id is learnt from a record above the high watermark
	rosterLost       // the rules don't learn of each other
	bugs
)

// planted says how each bug is found.
var planted = [bugs]struct {
	name   string
	kind   string // of its plans
	breaks string // the invariant
	seed   uint64 // where the search begins: this seed has found it before
}{
	noBug:           {name: "none"},
	storedOnForward: {"acknowledged too early", "none", "lost", 1},
	doubtIsStored:   {"doubt is stored", "none", "lost", 1},
	errorIsStored:   {"error is stored", "none", "lost", 1},
	retryIsNew:      {"retry is new", "none", "twice", 1},
	offsetIsWrong:   {"offset is wrong", "none", "offset", 1},
	answersSwapped:  {"answers swapped", "none", "answers", 5},
	equalIsRetry:    {"equal is a retry", "none", "lost", 1},
	seenIsStored:    {"a seen key is stored", "memory", "lost", 2},
	retryHasNewSlot: {"a retry has a new slot", "memory", "twice", 2},
	slotNotRead:     {"the slot is not read", "shared", "lost", 41},
	slotMisread:     {"the slot is misread", "shared", "twice", 3},
	idsNotRestored:  {"keys are not restored", "memory", "twice", 7},
	idsForgotten:    {"keys are forgotten early", "memory", "twice", 2},
	pendingIsStored: {"a pending key is stored", "shared", "lost", 2},
	claimExpires:    {"a claim expires", "shared", "twice", 3},
	groupIsSplit:    {"a group is split", "shared", "twice", 4},
	storeNotShared:  {"the store is not shared", "shared", "twice", 4},
	outageIgnored:   {"an outage is ignored", "shared", "twice", 3},

	letterErrorIgnored: {"a letter's error is ignored", "memory-payments", "missing", 22},
	rivalsIgnored:      {"rivals are ignored", "shared-payments", "missing", 201},
	conflictSkipped:    {"a conflict is skipped", "shared-payments", "conflict", 3},

	notFilled:        {"the store is not filled", "filled", "twice", 1},
	bookmarkAhead:    {"a bookmark is ahead of its ids", "filled", "twice", 10},
	readsUncommitted: {"an uncommitted record is read", "filled", "lost", 55},
	rosterLost:       {"the rules don't know of each other", "tried", "spoiled", 5},
}

func (g bug) String() string { return planted[g].name }

// broke reports whether the run broke an invariant.
func (w *world) broke(invariant string) bool {
	return slices.ContainsFunc(w.found, func(s string) bool { return strings.HasPrefix(s, invariant) })
}

// invariants returns the invariants that the run broke.
func (w *world) invariants() (all []string) {
	for _, text := range w.found {
		if name, _, _ := strings.Cut(text, ":"); !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// Each planted bug is found within 200 seeds, and it breaks the expected invariant. Usually the first
// seed finds it. With -short, the plan is not reduced.
func TestPlantedBugsAreFound(t *testing.T) {
	for g := noBug + 1; g < bugs; g++ {
		t.Run(g.String(), func(t *testing.T) {
			how := planted[g]
			var last *world // the last run that has found the bug
			// A plan that also fails without the bug doesn't count.
			finds := func(p plan) bool {
				w := simulate(t, p, options{bug: g})
				if !w.broke(how.breaks) || len(simulate(t, p, options{}).found) > 0 {
					return false
				}
				last = w
				return true
			}
			for i := range uint64(200) {
				p := kinds[how.kind](how.seed + i)
				if !finds(p) {
					continue
				}
				if isShort() {
					t.Logf("seed %d found it", p.seed)
					return
				}
				small := shrink(p, finds)
				// A plan with filling may take another course each time; see the package's comment.
				isFilled := small.ids.place == inStore && small.ids.rebuild
				if !isFilled && !simulate(t, small, options{bug: g}).broke(how.breaks) {
					t.Errorf("seed %d: the smallest plan that failed does not fail again:\n%v", p.seed, small)
					return
				}
				found := last.found[slices.IndexFunc(last.found, func(s string) bool { return strings.HasPrefix(s, how.breaks) })]
				t.Logf("seed %d, with %d clients and %d faults, found %q; the smallest plan that finds it:\n%v", p.seed, len(p.clients), len(p.faults), found, small)
				return
			}
			t.Error("200 seeds did not find the bug")
		})
	}
}

// forward may change a Produce request that the proxy sends to a broker.
func (g bug) forward(w *world, c *conn, h *wire.RequestHeader, frame []byte) []byte {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(h.Version)
	if g != storedOnForward && g != retryIsNew && g != retryHasNewSlot || req.ReadFrom(frame[h.Len:]) != nil || req.Acks == 0 {
		return frame
	}
	if g == storedOnForward {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		for _, t := range req.Topics {
			topic := kmsg.NewProduceResponseTopic()
			topic.Topic, topic.TopicID = t.Topic, t.TopicID
			for _, part := range t.Partitions {
				one := kmsg.NewProduceResponseTopicPartition()
				one.Partition, one.BaseOffset = part.Partition, int64(len(w.log.partitions[part.Partition].log))
				topic.Partitions = append(topic.Partitions, one)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		w.net.send(c, wire.AppendResponse(nil, h.CorrelationID, resp), 0, nil)
		return frame
	}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			part := &req.Topics[i].Partitions[j]
			seen := describeBatch(part.Records)
			if slices.Contains(w.seen, seen) {
				part.Records = slices.Clone(part.Records)
				wire.StampBatch(part.Records, -1, -1, -1)
			}
			w.seen = append(w.seen, seen)
		}
	}
	return wire.AppendRequest(nil, h.CorrelationID, string(h.ClientID), req)
}

// answer returns a broker's answer, with or without changes. nil means that none is sent.
func (g bug) answer(w *world, correlation int32, resp *kmsg.ProduceResponse) []byte {
	if g == storedOnForward {
		return nil
	}
	if g == errorIsStored {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				if one := &resp.Topics[i].Partitions[j]; one.ErrorCode != 0 {
					one.ErrorCode, one.BaseOffset = 0, int64(len(w.log.partitions[one.Partition].log))
				}
			}
		}
	}
	return wire.AppendResponse(nil, correlation, resp)
}

// request may answer a client's request. With nil, the request goes to the proxy.
func (g bug) request(w *world, l *link, a *request) []byte {
	if len(a.batches) != 1 || len(l.unanswered) != 1 {
		return nil
	}
	offset, stored := int64(-1), false
	switch b := a.batches[0]; g {
	case doubtIsStored:
		stored = b.tries > 1
	case seenIsStored:
		stored = w.sentBefore(b)
	case equalIsRetry:
		for _, c := range w.clients {
			for _, part := range c.parts {
				for _, other := range part.batches {
					if c.plan.clientID() == l.c.plan.clientID() && part.index == b.part.index && other.state == acked && slices.Equal(other.values, b.values) {
						offset, stored = other.offset, true
					}
				}
			}
		}
	}
	if !stored {
		return nil
	}
	resp := a.req.ResponseKind().(*kmsg.ProduceResponse)
	topic := kmsg.NewProduceResponseTopic()
	topic.Topic, topic.TopicID = topicName, topicID
	one := kmsg.NewProduceResponseTopicPartition()
	one.Partition, one.BaseOffset = a.batches[0].part.index, offset
	topic.Partitions = append(topic.Partitions, one)
	resp.Topics = append(resp.Topics, topic)
	return wire.AppendResponse(nil, a.correlation, resp)
}

// tell may change an answer of the proxy to a client. With nil, the answer is held back.
func (g bug) tell(w *world, l *link, a *request, frame []byte) []byte {
	switch g {
	case offsetIsWrong:
		decoded, err := wire.DecodeResponse(a.req.Key(), a.req.GetVersion(), frame)
		if err != nil || a.batches[0].tries < 2 {
			return frame
		}
		resp := decoded.(*kmsg.ProduceResponse)
		resp.Topics[0].Partitions[0].BaseOffset++
		return wire.AppendResponse(nil, a.correlation, resp)
	case answersSwapped:
		if w.held == nil && len(l.unanswered) > 1 && l.unanswered[0] == a {
			w.held = slices.Clone(frame)
			return nil
		}
		if w.held != nil && binary.BigEndian.Uint32(w.held) != binary.BigEndian.Uint32(frame) {
			// The one that was held back follows.
			held := w.held
			w.held = nil
			w.net.deliver(l.conn, fromProxy, 0, func() { l.frame(l.conn, frame) })
			return held
		}
	}
	return frame
}
