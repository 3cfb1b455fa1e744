package ids_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/ids/lookup"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// about returns the question for a word as rows takes it, or for an id such as #1.
func about(word string) lookup.Question {
	row, id, hasID := strings.Cut(word, "#")
	if row == "" {
		return lookup.Question{Topic: Topic, ID: id}
	}
	key, value, _ := strings.Cut(row, "=")
	m := &identity.Record{Key: []byte(key), Value: []byte(value)}
	if hasID {
		m.Headers = []identity.Header{{Name: []byte("id"), Value: []byte(id)}}
	}
	return lookup.Question{Topic: Topic, Message: m}
}

// answerTo returns a text such as "stored at 3", "new, send" or "error".
func answerTo(t *testing.T, r *Rig, q lookup.Question) string {
	a, err := r.LookUp(t.Context(), q)
	if err != nil {
		t.Log(err)
		return "error"
	}
	text := string(a.Result)
	if a.Offset != nil {
		text += fmt.Sprint(" at ", *a.Offset)
	}
	if a.MustSend {
		text += ", send"
	}
	return text
}

func expectAnswers(t *testing.T, r *Rig, want map[string]string) {
	t.Helper()
	for word, text := range want {
		Expect(t, word, answerTo(t, r, about(word)), text)
	}
}

// awaitAnswer is for an answer that depends on a reading.
func awaitAnswer(t *testing.T, r *Rig, word, want string) {
	t.Helper()
	Eventually(t, word+" is "+want, func() bool { return answerTo(t, r, about(word)) == want })
}

func TestLookupTellsWhatTheTopicHas(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store, filling)
		awaitAnswer(t, r, "k=other#b", "new, send")
		before := time.Now()
		write(t, r, "k=1#a", "k=1#a k=2#b") // asking has claimed nothing
		repeated := r.RuleStates()[0].Repeated
		expectAnswers(t, r, map[string]string{
			"k=2#b": "stored at 1", "k=3#b": "conflict at 1, send", "j=2#b": "conflict at 1, send", "k=2#c": "new, send", "k=2": "no-id, send",
			"#b": "stored at 1, send", "#c": "new, send", "#0": "no-id, send",
		})
		Expect(t, "another topic", answerTo(t, r, lookup.Question{Topic: "other", ID: "a"}), "no-rule, send")
		Expect(t, "repeats that were counted", r.RuleStates()[0].Repeated, repeated)
		a, _ := r.LookUp(t.Context(), about("#a"))
		if from := a.KnownUntil.Add(-time.Hour); from.Before(before.Add(-2*time.Second)) || from.After(time.Now()) {
			t.Errorf("written at %v, and known until %v", before, a.KnownUntil)
		}
	})
}

func TestLookupKnowsWhatAnotherOncegateHasStored(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	first := NewRig(t, Sharing(t, server), func(c *proxy.Config) { c.IDs.Rules[0].Compare = "record-key" })
	second := podOn(t, first.Broker, Sharing(t, server), filling) // it has to read the originals
	write(t, first, "k=1#a j=1#b j")
	awaitAnswer(t, second, "k=1#a", "stored at 0")
	expectAnswers(t, first, map[string]string{"k=2#a": "stored at 0"})
	expectAnswers(t, second, map[string]string{"k=2#a": "conflict at 0, send", "j=1#b": "stored at 1, send"})
	if a, _ := second.LookUp(t.Context(), about("#a")); time.Until(a.KnownUntil).Round(10*time.Minute) != time.Hour {
		t.Errorf("known until %v", a.KnownUntil)
	}
}

// Each of these messages is stored again if it is sent, so a caller that dropped it would leave a wrong last value.
func TestLookupSaysThatALastValueMustBeSent(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for policy, first := range map[string]string{"compact": "k=1#a k=2", "delete": "k=1#a k"} {
			r := newTopicRig(t, policy, store)
			write(t, r, first)
			expectAnswers(t, r, map[string]string{"k=1#a": "stored at 0, send"})
			write(t, r, "k=1#a")
			Expect(t, "log end", r.Direct(t).End(0), 3)
		}
	})
}

func TestLookupUnderThePrecaution(t *testing.T) {
	t.Parallel()
	for precaution, want := range map[string]string{"": "stored at 0, send", idtable.PrecautionOff: "stored at 0"} {
		r := newTopicRig(t, "compact", func(c *proxy.Config) { c.IDs.Rules[0].Precaution = precaution; filling(c) })
		r.WatchEarlierIDs()
		awaitAnswer(t, r, "k=1#a", "new, send") // the window is known
		write(t, r, "k=1#a")
		expectAnswers(t, r, map[string]string{"k=1#a": want})
	}
}

func TestLookupOfAWriteThatIsUnderWay(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r, release := NewRig(t, ByHeader, store, filling, Patient), make(chan struct{})
		r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			fake.Hold(r.Broker, release)
			return nil, nil, false
		})
		r.Dial(t).Send(rows("k=1#a"))
		awaitAnswer(t, r, "k=1#a", "pending, send")
		close(release)
		awaitAnswer(t, r, "k=1#a", "stored at 0")
	})
}

