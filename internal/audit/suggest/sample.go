// Package suggest finds the id of a topic's messages.
//
// [Read] takes a [Sample] of the newest records. It keeps digests of their headers and fields, and
// no content. [Judge] is a pure function from a sample to [Advice].
//
// A wrong id loses records, and no name proves that a part is an id. So the advice says what the sample
// shows: how often an id repeats, and in which fields the repeats differ. A rule says enforce only if
// the sample has repeats that bear the id out, all equal byte for byte, or if it has a dead-letter topic.
package suggest

import (
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/fields"
)

// Sample is what is known of some records of a topic.
type Sample struct {
	fields.Table
	Topic   string
	Cleanup string        // as in audit.Topic
	Ranges  []audit.Range // what was read
	Offsets int64         // in the whole selection

	origins     []origin // one for each row
	uncommitted int      // records of aborted and open transactions; they have no rows
	opaque      int      // values with a registry's prefix that were read without a registry
	large       int      // values whose fields were not listed, because of their size
}

// origin says where, when and how a record was written.
type origin struct {
	place         audit.Place
	time          int64 // milliseconds; negative if there is none
	transactional bool
}

// row is a record.
type row struct {
	*fields.Row
	*origin
}
