package turn

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/oncegate/oncegate/dedup/compared"
	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/turn/ending"
)

// The dialogues play the caller of jobs, with a real table of ids and a broker that lets one batch fill each slot. Commands:
//
//	rule [keeps-conflicts] [keeps-repeats] [rejects] [other-digests]
//	world [shared-store] [log-went-back] [unreadable]
//	send RECORD... [acks0] [own-login] [finished=(INDEX,...)] [partition=N] [older-owner]
//	arrive JOB [answer=lost|unclear|refused|invalid]   the job's write reaches the broker
//	kill                                               only claims and stored ids are left
//	log
//
// The record a5 has the id a and the amount 5, and a5k is of another kind, which no digest shows. _ has no id, and - is a
// tombstone without one. A / separates the parts of a joined batch. Each job goes on until it ends, or must wait for its write.
func TestDialogues(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := &dialogue{stored: ids.NewWindow(64), slots: make(map[ids.Slot]int), rivals: make(map[ids.Slot]bool)}
		d.table = ids.NewTable(d.stored)
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			d.out.Reset()
			d.run(t, td)
			return d.out.String()
		})
	})
}

type dialogue struct {
	out  strings.Builder
	rule Rule
	jobs []*player

	hasOtherDigests, hasSharedStore, hasGoneBack, isUnreadable bool

	stored *ids.Window
	table  *ids.Table
	rivals map[ids.Slot]bool

	lastSlot int64
	log      [][]string       // its batches
	slots    map[ids.Slot]int // the index of each filled slot's batch
}

func (d *dialogue) run(t *testing.T, td *datadriven.TestData) {
	switch td.Cmd {
	case "rule":
		d.rule = Rule{KeepsConflicts: td.HasArg("keeps-conflicts"), KeepsRepeats: td.HasArg("keeps-repeats"), Rejects: td.HasArg("rejects")}
		d.rule.Compares, d.hasOtherDigests = d.rule.KeepsConflicts, td.HasArg("other-digests")
	case "world":
		d.hasSharedStore, d.hasGoneBack, d.isUnreadable = td.HasArg("shared-store"), td.HasArg("log-went-back"), td.HasArg("unreadable")
	case "send":
		p := d.newPlayer(t, td)
		p.goOn()
	case "arrive":
		var answer string
		td.MaybeScanArgs(t, "answer", &answer)
		number, err := strconv.Atoi(strings.TrimPrefix(td.CmdArgs[0].Key, "#"))
		if err != nil {
			t.Fatal(err)
		}
		d.jobs[number-1].arrive(answer)
	case "kill":
		claims := d.table.Claims()
		d.table = ids.NewTable(d.stored)
		for _, c := range claims {
			d.table.Restore(c.Slot, c.At, c.Records())
		}
	case "log":
		fmt.Fprintln(&d.out, strings.Join(slices.Concat(d.log...), " "))
	default:
		t.Fatalf("no command %s", td.Cmd)
	}
}

func (d *dialogue) recordOf(word string) ids.Record {
	if len(word) == 1 {
		return ids.Record{Fingerprint: uint64(word[0])}
	}
	r := ids.Record{ID: ids.ID{uint64(word[0]), 1}, Fingerprint: uint64(word[0])}
	parts := uint64(1)
	if d.hasOtherDigests {
		parts = 2
	}
	r.LongSum = compared.Digest(parts*0x0101010101010101, uint64(word[1])*0x0101010101010101, d.rule.Rejects)
	return r
}

// player plays one job. It implements Facts.
type player struct {
	*dialogue
	name             string
	words            []string
	isSlotOfOlderJob bool
	job              Job
	reserved         []ids.Slot

	turn    Turn
	verdict ids.Verdict
}

func (d *dialogue) newPlayer(t *testing.T, td *datadriven.TestData) *player {
	p := &player{dialogue: d, name: fmt.Sprint("#", len(d.jobs)+1), isSlotOfOlderJob: td.HasArg("older-owner")}
	d.jobs = append(d.jobs, p)
	j := &p.job
	*j = Job{Rule: d.rule, Parts: []int32{0}, Acks0: td.HasArg("acks0"), HasOwnLogin: td.HasArg("own-login")}
	for _, arg := range td.CmdArgs {
		switch word := arg.Key; {
		case word == "/":
			j.Parts = append(j.Parts, 0)
		case len(word) <= len("a5k"):
			if len(word) == 1 {
				j.WithoutID = append(j.WithoutID, Lacking{Index: len(p.words), IsTombstone: word == "-"})
			}
			p.words, j.Records = append(p.words, word), append(j.Records, d.recordOf(word))
			j.Parts[len(j.Parts)-1]++
		}
	}
	var partition int
	var finished []int
	td.MaybeScanArgs(t, "partition", &partition)
	td.MaybeScanArgs(t, "finished", &finished)
	j.Partition = int32(partition)
	for _, i := range finished {
		j.SetFinished(i)
	}
	p.beginTurn()
	return p
}

