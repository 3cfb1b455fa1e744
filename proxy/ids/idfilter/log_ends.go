package idfilter

import (
	"errors"
	"slices"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// This file finds out where a partition's log ends. Each slot keeps that offset from before its write. If the outcome of the
// write is unknown, the search for the slot begins there, and need not read the whole log.

// logEnd returns the offset from which a search for the job's slot would read: the partition's next batch lies there or later. It
// asks the leader only if none is cached.
func (j *job) logEnd() (from int64, err error) {
	at := j.partition()
	from, known := j.cfg.IDs.LogEnd(at)
	if !known {
		j.noteWaitForKafka()
		from, err = j.w.Log().End(j.ctx)
	}
	switch {
	case j.login.IsPassthrough() && errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		return 0, ask.Forbidden // a user that may write may also list offsets, so this one may not write
	case err != nil:
		return 0, err
	case !known:
		j.cfg.IDs.NoteLogEnd(at, from)
	}
	return from, nil
}

func (j *job) partition() topics.Partition {
	return topics.Partition{Topic: j.batch.Producer.Topic, Index: j.w.To.Index}
}

// learnLogEnds caches the end offsets that some jobs lack, with one request in place of one for each job. Some clients send only
// one partition in each request. So it also asks for the other partitions of their topics that have the same leader.
func (s *Step) learnLogEnds(jobs []*job) {
	var wanted []topics.Partition
	isKnown := func(at topics.Partition) bool { _, known := s.cfg.IDs.LogEnd(at); return known }
	for _, j := range jobs {
		if !isKnown(j.partition()) {
			wanted = append(append(wanted, j.partition()), j.takeNeighboursToAsk()...)
		}
	}
	if wanted = slices.DeleteFunc(wanted, isKnown); len(wanted) < 2 {
		return // no round trip would be saved; a job asks for its own partition in logEnd
	}
	for _, j := range jobs {
		j.noteWaitForKafka()
	}
	for at, end := range jobs[0].broker().ListOffsets(wanted, kafkalog.Newest) { // all jobs have the same leader
		if end.ErrorCode == wire.None {
			s.cfg.IDs.NoteLogEnd(at, end.Offset)
		}
	}
}

// neighbourPause is how many seconds lie between two questions about a topic's other partitions. The broker may refuse them.
const neighbourPause = 60

// takeNeighboursToAsk returns the partitions of the job's topic that have the same leader, so that one request gets all their end
// offsets. It returns them only once in neighbourPause. If the broker refuses some, not every job should ask for them again.
func (j *job) takeNeighboursToAsk() (all []topics.Partition) {
	own, now := j.partition(), j.cfg.Clock.Seconds()
	j.mu.Lock()
	askedAt, wasAsked := j.askedEnds.Get(own.Topic)
	wasAskedRecently := wasAsked && now-askedAt < neighbourPause
	if !wasAskedRecently {
		j.askedEnds.Put(own.Topic, now)
	}
	j.mu.Unlock()
	ownLeader, _ := j.cfg.Cluster.Leader(j.batch.Topic, own.Index)
	for index := int32(0); !wasAskedRecently; index++ {
		leader, exists := j.cfg.Cluster.Leader(j.batch.Topic, index)
		if !exists { // the topic has no more partitions
			break
		}
		if leader == ownLeader {
			all = append(all, topics.Partition{Topic: own.Topic, Index: index})
		}
	}
	return all
}
