package simulate

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// The proxy's dead letters are answered at once (see answerNow). Their topic has
// one partition, which any broker leads. Its connections break like all others.
const (
	lettersTopic  = "left-out"
	lettersClient = "oncegate-dead-letters"
)

// isAboutLetters reports whether a request asks for the dead-letter topic, or for Oncegate's own.
func isAboutLetters(req *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool {
		return t.Topic != nil && (*t.Topic == lettersTopic || match.IsOwnLetters(*t.Topic))
	})
}

// describeLetters names this broker as the leader, and lists no other.
func (b *broker) describeLetters(req *kmsg.MetadataRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.MetadataResponse)
	r.Brokers = []kmsg.MetadataResponseBroker{{NodeID: b.id, Host: fmt.Sprintf("b%d", b.id), Port: 9092}}
	for _, t := range req.Topics {
		r.Topics = append(r.Topics, kmsg.MetadataResponseTopic{Topic: t.Topic, Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: b.id}}})
	}
	return r
}

// takeLetters stores the letters of a request, unless a fault makes the broker refuse them.
func (b *broker) takeLetters(req *kmsg.ProduceRequest) kmsg.Response {
	log, answer := &b.w.log, kmsg.NewProduceResponseTopicPartition()
	_, all := decodeRecords(req.Topics[0].Partitions[0].Records)
	if b.w.now() < log.lettersRefused {
		all = nil
		if b.w.bug != letterErrorIgnored {
			answer.ErrorCode = wire.MessageTooLarge
		}
	}
	for _, r := range all {
		isMarked := string(r.Headers[len(r.Headers)-1].Value) == "true"
		r.Headers = slices.DeleteFunc(r.Headers, func(h kmsg.Header) bool { return h.Key != idHeader && h.Key != againHeader })
		log.letters = append(log.letters, contentOf(&r))
		if isMarked {
			log.letters = append(log.letters, marked+contentOf(&r))
		}
	}
	r := req.ResponseKind().(*kmsg.ProduceResponse)
	r.Topics = []kmsg.ProduceResponseTopic{{Topic: req.Topics[0].Topic, Partitions: []kmsg.ProduceResponseTopicPartition{answer}}}
	return r
}

// marked begins a second entry for a letter that says it is a conflict.
const marked = "differs "

// hasLetter reports whether the dead-letter topic has a content. Unlike the other topic, the proxy's goroutines append to it.
func (c *cluster) hasLetter(content string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.letters, content)
}