func (p *player) say(format string, args ...any) {
	fmt.Fprintln(&p.out, p.name, fmt.Sprintf(format, args...))
}

func (p *player) wordsAt(indexes []int) (words []string) {
	for _, i := range indexes {
		words = append(words, p.words[i])
	}
	return words
}

func (p *player) beginTurn() {
	p.turn = p.job.Begin(p)
	if !p.table.Knows(p.job.Records) || p.job.IsComeback() {
		p.submit()
	}
}

func (p *player) submit() {
	slot := ids.Slot{ProducerID: p.lastSlot + 1, Partition: p.job.Partition}
	p.verdict = p.table.Submit(p.job.Records, slot)
	if c := p.verdict.Claim; c != nil && c.Slot == slot {
		p.lastSlot, p.reserved = slot.ProducerID, append(p.reserved, slot)
	}
	p.turn.SetVerdict(&p.verdict)
}

// goOn carries out steps until the job ends, or waits.
func (p *player) goOn() {
	for {
		switch step := p.turn.Next(); step.Kind {
		case Verify:
			p.say("verifies the topic")
			p.job.SetVerified()
		case Submit:
			p.submit()
		case LeaveRound:
			p.say("leaves its round")
		case Compare:
			p.compare()
		case AddRival:
			p.say("becomes a rival")
			p.rivals[p.verdict.Claim.Slot] = true
		case WriteLetters, WriteRivalLetters:
			for _, r := range step.Letters {
				p.say("writes a letter for %s%s", p.words[r.Index], map[bool]string{true: ", a conflict"}[r.Conflicts])
			}
		case Write:
			p.say("writes %v into slot %d", p.wordsAt(p.verdict.Write), p.verdict.Claim.Slot.ProducerID)
			return
		case AskAboutRivals:
			p.askAboutRivals()
		case Again:
			p.end("takes another turn")
			p.beginTurn()
		default:
			p.finish(step)
			return
		}
	}
}

func (p *player) finish(step Step) {
	switch step.Kind {
	case Acknowledge:
		p.end("is acknowledged")
	case AwaitOlderJob:
		p.end("waits for the slot's owner")
	case AvoidSlot:
		p.end("avoids the slot")
	case Split:
		p.end(fmt.Sprint("is split after part ", step.Parts))
	case ConfirmAndReject:
		p.turn.GiveUp()
		p.end(fmt.Sprint("is refused for ", p.wordsAt(p.verdict.Refusal.Records)))
	case Reject:
		p.turn.GiveUp()
		p.end(fmt.Sprint("is rejected for ", p.wordsAt(step.Records)))
	}
}

var newsTexts = map[ending.News]string{
	ending.SentNothing:       ", and never was a writer",
	ending.WillSendNothing:   ", and releases its ids",
	ending.WasRefused:        ", and is a writer no longer",
	ending.WasRefusedForGood: ", and frees the slot's ids",
}

func (p *player) end(how string) {
	news := p.turn.End()
	if again := p.turn.End(); again != ending.MayBeStored {
		p.say("tells the store twice")
	}
	if p.verdict.Claim == nil || news == ending.MayBeStored {
		p.say("%s", how)
		return
	}
	p.table.Refused(p.verdict.Claim)
	p.say("%s%s", how, newsTexts[news])
}

// compare finds the conflicts in the kind, as the second look at an original does.
func (p *player) compare() {
	for r := range p.verdict.Repeats() {
		if word := p.words[r.Index]; r.Original.Offset >= 0 && len(word) > 1 && !p.isUnreadable && !p.hasOtherDigests {
			p.verdict.SetConflict(r.Index, word != slices.Concat(p.log...)[r.Original.Offset])
		}
	}
}

func (p *player) askAboutRivals() {
	p.say("asks about rivals")
	hasRival := p.rivals[p.verdict.Claim.Slot]
	p.turn.SetRivals(func(ids.ID) bool { return hasRival })
}

// arrive lets the job's write reach the broker, which drops it if the slot is full.
func (p *player) arrive(answer string) {
	const notEnoughReplicas, outOfOrder, invalidRecord = 19, 45, 87
	if code := map[string]int16{"refused": notEnoughReplicas, "invalid": invalidRecord}[answer]; code != 0 {
		p.turn.Wrote(produceerr.Of(produceerr.Response{Code: code}))
		p.end("fails")
		return
	}
	slot, written := p.verdict.Claim.Slot, p.wordsAt(p.verdict.Write)
	n, wasFull := p.slots[slot]
	if !wasFull {
		n, p.log = len(p.log), append(p.log, written)
		p.slots[slot] = n
	}
	held, offset := p.log[n], int64(len(slices.Concat(p.log[:n]...)))
	switch {
	case answer == "lost":
		p.turn.Wrote(produceerr.Meaning{Outcome: produceerr.Unknown})
		p.end("fails")
		return
	case answer == "unclear":
		p.turn.Wrote(produceerr.Meaning{Outcome: produceerr.Unknown})
		p.readSlot(held, offset)
	case len(held) != len(written):
		p.turn.Wrote(produceerr.Of(produceerr.Response{Code: outOfOrder, Slot: produceerr.Mixed}))
		p.readSlot(held, offset)
	case !p.verdict.Sure:
		p.turn.Wrote(produceerr.Of(produceerr.Response{Offset: offset}))
		p.readSlot(held, offset)
	default:
		p.turn.Wrote(produceerr.Of(produceerr.Response{Offset: offset}))
		p.settleAcknowledged(held, offset, wasFull)
	}
	p.goOn()
}

