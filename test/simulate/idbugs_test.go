package simulate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// The bugs for topics with ids are planted in the proxy's settings, in what it reads from the log,
// and in what it says to the store. None of them depends on a line of its source.

// configure may change a gate's settings for ids.
func (g bug) configure(at *gate, cfg *idtable.Config) {
	switch g {
	case idsNotRestored:
		if at.dir != "" {
			os.RemoveAll(cfg.Journal.Dir)
		}
		cfg.Rebuild = false
	case idsForgotten:
		cfg.Bytes = 200
	case conflictSkipped:
		cfg.Rules[0].RejectConflicts = false
	case notFilled:
		cfg.Rebuild = false
	case outageIgnored:
		cfg.Forward = true
	}
}

// readable returns the batches that the proxy can read from a partition.
func (g bug) readable(p *partition) [][]byte {
	if g != readsUncommitted || p.uncommitted == nil {
		return p.batches
	}
	return append(slices.Clone(p.batches), append(binary.BigEndian.AppendUint64(nil, uint64(len(p.log))), p.uncommitted[8:]...))
}

// fetched may change a batch that the proxy reads from a partition.
func (g bug) fetched(p *partition, batch []byte) []byte {
	h, _ := wire.PeekBatch(batch)
	switch g {
	case slotNotRead: // the slot seems to hold what was written to it last
		for _, tried := range slices.Backward(p.tried) {
			if t, _ := wire.PeekBatch(tried); t.ProducerID == h.ProducerID && t.BaseSequence == h.BaseSequence {
				return append(binary.BigEndian.AppendUint64(nil, uint64(h.BaseOffset)), tried[8:]...)
			}
		}
	case slotMisread: // none of its records is recognised
		var header kmsg.RecordBatch
		header.ReadFrom(batch)
		return encodeBatch(header, slices.Repeat([]string{"x#x=x"}, int(h.RecordCount)))
	}
	return batch
}

// command may change a command on its way to the store.
func (g bug) command(c *storeConn, command []string) []string {
	command = slices.Clone(command)
	switch {
	case g == storeNotShared:
		for i, word := range command {
			if strings.HasPrefix(word, storePrefix) {
				command[i] = fmt.Sprint(word, c.site)
			}
		}
	case g == rivalsIgnored && command[0] == "get" && strings.HasPrefix(command[1], storePrefix+"slot:"):
		command[1] += "?"
	case g == rosterLost && command[0] == "get" && strings.HasPrefix(command[1], storePrefix+"roster:"):
		command[1] += "?"
	case g == claimExpires && isClaim(command):
		command[slices.Index(command, "px")+1] = "10"
	}
	return command
}

// storePrefix begins the names of all ids in the store.
const storePrefix = "oncegate:"

// result may change the store's answer to a command.
func (g bug) result(command []string, answer []byte) []byte {
	_, value, _ := bytes.Cut(answer, []byte("\r\n"))
	if g != pendingIsStored || !isClaim(command) || !bytes.HasPrefix(value, []byte("P")) {
		return answer
	}
	// The id is stored in the slot's partition, at offset −1 (see internal/store/redisstore/value.go).
	stored := slices.Concat([]byte("S"), value[1:5], bytes.Repeat([]byte{0xff}, 8), []byte{0, 0})
	return fmt.Appendf(nil, "$%d\r\n%s\r\n", len(stored), stored)
}

// sentBefore reports whether other requests have brought all messages of a batch to a proxy.
func (w *world) sentBefore(b *clientBatch) bool {
	for i := range b.values {
		if w.entryOf(b, i).arrivals == 0 {
			return false
		}
	}
	return true
}
