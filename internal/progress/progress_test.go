package progress

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlySilenceEndsTheWork(t *testing.T) {
	for _, answers := range []time.Duration{0, 1, 100} {
		synctest.Test(t, func(t *testing.T) {
			var w Watch
			w.Note()
			time.Sleep(time.Hour) // an idle time is no silence
			began := time.Now()
			ctx, cancel := w.Limit(t.Context(), 5*time.Second, io.EOF)
			defer cancel()
			for range answers {
				time.Sleep(4 * time.Second)
				w.Note()
			}
			<-ctx.Done()
			if took := time.Since(began); took != (4*answers+5)*time.Second || context.Cause(ctx) != io.EOF {
				t.Errorf("%d answers: it has ended after %v with %v", answers, took, context.Cause(ctx))
			}
		})
	}
}
