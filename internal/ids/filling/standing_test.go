package filling

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/batches"
)

const only = "000" // the topic of a fleet that has one

func expectDoubt(t *testing.T, when string, kind *notice.Kind, want bool, pods ...*Filler) {
	t.Helper()
	for i, pod := range pods {
		got := false
		for d := range pod.doubts() {
			got = got || d.topic == only && d.kind == kind
		}
		if got != want {
			t.Errorf("%s: pod %d has the notice: %v", when, i, got)
		}
	}
}

func TestEachPodSaysThatFillingIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(1, 0, time.Second)
		pods := []*Filler{f.startPod(t), f.startPod(t)}
		produce := func(each time.Duration, count int) {
			for range count {
				write(pods[0], only)
				write(pods[1], only)
				f.topics[only].end.Add(1)
				time.Sleep(each)
			}
		}
		produce(2*time.Second, 100)
		expectDoubt(t, "while it keeps up", notice.FillingBehind, false, pods...)
		produce(time.Second/2, 150)
		for range 200 {
			produce(time.Second/2, 1)
			expectDoubt(t, "while it falls behind", notice.FillingBehind, true, pods...)
		}
		time.Sleep(5 * time.Minute)
		expectDoubt(t, "once it has caught up", notice.FillingBehind, false, pods...)
	})
}

func TestALogThatGoesBackIsShownForADay(t *testing.T) {
	for name, c := range map[string]struct {
		end    int64 // at the second look
		leader int32
		isLoss bool
	}{
		"it stays short":                    {end: 5, leader: 1, isLoss: true},
		"new records make up for the loss":  {end: 12, isLoss: true},
		"a former leader has told that end": {end: 10, leader: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 10, 0)
			first, topic := f.startPod(t), f.topics[only]
			write(first, only)
			topic.end.Store(5)
			for !topic.isRead() {
				time.Sleep(time.Millisecond)
			}
			topic.end.Store(c.end)
			f.leader.Store(c.leader)
			time.Sleep(23 * time.Hour)
			later := f.startPod(t)
			write(later, only)
			expectDoubt(t, name, notice.LogIsShorter, c.isLoss, first, later)
			time.Sleep(61 * time.Minute)
			expectDoubt(t, name+", a day ago", notice.LogIsShorter, false, first, later)
		})
	}
}

func TestAWriteOutwaitsOneUnknownError(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.DescribeConfigs} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 3, 0)
			var once sync.Once
			f.edit = func(resp kmsg.Response, _ bool) {
				if resp.Key() == key.Int16() {
					once.Do(func() { refuse(resp, -1) })
				}
			}
			if write(f.startPod(t), only); !f.topics[only].isRead() {
				t.Errorf("%s: the write went on before the topic was read", key.Name())
			}
		})
	}
}

func refuse(resp kmsg.Response, code int16) {
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		resp.Topics[0].Partitions[0].ErrorCode = code
	case *kmsg.DescribeConfigsResponse:
		resp.Resources[0].ErrorCode, resp.Resources[0].Configs = code, nil
	}
}

func TestATopicInDoubtIsNotRead(t *testing.T) {
	for name, edit := range map[string]func(kmsg.Response, bool){
		"it may be compacted": func(resp kmsg.Response, _ bool) {
			if resp.Key() == kmsg.DescribeConfigs.Int16() {
				refuse(resp, wire.TopicAuthorizationFailed)
			}
		},
		"its leader has an earlier topic of that name": func(resp kmsg.Response, isOfLeader bool) {
			if m, ok := resp.(*kmsg.MetadataResponse); ok && isOfLeader {
				m.Topics[0].TopicID[0]++
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(1, 3, 0)
			f.edit = edit
			if write(f.startPod(t), only); f.topics[only].bookmark.Load() != refill.NoBookmark {
				t.Errorf("%s, but it was read", name)
			}
		})
	}
}

func TestAPartitionIsHalfReadUntilItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(1, 30, time.Second)
		f.forwards = true
		pod := f.startPod(t)
		write(pod, only)
		during := pod.IsHalfRead(idOfName(only), 0)
		time.Sleep(time.Minute)
		if after := pod.IsHalfRead(idOfName(only), 0); !during || after {
			t.Errorf("when writes go on: %v; at the end: %v", during, after)
		}
	})
}

// With LogAppendTime, a broker changes only the batch's header.
func TestTheBrokersTimeBeginsTheWindow(t *testing.T) {
	const logAppendTime = 8
	for attributes, want := range map[int16]int64{0: 1000, logAppendTime: 5000} {
		header := batches.Plain()
		header.Attributes, header.FirstTimestamp, header.MaxTimestamp = attributes, 1000, 5000
		batch := batches.Of(header, kmsg.Record{Value: []byte("a")})
		h, _ := wire.PeekBatch(batch)
		all, _, err := (&Topic{IDsBy: records.Identity{By: records.ByContent}}).recordsOf(t.Context(), &h, batch)
		if err != nil || all[0].Timestamp != want {
			t.Errorf("attributes %d: got %+v and %v", attributes, all, err)
		}
	}
}

func TestAWriteOutwaitsTheElectionAfterAHangingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(1, 3, time.Second)
		f.leader.Store(hangingBroker)
		time.AfterFunc(9*time.Second, func() { f.leader.Store(1) })
		if waited := write(f.startPod(t), only); !f.topics[only].isRead() {
			t.Errorf("after %v, the write went on before the topic was read", waited)
		}
	})
}