func (p *player) recordsOf(words []string) (all []ids.Record) {
	for _, word := range words {
		all = append(all, p.recordOf(word))
	}
	return all
}

func (p *player) readSlot(held []string, offset int64) {
	p.say("reads the slot, which has %v", held)
	if p.turn.Recognise(p.recordsOf(held)) {
		p.turn.SetFilled()
	}
	p.table.Holds(p.verdict.Claim, p.recordsOf(held), offset)
}

func (p *player) settleAcknowledged(held []string, offset int64, wasFull bool) {
	doubts, needsRivals := p.turn.Doubts(wasFull)
	if needsRivals {
		p.askAboutRivals()
		doubts, _ = p.turn.Doubts(wasFull)
	}
	if doubts != (Doubts{}) {
		var found []Found
		for _, r := range p.verdict.Written(p.job.Records) {
			rank := slices.IndexFunc(held, func(word string) bool { return uint64(word[0]) == r.Fingerprint })
			logged := p.recordOf(held[rank])
			found = append(found, Found{Place: logged.At(0, offset+int64(rank)), IsFound: true})
			if p.isUnreadable {
				found[len(found)-1] = Found{Place: r.At(0, offset+int64(len(found)-1))}
			}
		}
		logged, diff := p.turn.ReadBack(found, offset, doubts.Content && wasFull)
		p.say("doubts %s, reads the slot back, and finds %s", namesIn(doubts), namesIn(diff))
		isOtherKind := (doubts.Kind || doubts.Content) && !p.isUnreadable && !diff.IsReordered && !slices.Equal(held, p.wordsAt(p.verdict.Write))
		if diff.HasConflict || isOtherKind {
			p.table.Holds(p.verdict.Claim, logged, offset)
			return
		}
	}
	p.turn.SetFilled()
	p.table.Acknowledged(&p.verdict, p.job.Records, offset)
}

// namesIn returns the fields of a struct that are true.
func namesIn(flags any) string {
	var names []string
	for field, value := range reflect.ValueOf(flags).Fields() {
		if value.Bool() {
			names = append(names, field.Name)
		}
	}
	return cmp.Or(strings.Join(names, "+"), "no other digest or offset")
}

func (p *player) OwnsSlot() bool         { return p.HasReserved() }
func (p *player) HasReserved() bool      { return slices.Contains(p.reserved, p.verdict.Claim.Slot) }
func (p *player) IsSlotOfOlderJob() bool { return p.isSlotOfOlderJob }
func (p *player) MayHaveLost() bool      { return p.hasGoneBack }

func (p *player) Rivalry() ids.Rivalry {
	if p.hasSharedStore {
		return ids.Rivalry{}
	}
	return p.verdict.Claim.Rivalry()
}

func (p *player) Stored() (all []bool) {
	for _, r := range p.job.Records {
		_, isStored := p.table.Place(r.ID)
		all = append(all, isStored)
	}
	return all
}

// After a slot could not be read, a shared store's verdict may name a later record first.
func TestNoRecordOvertakesOneWithoutAnID(t *testing.T) {
	d := new(dialogue)
	p := &player{dialogue: d, job: Job{Records: []ids.Record{d.recordOf("-"), d.recordOf("a5")}, Parts: []int32{2}}}
	p.job.SetVerified()
	p.turn, p.verdict = p.job.Begin(p), ids.Verdict{Claim: new(ids.Claim), Write: []int{1}}
	p.turn.SetVerdict(&p.verdict)
	if got := []Kind{p.turn.Next().Kind, p.turn.Next().Kind, p.turn.Next().Kind}; !slices.Equal(got, []Kind{LeaveRound, Compare, AvoidSlot}) {
		t.Errorf("the steps are %v", got)
	}
}

func TestEachWriteNeedsANewAnswerAboutRivals(t *testing.T) {
	turn := new(Job).Begin(nil)
	turn.SetRivals(func(ids.ID) bool { return false })
	turn.Wrote(produceerr.Meaning{Outcome: produceerr.Stored})
	if turn.KnowsRivals() {
		t.Error("the answer from before the write still counts")
	}
}
