package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/backoff"
)

// The pauses of a job that waits double from firstPoll to longestPoll.
const (
	firstPoll   = time.Millisecond
	longestPoll = 50 * time.Millisecond
)

// sleep pauses a job that polls for the store or for its topic's ids. It returns false if the job's context ends meanwhile.
func (j *job) sleep(pause time.Duration) bool {
	return backoff.Sleep(j.ctx, pause+j.timerSkew())
}

// timerSkew returns a tiny extra pause that differs from job to job, so that their timers don't end at the same moment. In the
// simulation tests, such timers fire in a random order, and a run could not be repeated. The result tells 31 connections with
// 32 jobs each apart, and so stays below a microsecond.
func (j *job) timerSkew() time.Duration {
	return time.Duration(uint64(j.client.Link)%31*32 + j.number%32)
}
