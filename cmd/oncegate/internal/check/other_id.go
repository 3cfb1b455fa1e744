package check

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file counts what a wrong id has left behind, however long ago. If its compared parts were equal, it is no conflict.

// checkOtherIDs warns of the messages that a rule has skipped under an earlier identity.
func (c *checker) checkOtherIDs(ctx context.Context, s *skipped) {
	what := "messages of " + s.topic + " that were skipped under another identity"
	id := printable.Text(s.identity)
	do := "if that was a wrong id, begin with " + c.plan.Commands.Missing(s.rule, s.topic, "").Quoted() + "; docs/skipped.md#a-wrong-id has the steps"
	var r restore.Result
	err := withinMemory(ctx, func(ctx context.Context) (err error) {
		r, err = c.compareOtherIDs(ctx, s)
		return err
	})
	missing := r.Restored - r.WithoutID
	unknown := r.WithoutID + r.Outdated + r.TooOld + r.Untraceable + r.Misplaced + r.Lost
	switch {
	case errors.Is(err, restore.ErrNoIDs):
		unknown = s.byOtherID
	case err != nil:
		c.warnOfMissing(fmt.Sprintf("%s: %d; they were not compared with the topic: %s", what, s.byOtherID, whyUnread(err)), do)
	case missing > 0:
		c.warnOfMissing(fmt.Sprintf("%s, and whose %s it lacks: %d", what, id, missing), do)
	}
	if r.Outdated > 0 {
		do = "restore leaves out the " + fmt.Sprint(r.Outdated) + " whose record key may have a later value; if consumers lack one, send it again. For the others: " + do
	}
	if unknown > 0 { // no alarm, since each true repeat outlives its original in the end
		c.warnOfUnseen(fmt.Sprintf("%s, and that lack %s, are outdated, or are too old to compare: %d", what, id, unknown), do)
	}
}

// compareOtherIDs does a dry run of restore --by.
func (c *checker) compareOtherIDs(ctx context.Context, s *skipped) (none restore.Result, err error) {
	if s.byOtherID > smallTopic {
		return none, errTooMany
	}
	req, err := c.openRequest(ctx, s)
	if err != nil {
		return none, err
	}
	req.OnlyOtherIdentity = true
	survey := restore.NewSurvey(req, s.history.index, nil)
	if err := s.readDecisions(ctx, survey); err != nil {
		return none, err
	}
	return survey.Count(ctx, restore.Listener{})
}
