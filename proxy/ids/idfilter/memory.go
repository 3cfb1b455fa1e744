package idfilter

import (
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// This file says how much of the memory budget a request under a rule takes.

// RecordBytes is the memory that a record with an id takes while it is in flight.
const RecordBytes = 128

// repeatBytes is what a record's job takes on top of that if it is a repeat, and waits for its original or its dead letter. Any
// record may turn out to be one.
const repeatBytes = 128

// A batch under a rule gets a job, with a goroutine and a copy of at least frame.MinChunk. A partition has only one job at a
// time. So the first few batches of a request are not counted, or a backlog for a few partitions would use up the budget.
const (
	jobBytes = 16 << 10
	fewJobs  = 16
)

// Memory returns how many bytes of the memory budget the current request needs for its ids, and for the jobs of its batches. The
// request's size does not show that: a few compressed kilobytes can hold many thousand records. Only ofIDs can make a request too
// large. If ofJobs exceeds the budget, the request just goes alone.
func (s *Step) Memory() (ofIDs, ofJobs int64) {
	if s.cfg.IDs == nil {
		return 0, 0
	}
	var rule *idtable.Rule
	nameUnknown := false // the topic's name is not known yet, so it may have a rule
	topicIndex, jobs := -1, int64(0)
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.TopicIndex != topicIndex { // the first batch of a topic
			nameUnknown = len(part.Topic) == 0 && s.client.Topics.Name(nil, part.TopicID) == ""
			rule = s.rules.topicRule(part.Topic, part.TopicID)
			topicIndex = part.TopicIndex
		}
		n := part.Batch.RecordCount
		isReadable := part.Problem == wire.BatchOK && n <= records.MaxRecords
		if isReadable && (nameUnknown || s.rules.chooseRule(part, rule).rule != nil) {
			ofIDs += int64(n) * RecordBytes
			ofJobs += int64(n) * repeatBytes
			jobs++
		}
	}
	return ofIDs, ofJobs + max(0, jobs-fewJobs)*jobBytes
}
