package inbox_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
	"github.com/oncegate/oncegate/test/kit/audited"
)

func (s *shop) newLister() *inbox.Lister {
	l := inbox.NewLister(s.cluster)
	s.Cleanup(l.Close)
	return l
}

// current returns a new count.
func (s *shop) current(open int) *inbox.Status {
	s.Helper()
	return &inbox.Status{Count: s.count("for the lister", open), At: time.Now()}
}

// expectSearch asks a lister that has read nothing yet.
func (s *shop) expectSearch(status *inbox.Status, id string, want ledger.Answer) {
	s.Helper()
	encodings, err := idtext.Meanings(id, s.rule.ID())
	if err != nil {
		s.Fatal(err)
	}
	var found ledger.Search
	err = s.newLister().Search(s.Context(), s.rule, status, &inbox.Sought{Topic: "payments", Encodings: encodings}, &found)
	if found.Answer() != want {
		s.Errorf("%s: %s (%v); want: %s", id, found.Answer(), err, want)
	}
}

func TestASearchSeesWhatTheCountHasNotRead(t *testing.T) {
	t.Parallel()
	s, a, b := newShop(t, 2), conflictOf(`{"id":"a","amount":1}`), conflictOf(`{"id":7,"amount":1}`)
	s.expectSearch(nil, "a", ledger.NoneWaits)
	s.skip(a)
	s.expectSearch(nil, "a", ledger.NotCounted)
	status := s.current(1)
	s.expectSearch(status, "a", ledger.Waits)
	s.expectSearch(status, "7", ledger.NoneWaits)
	s.skip(b)
	s.expectSearch(status, "7", ledger.NotCounted)
	s.expectSearch(status, "c", ledger.NoneWaits)
	s.dismiss(a)
	status = s.current(1)
	s.expectSearch(status, "a", ledger.NoneWaits)
	s.expectSearch(status, "7", ledger.Waits)

	status.At = time.Now().Add(-time.Hour)
	s.expectSearch(status, "a", ledger.Outdated)
	s.expectSearch(status, "7", ledger.Waits)
	status = s.current(1)
	status.TopicID[0]++
	s.expectSearch(status, "a", ledger.Outdated)
}

func TestASearchCannotTellBeyondItsLimits(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	status := s.current(0)
	var others []*kgo.Record
	for range 2001 {
		others = append(others, &kgo.Record{Topic: skipped})
	}
	audited.Produce(s, s.client, others...)
	s.expectSearch(status, "a", ledger.Unread)

	for n := range ledger.MaxListed + 1 {
		s.skip(conflictOf(fmt.Sprintf(`{"id":"p%d","amount":1}`, n)))
	}
	status = s.current(ledger.MaxListed + 1)
	s.expectSearch(status, "p1", ledger.Waits)
	s.expectSearch(status, "p0", ledger.Unlisted)
}

// As after a purge, a listed letter has been written again, and its place is gone.
func TestAListedPlaceMayVanish(t *testing.T) {
	t.Parallel()
	s, a := newShop(t, 1), conflictOf(`{"id":"a","amount":1}`)
	s.skip(a, conflictOf(`{"id":"b","amount":1}`))
	status := s.current(2)
	s.skip(a)
	s.broker.DeleteRecords(skipped, 0, 1)
	s.expectSearch(status, "a", ledger.NotCounted)
	s.expectSearch(status, "b", ledger.Waits)
	s.expectSearch(status, "c", ledger.Unread)
	if all := s.newLister().Describe(t.Context(), s.rule, &status.Count, status.Listed); all[0].ID != "b" || all[1].IsRead {
		t.Errorf("it lists %+v", all)
	}
	s.expectSearch(s.current(2), "a", ledger.Waits)
}

func TestAListerReadsEachLetterOnceWhileItIsAskedFor(t *testing.T) {
	t.Parallel()
	s := newShop(t, 1)
	if err := s.broker.CreateTopic("payments", 1, nil); err != nil {
		t.Fatal(err)
	}
	audited.Produce(s, s.client, &kgo.Record{Topic: "payments", Value: []byte(`{"id":"a","amount":1}`)})
	s.skip(conflictOf(`{"id":"a","amount":2}`))
	status, l := s.current(1), s.newLister()
	var fetches atomic.Int32
	s.broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	for _, step := range []struct {
		idle  time.Duration
		reads bool
	}{{0, true}, {0, false}, {2 * time.Minute, true}} {
		l.Sweep(time.Now().Add(step.idle))
		c := l.Describe(t.Context(), s.rule, &status.Count, status.Listed)[0]
		if n := fetches.Swap(0); c.ID != "a" || fmt.Sprint(c.Parts) != "[json:amount]" || (n > 0) != step.reads {
			t.Errorf("after %v: %+v, with %d fetches", step.idle, c, n)
		}
	}
}

func TestAListerShowsNoRecordKey(t *testing.T) {
	t.Parallel()
	s, letter := newShop(t, 1), conflictOf(`{"id":"a","amount":1}`)
	letter.Key = []byte("secret")
	s.skip(letter)
	for _, id := range []string{"record-key", "json:id+record-key", "json:id+content"} {
		s.use(id, "")
		status := s.current(1)
		if c := s.newLister().Describe(t.Context(), s.rule, &status.Count, status.Listed)[0]; !c.IsRead || c.ID != "" {
			t.Errorf("%s: %+v", id, c)
		}
	}
}
