package check

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"syscall"
)

// holdingsHeader is a header in the responses of /readyz. It lets a check tell the ports and the
// STATE_DIR of a running Oncegate from those of another process.
const holdingsHeader = "Oncegate-Holds"

// holdings are the ports and the STATE_DIR that an Oncegate uses. A nil value holds nothing.
type holdings struct {
	Ports [][2]int `json:"ports"` // the first and the last of each range
	State string   `json:"state"` // see folderID
}

// holdings returns what an Oncegate with these settings uses.
func (m *Machine) holdings() *holdings {
	h := &holdings{Ports: [][2]int{{m.BrokerBase, m.BrokerBase + m.BrokerCount - 1}}, State: folderID(m.StateDir)}
	for _, addr := range []string{m.Listen, m.Admin, m.Quit} {
		if port := portOf(addr); port != 0 {
			h.Ports = append(h.Ports, [2]int{port, port})
		}
	}
	return h
}

// Announce wraps admin, and adds the holdings of m to the responses of /readyz.
func (m Machine) Announce(admin http.Handler) http.Handler {
	text, _ := json.Marshal(m.holdings())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			w.Header().Set(holdingsHeader, string(text))
		}
		admin.ServeHTTP(w, r)
	})
}

func holdingsIn(header http.Header) *holdings {
	h := new(holdings)
	if json.Unmarshal([]byte(header.Get(holdingsHeader)), h) != nil {
		return nil
	}
	return h
}

func (h *holdings) hasPort(addr string) bool {
	port := portOf(addr)
	return h != nil && slices.ContainsFunc(h.Ports, func(r [2]int) bool { return r[0] <= port && port <= r[1] })
}

func (h *holdings) hasState(dir string) bool { return h != nil && h.State == folderID(dir) }

func portOf(addr string) int {
	_, digits, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(digits)
	return port
}

// folderID identifies a folder without revealing its path. It is the same for all paths to the
// folder.
func folderID(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		return ""
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
