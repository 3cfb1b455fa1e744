package writer

import (
	"context"
	"errors"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// A search before a batch goes again (see core/forgotten.go) must not keep that batch from being written. Its timestamps
// are old or missing, so they say little about where it lies, and the log may be long.

const (
	// Such a search reads so many MiB from where the batch can begin. Then it reads backwards from the log's end.
	briefSearchReads    = 16
	briefSearchEndBytes = 64 << 20
	// maxBrokenSearches is how many searches in a row may break off, before the log counts as unreadable.
	maxBrokenSearches = 3
	// A mark has no other protection. So its searches go on for about ten seconds.
	maxBrokenMarkSearches = 25
)

// findBriefly is Reader.Find for a search before a resend.
func findBriefly(ctx context.Context, log *kafkalog.Reader, s kafkalog.Search) (kafkalog.Found, error) {
	if s.Likely.UnixMilli() < 0 { // no timestamp leads to the batch
		s.From = max(0, s.From)
	}
	s.Reads = briefSearchReads
	found, err := log.Find(ctx, s)
	if !errors.Is(err, kafkalog.ErrTooMuch) {
		return found, err
	}
	last, err := log.LastBatches(ctx, s.ProducerID, time.Time{}, briefSearchEndBytes)
	for _, batch := range last {
		if found := s.In(batch); found.Batch != nil {
			return found, nil
		}
	}
	return kafkalog.Found{}, err
}

// givesUpSearch reports whether a batch goes again after its search has failed, although another search might succeed.
func (w *Writer) givesUpSearch(err error) bool {
	if !w.core.IsSearchBeforeResend() {
		return false
	}
	oldest, followersLag := &w.core.Parts()[0], errors.Is(err, kafkalog.ErrNotCommitted)
	switch isMark := oldest.Stamp.IsMark(); {
	case isMark && followersLag: // a wait is better than a duplicate, unless it may end in an error that nobody is told
		return oldest.Acks0 && w.core.LacksReplicas()
	case isMark:
		return w.brokenSearches >= maxBrokenMarkSearches
	case followersLag: // its client does not want to wait for the followers
		return oldest.Acks0 || oldest.Acks != -1
	}
	return w.brokenSearches >= maxBrokenSearches
}
