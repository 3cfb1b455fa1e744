// Package resolve carries out the steps of dedup/resolver on a partition's log. It decides nothing.
package resolve

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// Log is the log of the slot's partition. kafkalog.Log explains the methods.
type Log interface {
	Find(ctx context.Context, s kafkalog.Search) (kafkalog.Found, error)
	End(ctx context.Context) (int64, error)
}

// Job is a resolver's task, together with what its steps need.
type Job struct {
	resolver.Task
	Log    Log
	Search kafkalog.Search // names the slot; the resolver sets From and Reach

	Write     func() (produceerr.Response, error)                   // writes the batch into the slot; required if the goal is to write
	AddWriter func(context.Context) (open bool, err error)          // required if Task.MustAddWriter is set
	MayRead   func(ctx context.Context, offset int64) (bool, error) // required if Task.UsesClientLogin is set
}

// Result is the result of a job.
type Result struct {
	resolver.Result
	Held []byte // the slot's batch, if the outcome is Holds
	Err  error  // the error of the last step
}

// Run carries out a job's steps until the resolver has a result.
func Run(ctx context.Context, job Job) (res Result) {
	r := resolver.New(job.Task)
	var pauses backoff.Pauses
	for step := r.Next(); step.Kind != resolver.Done; step = r.Next() {
		if step.Pause {
			inTime := pauses.Wait(ctx, time.Time{})
			if !inTime {
				r.GiveUp()
				continue
			}
		}
		switch step.Kind {
		case resolver.Append:
			res.Err = job.append(&r)
		case resolver.Find:
			res.Held, res.Err = job.find(ctx, &r, step)
		default:
			res.Err = job.ask(ctx, &r, step.Kind)
		}
	}
	res.Result = r.Result()
	return res
}

func (job *Job) append(r *resolver.Resolver) error {
	resp, err := job.Write()
	if err != nil {
		r.Failed(resolver.Failure)
	} else {
		r.Answered(resp)
	}
	return err
}

func (job *Job) find(ctx context.Context, r *resolver.Resolver, step resolver.Step) ([]byte, error) {
	search := job.Search
	search.From, search.Reach = step.From, step.Reach
	found, err := job.Log.Find(ctx, search)
	switch {
	case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		r.Failed(resolver.Unreadable)
	case kafkalog.IsElsewhere(err):
		r.Failed(resolver.Elsewhere)
	case err != nil:
		r.Failed(resolver.Failure)
	case found.Batch == nil:
		r.No()
	default:
		r.Saw(found.Offset)
	}
	return found.Batch, err
}

// ask carries out a step whose answer is yes or no.
func (job *Job) ask(ctx context.Context, r *resolver.Resolver, kind resolver.Kind) (err error) {
	var yes bool
	switch kind {
	case resolver.Locate:
		_, err = job.Log.End(ctx)
		yes = err == nil
		if kafkalog.IsElsewhere(err) {
			err = nil
		}
	case resolver.TryRead:
		yes, err = job.MayRead(ctx, job.From)
	case resolver.AddWriter:
		yes, err = job.AddWriter(ctx)
	}
	switch {
	case err != nil:
		r.Failed(resolver.Failure)
	case yes:
		r.Yes()
	default:
		r.No()
	}
	return err
}
