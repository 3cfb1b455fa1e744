package telemetry

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// impatience lists what a client does when it gives up waiting.
var impatience = []*notice.Kind{
	notice.RetryToOtherPartition,
	notice.RetryFromOtherClient,
	notice.StoppedWaiting,
	notice.Resent,
	notice.RetryAfterNewerValue,
}

// blameRaisedAcks names the cause in the signs of duplicates that came while their topic waited for a replica. With
// Kafka alone, their client would not have given up.
func blameRaisedAcks(all []sign) {
	const together = time.Minute
	waits := slices.DeleteFunc(slices.Clone(all), func(s sign) bool { return s.kind != notice.SlowReplica })
	for i := range all {
		one := &all[i]
		isCause := func(wait sign) bool { return wait.Topic == one.Topic && wait.last.Sub(one.last).Abs() <= together }
		if slices.Contains(impatience, one.kind) && slices.ContainsFunc(waits, isCause) {
			one.remedy = "let the client wait 30 seconds for a replica, or set RAISE_ACKS=off; or " + one.remedy
		}
	}
}
