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

// holdingsHeader is in the answers of /readyz. With it, a check beside a running Oncegate tells what
// that one holds from what another process holds.
const holdingsHeader = "Oncegate-Holds"

// holdings are what an Oncegate has taken on its machine. Nil has nothing.
type holdings struct {
	Ports [][2]int `json:"ports"` // the first and the last of each range
	State string   `json:"state"` // see folderID
}

// holdings returns what an Oncegate with these settings takes.
func (m *Machine) holdings() *holdings {
	h := &holdings{Ports: [][2]int{{m.BrokerBase, m.BrokerBase + m.BrokerCount - 1}}, State: folderID(m.StateDir)}
	for _, addr := range []string{m.Listen, m.Admin, m.Quit} {
		if port := portOf(addr); port != 0 {
			h.Ports = append(h.Ports, [2]int{port, port})
		}
	}
	return h
}

// Announce returns admin, with the holdings of m in its answers of /readyz.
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

// folderID is the same for all paths of a folder, and does not reveal one.
func folderID(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		return ""
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
