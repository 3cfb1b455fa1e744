package idreport

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// This file reports replays: repeats that are stored again on purpose, so that their record key keeps the right last value.

// NoticeStoredAgain gives a notice for each reason why a batch's repeats are stored again. It explains the duplicates to the
// user.
func (rep *Reporter) NoticeStoredAgain(batch *idtable.Batch, causes []replay.Cause) {
	for _, cause := range slices.Compact(causes) {
		// With precaution=on, the user has asked for replays. One after a tombstone happens without that option, too.
		if batch.Rule.Precaution == idtable.PrecautionOn && cause != replay.AfterTombstone {
			continue
		}
		n := notices.Notice{Kind: storedAgainNotices[cause], Topic: batch.Topic}
		if cause == replay.AfterTombstone && rep.cfg.IsPolicyUnknown(batch.TopicID) {
			n.Remedy = "if the topic is not compacted, give the user DESCRIBE_CONFIGS on it, and restart Oncegate; " +
				"otherwise put the id into a header, in tombstones too"
		}
		rep.client.Notice(n)
	}
}

var storedAgainNotices = map[replay.Cause]*notice.Kind{
	replay.AfterTombstone: notice.AgainAfterTombstone,
	replay.AfterNewValue:  notice.AgainAfterNewValue,
	replay.AfterOldValue:  notice.AgainAfterOldValue,
	replay.NoRoom:         notice.AgainForLackOfRoom,
}
