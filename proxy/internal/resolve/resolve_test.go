package resolve

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
)

// fakeLog stores each batch at offset 7, unless it has a code or an error to return.
type fakeLog struct {
	code            int16
	findErr, endErr error
	appends         int
}

func (l *fakeLog) Append(context.Context, []byte) (kafkalog.Appended, error) {
	l.appends++
	part := kmsg.ProduceResponseTopicPartition{ErrorCode: l.code, BaseOffset: 7}
	if l.code != wire.None {
		part.BaseOffset = -1
	}
	topic := kmsg.ProduceResponseTopic{Partitions: []kmsg.ProduceResponseTopicPartition{part}}
	return kafkalog.Appended{Sent: true, Response: &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{topic}}}, nil
}

func (l *fakeLog) Find(_ context.Context, s kafkalog.Search) (kafkalog.Found, error) {
	if l.findErr != nil || s.From > 7 {
		return kafkalog.Found{}, l.findErr
	}
	return kafkalog.Found{Offset: 7, Batch: []byte("first attempt")}, nil
}

func (l *fakeLog) End(context.Context) (int64, error) { return 8, l.endErr }

func TestRetryIsWrittenAndReadBack(t *testing.T) {
	log := new(fakeLog)
	res := Run(t.Context(), Job{Log: log, Batch: []byte("retry")})
	if res.Outcome != resolver.Holds || res.Offset != 7 || string(res.Held) != "first attempt" || log.appends != 1 {
		t.Errorf("%+v after %d writes", res, log.appends)
	}
}

func TestSearchWithoutAResultShowsAnEmptySlot(t *testing.T) {
	res := Run(t.Context(), Job{Task: resolver.Task{Goal: resolver.ReadStored, From: 8}, Log: new(fakeLog)})
	if res.Outcome != resolver.Empty {
		t.Errorf("got %+v", res)
	}
}

func TestFailedSearchProvesNothing(t *testing.T) {
	for err, why := range map[error]resolver.Why{
		sarama.ErrTopicAuthorizationFailed: resolver.Unreadable,
		sarama.ErrNotLeaderForPartition:    resolver.Failure,
		io.EOF:                             resolver.Failure,
	} {
		res := Run(t.Context(), Job{Task: resolver.Task{Goal: resolver.ReadStored}, Log: &fakeLog{findErr: err}})
		if res.Outcome != resolver.Unknown || res.Why != why || res.Err != err {
			t.Errorf("%v: %+v", err, res)
		}
	}
}

func TestFollowerIsOnlyRead(t *testing.T) {
	log := &fakeLog{endErr: sarama.ErrNotLeaderForPartition}
	res := Run(t.Context(), Job{Task: resolver.Task{UsesClientLogin: true, InOtherPartition: true, SuccessIsProof: true}, Log: log})
	if res.Outcome != resolver.Holds || log.appends != 0 {
		t.Errorf("%+v after %d writes", res, log.appends)
	}
}

func TestWritesAreRepeatedUntilTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		log, until := &fakeLog{code: wire.NotLeaderOrFollower}, time.Now().Add(time.Second)
		res := Run(ctx, Job{Task: resolver.Task{Repeat: resolver.UntilLeader}, Log: log, Until: until})
		if res.Outcome != resolver.Unknown || log.appends < 2 || time.Now().After(until) {
			t.Errorf("%+v after %d writes, %v before the deadline", res, log.appends, time.Until(until))
		}
	})
}
