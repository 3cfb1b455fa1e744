package writer

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// Job is the oldest parts of a partition under a rule, while the Owner's filter decides on them. The filter may write
// batches into slots, and read the log. The writer retries those writes, and follows the leader. A job is for one
// goroutine, which must end it with Finish or Fail.
type Job struct {
	// Parts may be shortened by the filter. It sets the Result of each that it has decided on; see Finish.
	Parts []*Part
	To    Target
	// Waiting is how many parts the partition had when the job began.
	Waiting int
	// LacksReplicas is set if the last batch with acks=all has found too few replicas.
	LacksReplicas bool

	set    *Set
	writer *Writer
	ctx    context.Context
	cancel context.CancelFunc
	result chan Result
	leased *producer // the last for which NewSlot has waited

	// The connection's lock guards these.
	taken     []*Part                 // all parts that newJob has taken, even if the filter has shortened Parts
	round     *round                  // nil once its write waits for no other job
	isLate    bool                    // it no longer counts in round.preparing
	failure   *wire.PartitionResponse // the error for all parts of the writer, which get it when the job ends
	wantsLink chan *link              // see Ask
	askedAt   int64                   // when its open question was sent, or 0
}

// round is the jobs that have begun together, at one broker. Their first writes wait for each other, and so share a request.
// They also share one claim in the store, and one request about the topic. Otherwise each partition would take round trips
// of its own.
type round struct {
	jobs []*Job
	// preparing counts the jobs that have not written, ended or called LeaveRound yet. The writes go when it is 0.
	preparing int
}

// Context ends when the writer fails, or the connection ends.
func (j *Job) Context() context.Context { return j.ctx }

// Gather keeps the filter from taking parts until Flush is called, since more requests may have arrived. The lock is held.
// Only the goroutine that reads the requests may call it.
func (s *Set) Gather() { s.isGathering = true }

// Flush undoes Gather. Only the goroutine that reads the requests may call it, and it must do so before it waits.
func (s *Set) Flush() {
	if s.isGathering {
		s.change(func() {
			s.isGathering = false
			for _, w := range s.gathered {
				w.isGathered = false
				s.setReady(w)
			}
			clear(s.gathered)
			s.gathered = s.gathered[:0]
		})
	}
}

// prepareJob adds a writer's oldest parts to the next round of a link, unless they have to wait.
func (s *Set) prepareJob(w *Writer, l *link, now int64) {
	if s.isGathering {
		if !w.isGathered {
			w.isGathered, s.gathered = true, append(s.gathered, w)
		}
		return
	}
	if s.stopIfTooLate(w, now) {
		return
	}
	if at := w.core.NotBefore(&s.linger); at > now && w.acks0Parts == 0 {
		s.wakeAt(at, now)
		return
	}
	// Close ends the job. If it ended sooner, its client would get an error just before the end of the connection.
	if j := s.newJob(context.WithoutCancel(s.ctx), w, now); j != nil {
		s.watchLag(w, j.Parts[0], now)
		l.jobs = append(l.jobs, j)
	}
}

// newJob takes a writer's oldest parts for the filter, as many as fit into one batch. It returns nil if they linger for more
// parts, and then sets a timer.
func (s *Set) newJob(ctx context.Context, w *Writer, now int64) *Job {
	oldest, notBefore := w.core.BeginFilter(now)
	if oldest == nil {
		s.wakeAt(notBefore, now)
		return nil
	}
	s.linger.FilterBegan(now)
	j := &Job{To: w.Target, Waiting: len(w.core.Parts()), LacksReplicas: w.core.LacksReplicas(), set: s, writer: w, result: make(chan Result, 1)}
	j.ctx, j.cancel = context.WithCancel(ctx)
	j.taken = make([]*Part, len(oldest))
	for i := range oldest {
		j.taken[i] = oldest[i].Part
		s.setWaiting(oldest[i].Part, false)
	}
	j.Parts, w.job, w.hasRule = j.taken, j, true
	return j
}

// maxRoundRecords limits a round of several jobs. Before a slow store, the first job must not wait for the claims of a whole backlog.
const maxRoundRecords = 8192

// startRounds passes the jobs that were prepared for a link to the filter.
func (s *Set) startRounds(l *link) {
	if l == nil {
		return
	}
	for len(l.jobs) > 0 {
		r, records := new(round), 0
		for _, j := range l.jobs {
			records += j.records()
			if len(r.jobs) > 0 && records > maxRoundRecords {
				break
			}
			j.round, r.jobs = r, append(r.jobs, j)
		}
		r.preparing, l.jobs = len(r.jobs), l.jobs[len(r.jobs):]
		s.filter(slices.Clone(r.jobs))
	}
	l.jobs = nil
}

func (j *Job) records() (count int) {
	for _, p := range j.taken {
		count += int(p.header.RecordCount)
	}
	return count
}

// LeaveRound lets the other jobs of the round write without waiting for this one. The filter calls it before slow work. It
// must call it before it waits for another job, or the two could wait for each other.
func (j *Job) LeaveRound() {
	j.set.change(func() {
		j.stopPreparing()
		j.round = nil
	})
}

