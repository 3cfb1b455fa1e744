package idfilter

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/writer"
)

// This file has the first half of a turn, up to its verdict. The jobs that begin together are a round. They take the first half
// of their first turns together, and so share their round trips to the store and to the broker.

// Filter implements writer.Owner.
func (s *Step) Filter(round []*writer.Job) {
	var jobs []*job
	for _, w := range round {
		j := s.newJob(w)
		if needsTurns, err := j.begin(); needsTurns {
			jobs = append(jobs, j)
		} else {
			j.end(err)
		}
	}
	s.learnLogEnds(jobs)
	if ready := those(jobs, (*job).mayLookUpNow); len(ready) > 1 {
		_ = s.openTurns(ready) // each job repeats by itself what has failed
	}
	var running sync.WaitGroup
	for n, j := range jobs {
		if run := func() { j.end(j.takeTurns()) }; n == len(jobs)-1 {
			run()
		} else {
			running.Go(run)
		}
	}
	running.Wait()
}

// those returns the jobs for which is reports true.
func those(jobs []*job, is func(*job) bool) []*job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return !is(j) })
}

// openTurn gives the job a turn, unless it has got one in its round.
func (j *job) openTurn() error {
	for j.turn == nil {
		if j.needsLookup() {
			if err := j.awaitLookup(); err != nil {
				return err
			}
		}
		if err := j.openTurns([]*job{j}); err != nil {
			return err
		}
	}
	return nil
}

// openTurns takes some jobs through the first half of a turn. None may have a turn, or a reason to wait before its lookup.
//
// A job stays without a turn if its lookup may lack ids. So it does if it would hold up the others.
func (s *Step) openTurns(jobs []*job) (failure error) {
	if err := s.lookUp(those(jobs, (*job).needsLookup)); err != nil {
		return err
	}
	if err := s.prepareReplays(those(jobs, (*job).needsReplays)); err != nil {
		return err
	}
	var broker *ask.Broker // it asks once for each topic
	for _, j := range jobs {
		if j.needsLookup() {
			continue
		}
		if j.needsReplays() && j.mustCompareForReplays() {
			if len(jobs) > 1 {
				continue
			}
			if err := j.compareForReplays(); err != nil {
				return err
			}
		}
		j.beginTurn()
		if !j.turn.core.MustVerify() {
			continue
		}
		if broker == nil {
			broker = j.broker()
		}
		failure = cmp.Or(failure, j.verify(broker))
	}
	return failure
}

func (j *job) needsLookup() bool { return !j.batch.LookedUp }

// needsReplays reports whether the job is ready to find the repeats that must be stored again. That is done only once, since later
// turns would find the batch's own records stored.
func (j *job) needsReplays() bool { return j.batch.LookedUp && !j.hasChosenReplays }

// beginTurn begins a turn for a job that is looked up. The turn gets its verdict at once if no id is stored, as usual, or if the
// job is a comeback. Otherwise the topic must be verified first.
func (j *job) beginTurn() {
	table, batch := j.cfg.IDs, j.batch
	if j.needsReplays() {
		j.hasChosenReplays = true
		j.chooseReplays(batch)
	}
	t := &jobTurn{job: j}
	t.core, j.turn = j.progress.Begin(t), t
	hasVerdict := table.SubmitIfNoneStored(batch, j.mayBeForgotten)
	if !hasVerdict && j.progress.IsComeback() {
		hasVerdict = table.SubmitIfCompared(batch, j.mayBeForgotten) == nil
	}
	if hasVerdict {
		t.takeVerdict()
	}
}

// errNewTopic says that the job's topic was created again. The next job reads the ids again.
var errNewTopic = errors.New("the topic was created again")

// verify asks whether the job's topic is still the same, and whether the user may write there.
func (j *job) verify(broker *ask.Broker) error {
	name := []byte(j.batch.Topic)
	err := broker.Verify(&wire.ProducePartition{Topic: name, Index: j.w.To.Index})
	if errors.Is(err, ask.Forbidden) {
		j.ask.Doubt()
	}
	if err != nil {
		return err
	}
	switch j.client.Topics.ID(name, kafkaid.NoTopicID) {
	case j.batch.TopicID:
		j.progress.SetVerified()
		return nil
	case kafkaid.NoTopicID:
		return ask.ErrNoTopic
	}
	return errNewTopic
}

// broker returns a way to ask the job's leader.
func (j *job) broker() *ask.Broker { return j.ask.Via(j.ctx, j.w.Ask) }
