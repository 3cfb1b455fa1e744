package keying

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"time"
	"weak"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/deadletter"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A rival is a batch that writes into the slot of another one, since it has some of the same ids. It may get there
// first. The broker then acknowledges the owner's batch, too, without comparing them. So with dead-letter=, the owner
// looks for rivals after its success, and writes the letters of the records that they may have replaced.

// rivals knows the rivals of each claim, if keys are not in a shared store. The zero value is empty.
type rivals struct {
	mu sync.RWMutex
	// of has the keys that rivals write. A key is true if one of them may overtake the owner. Otherwise all
	// follow it on its own connection. An entry lives as long as its claim.
	of map[weak.Pointer[keys.Claim]]map[keys.Key]bool
}

// add notes a batch as a rival for the slot of its verdict.
func (all *rivals) add(kb *keyed.Batch, followsOwner bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	claim := weak.Make(kb.Verdict.Claim)
	if all.of == nil {
		all.of = make(map[weak.Pointer[keys.Claim]]map[keys.Key]bool)
	}
	if all.of[claim] == nil {
		all.of[claim] = make(map[keys.Key]bool)
		runtime.AddCleanup(kb.Verdict.Claim, all.forget, claim)
	}
	for _, i := range kb.Verdict.Write {
		key := kb.Records[i].Key
		all.of[claim][key] = all.of[claim][key] || !followsOwner
	}
}

func (all *rivals) forget(claim weak.Pointer[keys.Claim]) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.of, claim)
}

// keysOf returns the keys that rivals write into a claim's slot.
func (all *rivals) keysOf(c *keys.Claim) map[keys.Key]bool {
	all.mu.RLock()
	defer all.mu.RUnlock()
	if len(all.of) == 0 {
		return nil
	}
	return maps.Clone(all.of[weak.Make(c)])
}

// ownsSlot reports whether a batch has claimed the slot of its verdict itself. In a shared store, it has done that
// before its verdict. What it has claimed there in an earlier turn counts as another batch's.
func (s *Step) ownsSlot(kb *keyed.Batch) bool {
	c := kb.Verdict.Claim
	if s.cfg.Keys.Store == nil {
		return c == kb.Made
	}
	return c.Slot == kb.Mine
}

// rivalled returns a function for each of some batches that have written into their own slots. It reports whether
// the slot may hold a rival's record with a key. resent says that the batches may have been written more than once.
func (s *Step) rivalled(owners []*keyed.Batch, resent bool) []func(keys.Key) bool {
	all := make([]func(keys.Key) bool, len(owners))
	if store := s.cfg.Keys.Store; store != nil {
		slots := make([]keys.Slot, len(owners))
		for n, kb := range owners {
			slots[n] = kb.Verdict.Claim.Slot
		}
		for n, joined := range store.Joined(s.client.Ctx, slots) {
			all[n] = func(keys.Key) bool { return joined }
		}
		return all
	}
	for n, kb := range owners {
		written := s.cfg.rivals.keysOf(kb.Verdict.Claim)
		all[n] = func(key keys.Key) bool {
			overtakes, has := written[key]
			return overtakes || has && resent
		}
	}
	return all
}

// wasFull reports whether the broker's answer shows that a batch's slot was filled before it was claimed. A producer's
// first slot is borrowed without a question, and the rivals of an earlier process are not known.
func wasFull(kb *keyed.Batch, r *wire.ProduceResponse, v *step.View) bool {
	slot := kb.Verdict.Claim.Slot
	if r == nil || !kb.Borrows || slot.First != 0 {
		return false
	}
	for j := range r.Partitions {
		if told := &r.Partitions[j]; v.IndexOf(told, j) == kb.Index {
			return told.ErrorCode == wire.None && told.BaseOffset < slot.From
		}
	}
	return false
}

// KeepReplaced writes the dead letters of the records in p that rivals may have replaced. It must be called
// after the broker has answered p, and before that answer is used. r is the answer; it may be nil for acks=0. v may
// become the view of p. After an error, the client must get no success.
func (s *Step) KeepReplaced(p *step.Request, r *wire.ProduceResponse, v *step.View) error {
	var owners []*keyed.Batch
	for i := range p.Stamps {
		kb := p.Stamps[i].Keyed
		if p.Batches[i].Fate == step.Keyed && deadLetterOf(kb) != "" && s.ownsSlot(kb) && len(kb.Verdict.Claim.Records()) > 0 {
			owners = append(owners, kb)
		}
	}
	if owners == nil {
		return nil
	}
	if err := v.ReadOnce(p.Frame); err != nil {
		return err
	}
	until := time.Now().Add(s.patience(p))
	deliveries := make([]*deadletter.Delivery, len(owners))
	for n, rivalled := range s.rivalled(owners, p.Resent) {
		kb := owners[n]
		wasFull := wasFull(kb, r, v)
		var due []keys.Repeat
		for rank, i := range kb.Verdict.Write { // p has only these
			if (wasFull || rivalled(kb.Records[i].Key)) && !lacksID(kb, i) {
				due = append(due, keys.Repeat{Index: rank, Original: keys.Place{Partition: kb.Producer.Partition, Offset: step.UnknownOffset}})
			}
		}
		if due == nil {
			continue
		}
		s.conn.FlushAnswers()
		ctx, cancel := context.WithDeadline(s.client.Ctx, until)
		deliveries[n] = s.cfg.DeadLetters.Post(ctx, deadLetterOf(kb), lettersOf(kb, v.RecordsOf(kb.Index), due))
		cancel()
	}
	for n, d := range deliveries {
		if d == nil {
			continue
		}
		if err := s.awaitDelivery(owners[n], d, until); err != nil {
			return err
		}
	}
	return nil
}
