package writer

import (
	"context"
	"errors"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// A job's questions take the way of its writes: to the leader, with the client's id, and with its login if it has one.

// Log returns the log of the job's partition. It follows the leader, if the writer does.
func (j *Job) Log() kafkalog.Log { return kafkalog.LogOver(leaderRoute{j}) }

type leaderRoute struct{ job *Job }

func (r leaderRoute) WithExpectedLeader(int32) kafkalog.Route { return r }

func (r leaderRoute) Run(_ context.Context, f func(*kafkalog.Reader) error) error {
	for {
		conn := kafkalog.ClientConn{Ask: r.job.askOnce, Refusal: &r.job.set.cfg.EndRefusal}
		err := f(conn.Reader(r.job.To.Name, r.job.To.Index))
		if !r.job.follow(err) {
			return err
		}
	}
}

// Ask sends a request to the broker that the writer takes for the leader. If the connection breaks, it asks again.
func (j *Job) Ask(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	for {
		resp, err := j.askOnce(ctx, req)
		if !errors.Is(err, errLinkEnded) || !j.follow(err) {
			return resp, err
		}
	}
}

// follow makes the writer look for the leader after an error that shows a change. It reports whether to ask again.
func (j *Job) follow(err error) (again bool) {
	s, w := j.set, j.writer
	isLost := errors.Is(err, errLinkEnded)
	s.change(func() {
		switch {
		case err == nil:
			w.route.noteProgress()
		case j.failure != nil || !w.core.Retries || w.core.IsFailing():
		case isLost:
			s.seek(w, lost, true, s.cfg.Clock.Now())
			again = true
		case hasMoved(err):
			s.seek(w, step.Failure(wire.NotLeaderOrFollower), false, s.cfg.Clock.Now())
			again = true
		}
	})
	return again
}

// hasMoved reports whether a broker's error shows that it does not lead the partition, or not yet.
func hasMoved(err error) bool {
	var code sarama.KError
	return errors.As(err, &code) && (kafkalog.IsElsewhere(err) || kafkalog.IsTemporary(err))
}

// askOnce sends a request over the writer's link.
func (j *Job) askOnce(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	s, links := j.set, make(chan *link, 1)
	s.change(func() {
		j.wantsLink = links
		s.setReady(j.writer)
	})
	defer func() {
		s.conn.Lock()
		defer s.conn.Unlock()
		j.wantsLink, j.askedAt = nil, 0
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case l := <-links:
		return l.roundTrip(ctx, req)
	}
}

// giveLink lets a job that waits in askOnce send its request.
func (j *Job) giveLink(l *link, now int64) {
	if j.wantsLink != nil {
		j.wantsLink <- l
		j.wantsLink, j.askedAt, j.writer.sentOn = nil, now, l
	}
}

// silence returns how long the writer's oldest batch in flight, its search, or its job's question has waited for a response.
func (w *Writer) silence(now int64) int64 {
	if w.job != nil && w.job.askedAt != 0 {
		return now - w.job.askedAt
	}
	if w.isSearching {
		return now - w.searchedAt
	}
	return max(w.core.Silence(now), w.queuedFor(now))
}
