package resolve

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/resolver"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// fakeLog stores each batch at offset 7, unless it has a code or an error to return.
type fakeLog struct {
	code            int16
	findErr, endErr error
	appends         int
}

func (l *fakeLog) write() (produceerr.Response, error) {
	l.appends++
	return produceerr.Response{Code: l.code, Offset: 7}, nil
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
	res := Run(t.Context(), Job{Log: log, Write: log.write})
	if res.Outcome != resolver.Holds || res.Offset != 7 || string(res.Held) != "first attempt" || log.appends != 1 {
		t.Errorf("%+v after %d writes", res, log.appends)
	}
}

func TestSearchWithoutAResultShowsAnEmptySlot(t *testing.T) {
	res := Run(t.Context(), Job{Goal: resolver.ReadStored, From: 8, Log: new(fakeLog)})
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
		res := Run(t.Context(), Job{Goal: resolver.ReadStored, Log: &fakeLog{findErr: err}})
		if res.Outcome != resolver.Unknown || res.Why != why || res.Err != err {
			t.Errorf("%v: %+v", err, res)
		}
	}
}

func TestFollowerIsOnlyRead(t *testing.T) {
	log := &fakeLog{endErr: sarama.ErrNotLeaderForPartition}
	res := Run(t.Context(), Job{UsesClientLogin: true, InOtherPartition: true, SuccessIsProof: true, Log: log})
	if res.Outcome != resolver.Holds || log.appends != 0 {
		t.Errorf("%+v after %d writes", res, log.appends)
	}
}

func TestWritesAreRepeatedUntilTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, until := &fakeLog{code: wire.NotLeaderOrFollower}, time.Now().Add(time.Second)
		ctx, cancel := context.WithDeadline(t.Context(), until)
		defer cancel()
		res := Run(ctx, Job{Repeat: resolver.UntilFinal, Log: log, Write: log.write})
		if res.Outcome != resolver.Unknown || log.appends < 2 || time.Now().After(until) {
			t.Errorf("%+v after %d writes, %v before the deadline", res, log.appends, time.Until(until))
		}
	})
}
