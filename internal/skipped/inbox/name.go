package inbox

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// This file tells whether two processes would find the same conflicts open. Only then do Oncegates share a count, and only then
// may a tool erase what it takes for decided.

// Terms returns all that the count depends on, but for the cluster.
func (r *Rule) Terms() string {
	terms := []any{r.Letters, r.ID(), r.Compare, r.Ignore, r.IDWindow(), r.Deliveries}
	if !match.IsOwnLetters(r.DeadLetter) { // these have the letters of one topic only
		terms = append(terms, r.patterns)
	}
	if r.NeedsRegistry() {
		terms = append(terms, identity.Addresses(r.Registry))
	}
	return fmt.Sprintf("%q", terms)
}

// CountName returns the name of the rule's count in a cluster. Two clusters with the same topics may share a store.
func (r *Rule) CountName(clusterID string) string {
	digest := sha256.Sum256([]byte(clusterID + r.Terms()))
	return fmt.Sprintf("%x", digest[:16])
}

// IsKeptUp reports whether the text of a count's entry in the store shows that an Oncegate counts now.
func IsKeptUp(text string) bool {
	var e entry
	return json.Unmarshal([]byte(text), &e) == nil && time.Since(time.UnixMilli(e.Written)).Abs() < 3*Beat
}
