package core

import (
	"flag"
	"testing"

	"github.com/oncegate/oncegate/test/kit/model"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var full = flag.Bool("full", false, "check larger worlds, which takes minutes")

func (s small) check() model.Result {
	return model.Check[*world]{
		Start: s.start, Clone: (*world).clone, Actions: (*world).actions, Key: (*world).key, Fault: (*world).fault, Done: (*world).isDone,
		Most: 5_000_000,
	}.Run()
}

// larger returns a world with one more part.
//
// In forgets, an invalid batch, a lost state and a late request can meet. With five parts, that can change the order. Order is
// promised only for one failure at a time, so there the larger world judges only losses.
func (s small) larger() small {
	s.onlyLosses = s == forgets
	s.parts++
	return s
}

var (
	faulty      = small{parts: 4, faults: 3}
	restarting  = small{parts: 4, faults: 2, restarts: 1}
	forgetful   = small{parts: 4, faults: 1, losses: 2}
	refusing    = small{parts: 4, faults: 2, invalid: 2}
	blaming     = small{parts: 4, faults: 2, invalid: 3, blames: true}
	killed      = small{parts: 4, faults: 1, kills: 1, restarts: 1}
	writeOnly   = small{parts: 4, faults: 1, restarts: 1, unreadable: true}
	forgets     = small{parts: 4, faults: 1, losses: 1, invalid: 2}
	ruled       = small{parts: 4, faults: 3, restarts: 1, ruled: 0b11111}
	mixed       = small{parts: 4, faults: 2, invalid: 2, blames: true, ruled: 0b11011}
	halving     = small{parts: 4, faults: 1, invalid: 3, ruled: 0b11111}
	told        = small{parts: 4, faults: 2, kills: 1, losses: 1, ownLogin: true}
	mixedAcks   = small{parts: 4, faults: 2, acks: "1a1aa"}
	raised      = small{parts: 4, faults: 3, acks: "rrar"}
	lowering    = small{parts: 4, faults: 3, acks: "00a0a"}
	final       = small{parts: 4, finals: 2, losses: 1}
	finalLate   = small{parts: 4, finals: 1, faults: 1}
	otherCodec  = small{parts: 4, faults: 1, invalid: 2, invalidCode: codeFormat}
	unstampable = small{parts: 4, faults: 1, noStamps: true}
	redpanda    = small{parts: 4, faults: 2, restarts: 1, redpanda: true}
	unfenced    = small{parts: 4, faults: 2, redpanda: true, ownLogin: true}
	backfill    = small{parts: 4, faults: 2, restarts: 1, kills: 1, backfill: true}
	ruledOld    = small{parts: 4, faults: 2, restarts: 1, ruled: 0b11111, backfill: true}
	marks       = small{parts: 4, faults: 3, restarts: 1, marked: 0b11111}
	marksKilled = small{parts: 4, faults: 2, kills: 1, marked: 0b11111}
	marksLate   = small{parts: 4, faults: 2, kills: 1, marked: 0b11111, veryLate: true}
	cleaned     = small{parts: 4, faults: 1, kills: 1, cleanings: 1, marked: 0b11111}
	switching   = small{parts: 4, faults: 2, restarts: 1, marked: 0b00110}
	marksRuled  = small{parts: 4, faults: 2, marked: 0b11001, ruled: 0b00110}
	marksRefuse = small{parts: 4, faults: 2, invalid: 2, marked: 0b11111}
	marksRaised = small{parts: 4, faults: 3, acks: "rrarr", marked: 0b11111}
	marksAcks0  = small{parts: 4, faults: 3, acks: "00a0a", marked: 0b11111}
	wide        = small{parts: 7, restarts: 1}
)

// Each success has its record at its offset. No part is stored twice, unless the broker forgets the producer or the
// log can't be read. The last copies are in the client's order. No part is acknowledged with less than its acks, or gets a
// final error that is meant for another batch. And each part gets an answer.
func TestModelCheck_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	worlds := map[string]small{
		"faults": faulty, "restarts": restarting, "lost states": forgetful, "an invalid part": refusing, "a blamed part": blaming,
		"a kill": killed, "a full window": wide, "no READ": writeOnly, "an invalid part and a lost state": forgets,
		"a rule": ruled, "parts with and without ids": mixed, "an invalid part under a rule": halving,
		"a client's own login": told,
		"acks=1 and acks=all":  mixedAcks, "acks=0 and acks=all": lowering, "final errors": final, "a final error and a fault": finalLate,
		"followers that fail":           raised,
		"a codec that the broker lacks": otherCodec, "a broker that takes no stamps": unstampable,
		"a backfill": backfill, "a backfill under a rule": ruledOld,
		"marks": marks, "marks and a kill": marksKilled, "marks that arrive very late": marksLate, "marks and the cleaner": cleaned,
		"marks for a while": switching, "marks and a rule": marksRuled, "marks and an invalid part": marksRefuse, "marks and acks=0": marksAcks0,
		"marks and raised acks": marksRaised,
		"Redpanda":              redpanda, "Redpanda and a client's own login": unfenced,
	}
	for name, s := range worlds {
		if *full {
			s = s.larger()
		}
		r := s.check()
		if t.Logf("%s: %v", name, r); !r.All {
			t.Fail()
		}
	}
}

func TestModelCheckFindsPlantedBugs_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	with := func(s small, b bug) small { s.bug = b; return s }
	bugs := map[string]small{
		"a first batch does not go alone":                  with(faulty, firstNotAlone),
		"batches are renumbered after a refusal":           with(faulty, renumbered),
		"a success is taken as proof for earlier batches":  with(forgetful, laterSuccessIsProof),
		"a recovered producer id goes on counting":         with(killed, recoveredGoesOn),
		"OUT_OF_ORDER_SEQUENCE_NUMBER is taken for stored": with(forgetful, gapIsProof),
		"the error for a second copy counts for the first": with(restarting, doubtIgnored),
		"with three faults, a later success is proof":      with(forgets.larger(), laterSuccessIsProof),
		"with three faults, a gap is proof":                with(forgets.larger(), gapIsProof),
		"a stored batch stays before an older one":         with(forgetful, storedStays),
		"a slot in doubt gets other records":               with(ruled, slotUsedAgain),
		"a refusal counts for all parts of a slot":         with(halving, refusalForAll),
		"an old batch goes again without a search":         with(backfill, resentBlindly),
		"one search proves that a mark is missing":         with(marks, oneSearchIsProof),
		"two marks are in flight":                          with(marks, marksInFlight),
		"a mark stays before one that was cleaned away":    with(cleaned, laterMarkCounts),
		"acks=all is joined to acks=1":                     with(mixedAcks, acksJoined),
		"a writer stays at acks=1":                         with(lowering, acksStayLow),
		"a final error fails all parts":                    with(final, finalForAll),
		"a batch is halved that may be stored":             with(finalLate, halvedInDoubt),
		"the epoch is raised above a batch in doubt":       with(unfenced, epochRaised),
		"an error without an offset is taken for proof":    with(redpanda, offsetIsProof),
	}
	for name, s := range bugs {
		if r := s.check(); r.Fault == "" {
			t.Errorf("%s: not found in %v", name, r)
		} else {
			t.Logf("%s: found %v", name, r)
		}
	}
}
