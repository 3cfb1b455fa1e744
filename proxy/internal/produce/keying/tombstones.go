package keying

import (
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// passTombstones makes a batch write the records again that a tombstone would undo otherwise; see
// keys.Tombstones.
func passTombstones(s *Step, kb *keyed.Batch) {
	if kb.PassTombstones(s.cfg.Keys) > 0 {
		s.client.Notice(notices.Notice{
			What:   "a repeat is stored again, since a tombstone without an id has deleted its record key in between",
			Remedy: "put the id into a header that tombstones have too, and name that header in the rule",
			Topic:  kb.Topic,
		})
	}
}