// Stall stops the reading of the connection's requests, until end is called. The filter calls it before a wait that may take many
// seconds, and that many connections share. Their backlogs would use up the memory and the journal, which the others need.
func (j *Job) Stall() (end func()) {
	j.set.stalledJobs.Add(1)
	return func() {
		j.set.change(func() { j.set.stalledJobs.Add(-1) })
	}
}

// stopPreparing sends the round's writes if this job was the last that they have waited for.
func (j *Job) stopPreparing() {
	r := j.round
	if r == nil || j.isLate {
		return
	}
	j.isLate = true
	r.preparing--
	if r.preparing == 0 {
		for _, other := range r.jobs {
			j.set.setReady(other.writer)
		}
	}
}

// awaitsRound reports whether the job's write waits for those of other jobs.
func (j *Job) awaitsRound() bool { return j.round != nil && j.round.preparing > 0 }

// Write writes a batch into a slot, with acks=all, and waits for the result. Other batches may have filled the
// slot, so only the filter can tell what the response proves. If Result.AllFailed is set, the writer has failed.
func (j *Job) Write(batch []byte, slot core.Stamp) Result {
	s, w, first := j.set, j.writer, j.Parts[0]
	writeStamp(batch, slot)
	p := &Part{Batch: batch, Origin: core.Claimed, Stamp: slot, Acks: -1, TimeoutMillis: first.TimeoutMillis, AcksRaised: first.AcksRaised, writer: w}
	// The client has chosen its timeout for a write that does not wait for the replicas.
	if first.Acks != -1 {
		p.TimeoutMillis = max(p.TimeoutMillis, step.RaisedTimeout)
	}
	p.header, _ = wire.PeekBatch(batch)
	s.change(func() {
		j.stopPreparing()
		p.Near = w.lastOffset
		described := s.describe(p)
		described.Acks0 = first.usesAcks0()
		w.core.Put(described)
		s.setReady(w)
	})
	select {
	case r := <-j.result:
		return r
	case <-j.ctx.Done():
		s.change(func() { s.fail(w, lost) })
		return <-j.result
	}
}

// In returns a job without parts for another partition of the topic, where ids are pending in a slot. The caller must
// call its Finish. It fails if the connection has ended.
func (j *Job) In(index int32) (other *Job, err error) {
	s, to, first := j.set, j.To, j.Parts[0]
	to.Index = index
	// It is in no map, since the client's own batches for that partition keep their order.
	w := newWriter(s.cfg, to)
	s.change(func() {
		if err = j.ctx.Err(); err != nil {
			return
		}
		s.Add(w, &Part{
			Origin: core.Filtered, Request: first.Request, Acks: first.Acks, TimeoutMillis: first.TimeoutMillis, AcksRaised: first.AcksRaised,
			Done: func(*Part) {}, Outcome: core.NotStored,
		})
		other = s.newJob(j.ctx, w, s.cfg.Clock.Now())
		if w.core.Retries {
			s.awaitMetadata(w)
		}
	})
	return other, err
}

// Shorten replaces the batch of a job's part with one that has only some of its records.
func (p *Part) Shorten(rest []byte) {
	p.Batch, p.inFrame = rest, false
	p.header, _ = wire.PeekBatch(rest)
}

// Retarget is called if the topic was created again. The client has named it, so it means the new one.
func (j *Job) Retarget(id kafkaid.TopicID) {
	j.set.conn.Lock()
	defer j.set.conn.Unlock()
	j.To.TopicID, j.writer.TopicID = id, id
	j.writer.lastOffset = -1
}

// Finish ends the job. Each part whose Outcome is set is done, but one that is Unstamped is written like a part without a
// rule. The others go to the filter again. The first limit of those are then joined with no others, unless limit is 0.
//
// After a refusal, nothing of the batch is stored, and its ids are free. So the parts that the broker does not blame can go
// to the filter again.
func (j *Job) Finish(limit int) { j.end(limit, nil) }

// Fail is Finish, but all parts of the partition that are not done get a retriable error.
func (j *Job) Fail(a wire.PartitionResponse) { j.end(0, &a) }

func (j *Job) end(limit int, failure *wire.PartitionResponse) {
	s, w := j.set, j.writer
	j.cancel()
	s.change(func() {
		j.stopPreparing()
		w.job = nil
		isOwnError := failure != nil && j.Parts[0].IsOwnError
		outcomeOf := func(p *core.Part[*Part]) core.Outcome {
			p.Records, p.Bytes = p.Part.header.RecordCount, len(p.Part.Batch)
			return p.Part.Outcome
		}
		w.core.EndFilter(outcomeOf, limit, s.cfg.Clock.Now())
		for _, p := range j.taken {
			if p.Outcome == core.Unstamped {
				p.Origin, p.Outcome = core.Fresh, core.Undecided
			}
			s.setWaiting(p, p.Outcome == core.Undecided)
		}
		s.collect(w)
		if j.failure != nil {
			failure = j.failure
		}
		if failure != nil {
			s.failAs(w, *failure, isOwnError)
		}
		s.setReady(w)
		if s.linger.FilterEnded(s.cfg.Clock.Now()) {
			s.setAllReady()
		}
	})
}

// abort makes the job end soon, since its writer has failed. The lock is held.
func (j *Job) abort(a wire.PartitionResponse) {
	if j.failure == nil {
		j.failure = &a
	}
	j.cancel()
}
