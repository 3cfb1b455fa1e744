package restore

import (
	"context"

	"github.com/oncegate/oncegate/internal/audit"
)

// comparison is one run of the chooser. It tells it which letters matter, and then what the topic has.
type comparison struct {
	Request
	Listener
	named []Span // by a person; nil unless Plan has some

	chooser *chooser
	letters *letterReader
	topic   *topicReader
	study   *study // may be nil
}

func (s *Survey) newComparison(listener Listener) *comparison {
	req := s.req
	var losses *Losses
	if req.By != nil {
		losses = NewLosses(req.Topic, req.By.Registry)
	}
	digests := &digester{Request: req}
	return &comparison{
		Request:  req,
		Listener: listener,
		chooser:  req.newChooser(),
		letters:  &letterReader{Request: req, letterTopic: s.letters, digests: digests, losses: losses},
		topic:    &topicReader{Request: req, letters: s.letters, digests: digests, losses: losses, onStored: listener.OnStored},
	}
}

func (req Request) newChooser() *chooser {
	c := newChooser(req.keepsLastValues(), req.By != nil && req.By.OnlyKeyOrContent() && !req.OnlyConflicts)
	c.onlyConflicts = req.OnlyConflicts
	c.originals = newOriginals(req.Topic.Compacted(), req.Window.Milliseconds())
	if req.Topic.Compacted() {
		c.tombstonesSince = req.Now.UnixMilli() - req.Topic.TombstonesLast
	}
	return c
}

// maxExpected is how many letters the chooser takes directly, since one reading of the topic then serves all. Further unflagged
// ones go through a Sieve first.
const maxExpected = 20_000

// expected is the result of expectLetters.
type expected struct {
	letters stretches // those that matter
	count   int
	withID  int
}

// expectLetters makes the chooser expect the letters that matter, unless they are plainly true repeats. It prepares readTopic.
func (cp *comparison) expectLetters(ctx context.Context, part *audit.Topic, matters func(*Letter) bool) (got expected, err error) {
	c := cp.chooser
	if err := cp.letters.rememberFlagged(ctx, c); err != nil {
		return got, err
	}
	sieve, guess := newSieve(cp.letters.digests, cp.letters.progress), cp.newShown()
	var firstSifted *audit.Place
	_, err = cp.letters.each(ctx, part, c, func(l *Letter, m message) error {
		if !matters(l) {
			if l.IsOpen && cp.named != nil { // it is closed, too, if what is read anyway has it
				c.watch(m)
			}
			return nil
		}
		got.letters.addPlace(l.At)
		got.count++
		if m.hasID() {
			got.withID++
		}
		if !cp.OnlyConflicts || l.IsFlagged || firstSifted == nil && len(c.isStored) < maxExpected {
			cp.expect(ctx, l, m)
			cp.guessShown(guess, l, m)
			return nil
		}
		if firstSifted == nil {
			firstSifted = new(l.At)
		}
		sieve.add(l, m)
		if sieve.Waiting() < Portion {
			return nil
		}
		return sieve.Sift(ctx)
	})
	if err == nil && firstSifted != nil {
		err = cp.expectLeft(ctx, sieve)
		cp.letters.isPlainRepeat = func(l *Letter) bool {
			wasSifted := !l.IsFlagged && l.At.Compare(*firstSifted) >= 0 && matters(l)
			return wasSifted && !cp.isExpired(l) && !hasPlace(sieve.Left, l.At)
		}
	}
	if err == nil {
		cp.study, err = cp.newStudy(ctx, cp.chooser, guess)
	}
	return got, err
}

// expectLeft makes the chooser expect the letters that a sieve leaves.
func (cp *comparison) expectLeft(ctx context.Context, sieve *Sieve) error {
	if err := sieve.Sift(ctx); err != nil {
		return err
	}
	_, err := cp.letters.each(ctx, stretchesOf(sieve.Left).of(cp.allLetters()), cp.chooser, func(l *Letter, m message) error {
		if hasPlace(sieve.Left, l.At) {
			cp.expect(ctx, l, m)
		}
		return nil
	})
	return err
}

func (cp *comparison) expect(ctx context.Context, l *Letter, m message) {
	cp.chooser.expect(m)
	cp.letters.losses.Expect(ctx, l)
	cp.topic.expect(m, cp.chooser.firstSent(m))
}

// readTopic tells the chooser what the topic has. That can take long, and somebody may dismiss a conflict meanwhile. So a final
// request then reads the decisions again.
func (cp *comparison) readTopic(ctx context.Context) error {
	if err := cp.topic.read(ctx, cp.chooser, cp.study); err != nil || !cp.IsFinal {
		return err
	}
	return cp.letters.readDecisions(ctx, cp.Request)
}