func TestLookupDoesNotGuessWhileIDsAreRead(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		past, release := NewRig(t), make(chan struct{})
		write(t, past, "k=1#a")
		holdFetches(past.Broker, release)
		r := podOn(t, past.Broker, ByHeader, store, filling)
		expectAnswers(t, r, map[string]string{"k=1#a": "error"})
		close(release)
		awaitAnswer(t, r, "k=1#b", "new, send")
		expectAnswers(t, r, map[string]string{"k=1#a": "stored at 0"})
	})
}

func TestLookupNoticesAStoreThatIsEmptiedOrDown(t *testing.T) {
	t.Parallel()
	past, server := NewRig(t), redis.Start(t)
	write(t, past, "k=1#a")
	r := podOn(t, past.Broker, Sharing(t, server))
	awaitAnswer(t, r, "k=1#a", "stored at 0")
	Eventually(t, "the store has a heartbeat", func() bool { return len(server.Keys(t, "oncegate:mark:*")) > 0 })
	server.Do(t, "flushall")
	if got := answerTo(t, r, about("k=1#a")); got != "error" && !strings.HasPrefix(got, "stored at 0") {
		t.Errorf("after the loss: %s", got)
	}
	awaitAnswer(t, r, "k=1#a", "stored at 0")
	server.Kill()
	expectAnswers(t, r, map[string]string{"k=1#a": "error", "k=1#b": "error"})
}

func TestLookupDoesNotGuessWithoutTheOriginal(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	first := NewRig(t, Sharing(t, server), DroppingConflicts, NotFilling)
	write(t, first, "k=1#a")
	second := podOn(t, first.Broker, Sharing(t, server), NotFilling)
	first.Broker.DeleteRecords(Topic, 0, 1)
	awaitAnswer(t, second, "#a", "stored at 0, send")
	expectAnswers(t, second, map[string]string{"k=1#a": "error"})
}

func TestLookupForgetsADeletedTopic(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	write(t, r, "k=1#a")
	expectAnswers(t, r, map[string]string{"k=1#a": "stored at 0"})
	r.RemakeTopic(t)
	if got := answerTo(t, r, about("k=1#a")); got != "error" && got != "new, send" {
		t.Errorf("in the new topic: %s", got)
	}
}

func TestLookupUnderObserve(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store, func(c *proxy.Config) { c.IDs.Rules[0].Observe = true })
		write(t, r, "k=1#a")
		awaitAnswer(t, r, "k=1#a", "stored at 0, send")
		expectAnswers(t, r, map[string]string{"k=1#b": "error"})
	})
}

func TestLookupReadsAvro(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`)
	}))
	t.Cleanup(server.Close)
	r := NewRig(t, (&schemas{url: server.URL}).byAvro(t))
	Expect(t, "code", persist(r, t, Valued{Words: "1:a 1:b"}), 0)
	message := &identity.Record{Key: []byte("k"), Value: ValueFor("1:b")}
	Expect(t, "the message", answerTo(t, r, lookup.Question{Topic: Topic, Message: message}), "stored at 1")
	expectAnswers(t, r, map[string]string{"#b": "stored at 1, send"})
}

// Such a topic is not filled. A sample shows whether it has had ids before its rule.
func TestLookupOnACompactedTopicWithAStore(t *testing.T) {
	t.Parallel()
	r := newTopicRig(t, "compact", func(c *proxy.Config) { Sharing(t, redis.Start(t))(c); filling(c) })
	r.WatchEarlierIDs()
	awaitAnswer(t, r, "k=1#a", "new, send")
	write(t, r, "k=1#a")
	awaitAnswer(t, r, "k=2#b", "new, send")
	emptied := podOn(t, r.Broker, Sharing(t, redis.Start(t)))
	emptied.WatchEarlierIDs()
	expectAnswers(t, emptied, map[string]string{"k=1#a": "error"})
}

// STATE_DIR keeps no digest for a rule that drops its conflicts. Nothing reads the topic here, so ids may be missing.
func TestLookupReadsAnOriginalAfterARestart(t *testing.T) {
	t.Parallel()
	state := stateIn(t.TempDir())
	first := NewRig(t, ByHeader, state, NotFilling, DroppingConflicts)
	write(t, first, "k=1#a")
	first.Shutdown(t.Context())
	next := podOn(t, first.Broker, ByHeader, state, NotFilling, DroppingConflicts)
	expectAnswers(t, next, map[string]string{"k=1#a": "stored at 0, send", "k=2#a": "conflict at 0, send"})
}

// The store has the id, but a tombstone may lie in what is not read yet.
func TestLookupLetsNobodyDropAMessageWhileIDsAreRead(t *testing.T) {
	t.Parallel()
	state := stateIn(t.TempDir())
	first := NewRig(t, ByHeader, NotFilling, state, comparingContent)
	write(t, first, "k=1#a")
	first.Shutdown(t.Context())
	release := make(chan struct{})
	holdFetches(first.Broker, release)
	r := podOn(t, first.Broker, ByHeader, state, filling, comparingContent)
	expectAnswers(t, r, map[string]string{"k=1#a": "stored at 0, send"})
	close(release)
	awaitAnswer(t, r, "k=1#a", "stored at 0")
}

// comparingContent spares a question the look at its original's kind.
func comparingContent(c *proxy.Config) { c.IDs.Rules[0].Compare = identity.Content }
