package cli

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// runProtocol prints what Oncegate does with each API key.
func runProtocol(stdout io.Writer) int {
	fmt.Fprint(stdout, protocolTable())
	return 0
}

// protocolTable returns one line for each API key. MIN and MAX are the versions
// that clients are offered. DECODED are the versions that Oncegate reads.
func protocolTable() string {
	const theirs, none = "upstream's", "-"
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	row := strings.Repeat("%v\t", 7) + "%v\n"
	fmt.Fprintf(w, row, "KEY", "NAME", "ALLOWED", "HANDLING", "DECODED", "MIN", "MAX", "ADDRESSES")
	for _, k := range wire.Protocol() {
		decoded, limit, addresses := none, theirs, none
		if k.Decoded() {
			decoded = fmt.Sprintf("%d..%d", k.Min, k.Max)
		}
		if k.Limited {
			limit = fmt.Sprint(k.Max)
		}
		if k.Addresses != "" {
			addresses = k.Addresses
		}
		allowed := "named"
		if wire.ForClients(k.Key) {
			allowed = "always"
		}
		fmt.Fprintf(w, row, k.Key, k.Name, allowed, k.Handling, decoded, theirs, limit, addresses)
	}
	fmt.Fprintf(w, row, "other", none, "never", "passed", none, theirs, theirs, none)
	w.Flush()
	return text.String()
}
