package wire

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Details holds the parts of a partition's response that are usually empty.
type Details struct {
	// Partition has the record errors, the message, the current leader and other tagged fields. It
	// may be nil. Its error code and its offsets don't count: a client gets those of PartitionResponse.
	Partition      *kmsg.ProduceResponseTopicPartition
	Brokers        []kmsg.ProduceResponseBroker // with the addresses that the client may see
	ThrottleMillis int32
}

// Renumbered turns the refusal of a shortened batch into the response to the client's whole batch. written has the
// index in the whole batch of each record in the shortened one. The result names no brokers.
func (a PartitionResponse) Renumbered(written []int) PartitionResponse {
	if a.Details == nil || a.Details.Partition == nil {
		return a
	}
	resp := *a.Details.Partition
	resp.ErrorRecords = slices.Clone(resp.ErrorRecords)
	for i := range resp.ErrorRecords {
		e := &resp.ErrorRecords[i]
		if at := int(e.RelativeOffset); at >= 0 && at < len(written) {
			e.RelativeOffset = int32(written[at])
		}
		e.ErrorMessage = renumber(e.ErrorMessage, written)
	}
	resp.ErrorMessage = renumber(resp.ErrorMessage, written)
	a.BaseOffset, a.LogAppendTime = -1, -1
	a.Details = &Details{Partition: &resp, ThrottleMillis: a.Details.ThrottleMillis}
	return a
}

// ForRecords narrows a refusal with record errors to a part of its batch. The part has count records, and
// begins at the index first.
func (a PartitionResponse) ForRecords(first, count int32) PartitionResponse {
	resp := *a.Details.Partition
	all := resp.ErrorRecords
	resp.ErrorRecords = slices.DeleteFunc(slices.Clone(all), func(e kmsg.ProduceResponseTopicPartitionErrorRecord) bool {
		return e.RelativeOffset < first || e.RelativeOffset >= first+count
	})
	if len(resp.ErrorRecords) < len(all) {
		resp.ErrorMessage = nil // it lists the other records, too
	}
	indexes := make([]int, first+count)
	for n := range int(count) {
		indexes[int(first)+n] = n
	}
	a.Details = &Details{Partition: &resp, ThrottleMillis: a.Details.ThrottleMillis}
	return a.Renumbered(indexes)
}

// recordNumber finds where the messages of Kafka's LogValidator name a record by its index.
var recordNumber = regexp.MustCompile(`(batchIndex=|of message with offset |Record\(offset=)(\d+)`)

func renumber(message *string, written []int) *string {
	if message == nil {
		return nil
	}
	text := recordNumber.ReplaceAllStringFunc(*message, func(found string) string {
		parts := recordNumber.FindStringSubmatch(found)
		if at, err := strconv.Atoi(parts[2]); err == nil && at < len(written) {
			return parts[1] + strconv.Itoa(written[at])
		}
		return found
	})
	return &text
}

// Decode returns all fields of the partition's response. frame is the one that was peeked. The result
// does not alias it.
func (part *ProduceResponsePartition) Decode(version int16, frame []byte) (resp kmsg.ProduceResponseTopicPartition, err error) {
	// A response with nothing but this partition.
	flexible := version >= produceFlexible
	alone := appendCount(nil, 1, flexible)
	if version >= produceTopicIDs {
		alone = append(alone, part.TopicID[:]...)
	} else {
		alone = appendString(alone, "", flexible)
	}
	alone = append(appendCount(alone, 1, flexible), frame[part.start:part.end]...)
	alone = appendNoTags(alone, flexible)
	alone = append(alone, 0, 0, 0, 0) // throttle time
	alone = appendNoTags(alone, flexible)
	r := kmsg.ProduceResponse{Version: version}
	if err := r.ReadFrom(alone); err != nil {
		return resp, err
	}
	return r.Topics[0].Partitions[0], nil
}

// collect adds the details of the response for partition i to all, which may be nil.
func (a *PartitionResponse) collect(all map[int]*Details, i int) map[int]*Details {
	if a.Details != nil {
		if all == nil {
			all = make(map[int]*Details)
		}
		all[i] = a.Details
	}
	return all
}

// addDetails adds details to the response in dst[start:], which has the request's partitions in
// their order.
func (p *Produce) addDetails(dst []byte, start int, of map[int]*Details) []byte {
	if of == nil {
		return dst
	}
	decoded, body, err := decodeResponse(int16(kmsg.Produce), p.Header.Version, slices.Clone(dst[start:]))
	if err != nil {
		return dst // a broker's tagged field is malformed; the client will see that
	}
	r, i := decoded.(*kmsg.ProduceResponse), 0
	for _, topic := range r.Topics {
		for j := range topic.Partitions {
			if d := of[i]; d != nil {
				d.addTo(r, &topic.Partitions[j])
			}
			i++
		}
	}
	return r.AppendTo(dst[:start+body])
}

func (d *Details) addTo(r *kmsg.ProduceResponse, part *kmsg.ProduceResponseTopicPartition) {
	if resp := d.Partition; resp != nil {
		part.ErrorRecords, part.ErrorMessage = resp.ErrorRecords, resp.ErrorMessage
		part.CurrentLeader, part.UnknownTags = resp.CurrentLeader, resp.UnknownTags
	}
	for _, b := range d.Brokers {
		if !slices.ContainsFunc(r.Brokers, func(one kmsg.ProduceResponseBroker) bool { return one.NodeID == b.NodeID }) {
			r.Brokers = append(r.Brokers, b)
		}
	}
	r.ThrottleMillis = max(r.ThrottleMillis, d.ThrottleMillis)
}
