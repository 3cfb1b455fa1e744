package idtable

import "time"

// Only the released package proxy/keyed uses this file.

// Partition names a partition as a request does.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32
}

// Pause stops the checks of a partition's batches with acks=0 until a time.
func (k *Keys) Pause(partition Partition, until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.paused == nil || len(k.paused) >= maxRemembered {
		k.paused = make(map[Partition]time.Time)
	}
	k.paused[partition] = until
}

// IsPaused reports whether Pause has stopped the checks of a partition.
func (k *Keys) IsPaused(partition Partition, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return now.Before(k.paused[partition])
}

// shutdownChecks is for how long a shutdown keeps checking the ids of batches with acks=0.
const shutdownChecks = time.Second

// NoteShutdown records that the proxy shuts down. Only the time of the first call counts.
func (k *Keys) NoteShutdown(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.shutdownAt.IsZero() {
		k.shutdownAt = now
	}
}

// IsShutdownLate reports whether batches with acks=0 must be forwarded unchecked now, so that Kafka gets them before
// the process ends. NoteShutdown must be called first.
func (k *Keys) IsShutdownLate(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return now.Sub(k.shutdownAt) > shutdownChecks
}
