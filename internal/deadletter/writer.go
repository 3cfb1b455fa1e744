package deadletter

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/oncegate/oncegate/internal/counts"
)

const (
	// roomBytes limits the letters that are under way. The memory budget knows only their compressed size.
	roomBytes = 8 << 20
	// pause is the time between a failure and the next attempt to reach a topic.
	pause = time.Second
)

// Writer writes letters to their topics. It connects when the first one comes. It is safe for concurrent use.
type Writer struct {
	kafka   Kafka
	counts  *counts.Letters
	log     *zap.Logger
	life    context.Context
	end     context.CancelFunc
	room    *semaphore.Weighted
	running sync.WaitGroup
	topics  sync.Map // a *mailbox by its topic's name
}

// mailbox is the way to one dead-letter topic.
type mailbox struct {
	mu       sync.Mutex
	current  *lease // nil if there is none
	failedAt time.Time
	failure  error  // of the last attempt to get a lease
	said     string // the last news in the log
}

// lease is a producer, and its users.
type lease struct {
	*Producer
	users sync.WaitGroup
}

// NewWriter returns a writer. The caller must close it.
func NewWriter(k Kafka, counted *counts.Letters, log *zap.Logger) *Writer {
	w := &Writer{kafka: k, counts: counted, log: log, room: semaphore.NewWeighted(roomBytes)}
	w.life, w.end = context.WithCancel(context.Background())
	return w
}

// Close makes the letters fail that are under way, and closes the connections. No Post may be called any more.
func (w *Writer) Close() {
	w.end()
	w.running.Wait()
	for _, box := range w.topics.Range {
		if l := box.(*mailbox).current; l != nil {
			l.Close()
		}
	}
}

// Delivery is the writing of some letters.
type Delivery struct {
	Done chan struct{} // is closed when Err is known
	Err  error         // nil if Kafka has stored all
}

// Post begins to write letters, which must be of one partition. It may wait for memory, and then reads them a
// second time. It keeps none of their bytes. The first error of the letters ends the delivery.
func (w *Writer) Post(ctx context.Context, topic string, letters iter.Seq2[*Letter, error]) *Delivery {
	d := &Delivery{Done: make(chan struct{})}
	all, size, err := wrapAll(letters)
	if err == nil && !w.room.TryAcquire(size) {
		all, err = w.waitForRoom(ctx, size, letters)
	}
	if err != nil {
		d.Err = err
		close(d.Done)
		return d
	}
	w.running.Go(func() {
		defer close(d.Done)
		defer w.room.Release(size)
		d.Err = w.write(topic, all)
	})
	return d
}

func (w *Writer) waitForRoom(ctx context.Context, size int64, letters iter.Seq2[*Letter, error]) ([]Message, error) {
	if err := w.room.Acquire(ctx, size); err != nil {
		return nil, err
	}
	all, _, err := wrapAll(letters)
	if err != nil {
		w.room.Release(size)
	}
	return all, err
}

// wrapAll returns the messages for some letters, and the room that they need. The letters of one partition keep
// their order: they get the same Partition, which has yet to be reduced to one that exists.
func wrapAll(letters iter.Seq2[*Letter, error]) (all []Message, size int64, err error) {
	for l, err := range letters {
		if err != nil {
			return nil, 0, err
		}
		m := Message{l.wrap(), int32(crc32.ChecksumIEEE([]byte(l.Topic))>>2) + l.Partition&(1<<30-1)}
		all, size = append(all, m), size+int64(m.Size())
	}
	return all, min(size, roomBytes), nil
}

// write returns when Kafka has stored all messages, or when that has failed.
func (w *Writer) write(topic string, all []Message) error {
	found, _ := w.topics.LoadOrStore(topic, new(mailbox))
	box := found.(*mailbox)
	l, err := w.take(box, topic)
	if err == nil {
		err = l.deliver(all)
		l.users.Done()
	}
	switch {
	case err == nil:
		w.counts.Written.Add(uint64(len(all)))
		w.say(box, topic, nil)
		return nil
	case isTooLarge(err):
		err = &Problem{What: "a message is too large for the dead-letter topic " + topic, Remedy: "raise its max.message.bytes"}
	case l != nil:
		w.retire(box, l)
	}
	w.counts.Failed.Add(uint64(len(all)))
	w.say(box, topic, err)
	return err
}

func (l *lease) deliver(all []Message) error {
	for i := range all {
		all[i].Partition %= int32(l.topic.partitions)
	}
	err := l.Send(all)
	if errors.Is(err, sarama.ErrInvalidTimestamp) { // the topic limits them; a header has them, too
		for i := range all {
			all[i].Timestamp = -1
		}
		err = l.Send(all)
	}
	return err
}

// take returns the producer of a topic. The caller is one of its users.
func (w *Writer) take(box *mailbox, topic string) (*lease, error) {
	asked := time.Now()
	box.mu.Lock()
	defer box.mu.Unlock()
	if box.current == nil && box.failure != nil && box.failedAt.After(asked) { // it has waited for that attempt
		return nil, box.failure
	}
	if box.current == nil {
		w.sleep(time.Until(box.failedAt.Add(pause)))
		box.current, box.failure = w.open(topic)
	}
	if box.failure != nil {
		box.failedAt = time.Now()
		return nil, box.failure
	}
	box.current.users.Add(1)
	return box.current, nil
}

// open looks at a topic, and returns a producer if it is fit for dead letters.
func (w *Writer) open(topic string) (*lease, error) {
	t, err := w.kafka.describe(w.life, topic, true)
	for range 10 { // a new topic takes a moment
		if err != nil || !t.missing || t.creates == "false" {
			break
		}
		w.sleep(100 * time.Millisecond)
		t, err = w.kafka.describe(w.life, topic, true)
	}
	if err != nil {
		return nil, err
	}
	if t.missing {
		t.creates = "false"
	}
	if p := t.problem(); p != nil && p.Fatal {
		return nil, p
	}
	if t.partitions == 0 {
		return nil, fmt.Errorf("the dead-letter topic %s has no partition", topic)
	}
	return &lease{Producer: w.kafka.producer(w.life, t, false)}, nil
}

// retire gives up a producer that has failed. Its topic may have changed, and sarama would go on failing for
// ten seconds.
func (w *Writer) retire(box *mailbox, l *lease) {
	box.mu.Lock()
	defer box.mu.Unlock()
	if box.current != l {
		return
	}
	box.current, box.failedAt = nil, time.Now()
	w.running.Go(func() {
		l.users.Wait()
		l.Close()
	})
}

func (w *Writer) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.life.Done():
	}
}

// say logs the outcome of a write, unless the last one had the same.
func (w *Writer) say(box *mailbox, topic string, err error) {
	box.mu.Lock()
	defer box.mu.Unlock()
	news := fmt.Sprint(err)
	if news == box.said || w.life.Err() != nil {
		return
	}
	box.said = news
	if err != nil {
		w.log.Error("can't write to a dead-letter topic; batches with repeats get a retriable error", zap.String("dead_letter", topic), zap.Error(err))
		return
	}
	w.log.Info("messages that a rule leaves out are kept in its dead-letter topic; 'oncegate restore' puts them back", zap.String("dead_letter", topic))
}
