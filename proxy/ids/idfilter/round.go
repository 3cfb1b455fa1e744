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

// This file has the first half of a turn: it reserves a slot, looks the ids up, and gets the verdict if it can. The jobs that
// begin together are a round. They take the first half of their first turns together, and so share their round trips to the store
// and to the broker.
//
// To verify a topic is to ask the broker whether it still has the same topic id, and whether the user may write there.

// Filter decides on the jobs of a round, which have the same leader, and writes their new records. It returns when all have
// ended. Those that need not wait before their lookup share one, if they are several. Then all jobs run concurrently.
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
	if ready := jobsWhere(jobs, (*job).tryBeginLookup); len(ready) > 1 {
		_ = s.openTurns(ready) // each job repeats by itself what has failed
	}
	var running sync.WaitGroup
	for n, j := range jobs {
		run := func() { j.end(j.takeTurns()) }
		if isLast := n == len(jobs)-1; isLast { // this saves a goroutine
			run()
		} else {
			running.Go(run)
		}
	}
	running.Wait()
}

// jobsWhere returns the jobs for which is reports true.
func jobsWhere(jobs []*job, is func(*job) bool) []*job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return !is(j) })
}

// openTurn gives the job a turn, unless it has got one with its round. It waits until the job may look its ids up, and does that
// alone. It tries again if the store may have lost ids meanwhile, say in a restart, since repeats would count as new.
func (j *job) openTurn() error {
	for j.turn == nil {
		if j.needsLookup() {
			if err := j.prepareLookup(); err != nil {
				return err
			}
		}
		if err := j.openTurns([]*job{j}); err != nil {
			return err
		}
	}
	return nil
}

// openTurns looks up the ids of some jobs in one call, begins each job's turn, and verifies the topics where needed. No job may
// have a turn already, or a reason to wait before its lookup.
//
// A job stays without a turn if lookUp has undone its lookup, since the store may have lacked ids (dropStaleLookup). So does one
// that would hold up the others. Both try again alone, in openTurn.
func (s *Step) openTurns(jobs []*job) (failure error) {
	if err := s.lookUp(jobsWhere(jobs, (*job).needsLookup)); err != nil {
		return err
	}
	if err := s.prepareReplays(jobsWhere(jobs, (*job).mustChooseReplays)); err != nil {
		return err
	}
	var broker *ask.Broker // the jobs share it, so that it asks only once for each topic
	for _, j := range jobs {
		if j.needsLookup() { // lookUp has undone its lookup
			continue
		}
		if j.mustChooseReplays() && j.mustCompareForReplays() {
			if len(jobs) > 1 { // it must read originals from Kafka, which may take long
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

// needsLookup reports whether the store must be asked for the job's ids, for the first time or again.
func (j *job) needsLookup() bool { return !j.batch.LookedUp }

// mustChooseReplays reports whether the job should now choose its replays, the repeats that must be stored again. That needs the
// lookup. It is done only once, since later turns would find the batch's own records stored.
func (j *job) mustChooseReplays() bool { return j.batch.LookedUp && !j.hasChosenReplays }

// beginTurn sets j.turn for a job whose ids are looked up. The job's first turn also chooses the replays. Usually no id is
// stored, and the turn gets its verdict at once. A stored id may belong to a topic that was deleted since, so then the verdict
// waits until the topic is verified.
//
// The exception is a comeback: a client has timed out, Oncegate has stored its records all the same, and now the retry comes. It
// gets its verdict at once if it can, since a further round trip could make the client time out again.
func (j *job) beginTurn() {
	table, batch := j.cfg.IDs, j.batch
	if j.mustChooseReplays() {
		j.hasChosenReplays = true
		j.chooseReplays(batch)
	}
	t := &jobTurn{job: j}
	t.core, j.turn = j.progress.Begin(t), t
	hasVerdict := table.SubmitIfNoneStored(batch, j.mayBeForgotten)
	if !hasVerdict && j.progress.IsComeback() {
		missingOriginals := table.SubmitIfCompared(batch, j.mayBeForgotten)
		hasVerdict = missingOriginals == nil
	}
	if hasVerdict {
		t.takeVerdict()
	}
}

// errNewTopic says that the job's topic was created again. The next job reads the ids again.
var errNewTopic = errors.New("the topic was created again")

// verify asks the broker whether the job's topic is still the same, and whether the user may write there. If not, it returns an
// error. A batch of repeats never reaches the broker, so without this check it would be acknowledged in both cases.
func (j *job) verify(broker *ask.Broker) error {
	name := []byte(j.batch.Topic)
	err := broker.Verify(&wire.ProducePartition{Topic: name, Index: j.w.To.Index})
	if errors.Is(err, ask.Forbidden) {
		j.ask.Doubt() // the connection's cached rights are outdated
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

// broker returns a Broker that asks the partition's leader through the writer. A job can't send through j.ask itself: only the
// goroutine that reads the client's requests may.
func (j *job) broker() *ask.Broker { return j.ask.Via(j.ctx, j.w.Ask) }
