package main

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// awaitFilling returns once the subject's bookmarks have passed all its messages. It returns for how long that has kept it busy.
// The pause between two readings does not count, since a steady load would fill it.
func (s *costSubject) awaitFilling() (busy time.Duration, err error) {
	if s.storeAddr == "" {
		return 0, nil
	}
	store := redis.NewClient(&redis.Options{Addr: s.storeAddr, ReadTimeout: time.Minute})
	defer store.Close()
	const step = 50 * time.Millisecond
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
		if read, err := s.messagesRead(store); err != nil || read == s.next {
			return busy, err
		}
		before, began := s.proc.cpu()+s.store.cpu(), time.Now()
		time.Sleep(step)
		if s.proc.cpu()+s.store.cpu()-before > step/5 {
			busy += time.Since(began)
		}
	}
	return busy, fmt.Errorf("filling has not caught up after two minutes")
}

// messagesRead returns the sum of the subject's bookmarks.
func (s *costSubject) messagesRead(store *redis.Client) (sum int, err error) {
	if len(s.bookmarks) < paymentPartitions {
		if s.bookmarks, err = store.Keys(context.Background(), "oncegate:read:*").Result(); err != nil {
			return 0, err
		}
	}
	for _, name := range s.bookmarks {
		var offset int
		if _, err := fmt.Sscan(store.Get(context.Background(), name).Val(), &offset); err != nil {
			return 0, fmt.Errorf("the bookmark %s: %w", name, err)
		}
		sum += offset
	}
	return sum, nil
}
