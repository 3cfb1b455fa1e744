package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
	"github.com/oncegate/oncegate/proxy/ids/lookup"
)

// serveWaiting says whether a conflict with an id is open. It asks only Kafka, so it also answers while the store is down, and
// after the id's window.
func (s *status) serveWaiting(w http.ResponseWriter, r *http.Request) {
	q, err := readID(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeForLetters)
	defer cancel()
	switch waits, err := s.waits(ctx, q); {
	case errors.Is(err, lookup.ErrInvalid):
		fail(w, http.StatusBadRequest, err)
	case err != nil:
		fail(w, http.StatusServiceUnavailable, err)
	default:
		respond(w, http.StatusOK, map[string]bool{"waits": waits})
	}
}

// waits returns an error if it can't tell.
func (s *status) waits(ctx context.Context, q lookup.Question) (bool, error) {
	rules := *cmp.Or(s.rules.Load(), new(config.Rules))
	n, state := rules.Index(q.Topic), (&scene{rules: s.proxy.RuleStates()}).ruleOf(q.Topic)
	if n < 0 || state == nil {
		return false, errors.New("no rule names this topic")
	}
	watches, isListed := s.watchesOf(state.Name)
	switch {
	case !rules[n].KeepsConflictsOpen():
		return false, errors.New("the rule has conflict=drop, so its conflicts are not counted")
	case s.cluster.LacksLogin():
		return false, errors.New("without a login of its own, Oncegate can't read dead letters")
	case idtext.LooksShortened(q.ID):
		return false, errors.New("this is only the start of a long id")
	case !isListed:
		return false, errors.New(string(ledger.Outdated))
	}
	encodings, err := idtext.Meanings(q.ID, rules[n].ID())
	if err != nil {
		return false, fmt.Errorf("%w: %w", lookup.ErrInvalid, err)
	}
	var found ledger.Search
	var cause error
	for _, r := range inbox.RulesOf(rules, n, match.AllOwnLetters(q.Topic), s.Registry) {
		var status *inbox.Status
		if i := slices.IndexFunc(watches, func(w *OpenConflicts) bool { return w.DeadLetter == r.DeadLetter }); i >= 0 {
			status = watches[i].Status()
		} else if r.DeadLetter != rules[n].DeadLetter && !rules[n].WritesOwnLetters() {
			continue // this rule does not create that topic, and may have no rights on it
		}
		cause = cmp.Or(s.lister.Search(ctx, r, status, &inbox.Sought{Topic: q.Topic, Encodings: encodings}, &found), cause)
	}
	switch answer := found.Answer(); {
	case answer == ledger.Waits, answer == ledger.NoneWaits:
		return answer == ledger.Waits, nil
	case answer == ledger.Unread && cause != nil:
		return false, fmt.Errorf("%s: %w", answer, cause)
	default:
		return false, errors.New(string(answer))
	}
}
