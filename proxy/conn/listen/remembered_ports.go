package listen

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/ports"
)

// Clients outlive Oncegate, and come back to the ports that the previous process advertised. These are
// the same as today's ports, unless that process had another BROKER_LISTEN_COUNT.

// portsFile is a JSON object in STATE_DIR. It maps each port to the node id of the broker that had it
// last.
const portsFile = "ports.json"

// RememberPorts saves the brokers' ports in dir from now on, and reads the ports that the previous
// process saved there. Set unused if no process has used dir yet. RememberPorts must be called before
// the cluster runs.
func (l *Listeners) RememberPorts(dir string, unused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = filepath.Join(dir, portsFile)
	var owners map[int]int32
	content, err := os.ReadFile(l.file)
	if err == nil {
		err = json.Unmarshal(content, &owners)
	}
	switch {
	case err == nil:
		l.remembers = true
		for port, id := range owners {
			if port >= l.cfg.BrokerBase && port < l.cfg.BrokerBase+l.cfg.BrokerCount {
				l.owners[port] = id
			}
		}
	case !errors.Is(err, fs.ErrNotExist):
		notice.PortsNotRead.Log(l.cfg.Log, zap.String("file", l.file), zap.Error(err))
	case unused && l.isSidecar(): // a new gateway may get the clients of another one
		l.remembers = true
		l.save()
	}
}

// save writes portsFile, if RememberPorts was called. The caller holds mu.
func (l *Listeners) save() {
	if l.file == "" {
		return
	}
	content, err := json.Marshal(l.owners)
	if err == nil {
		err = os.WriteFile(l.file+".new", content, 0o600)
	}
	if err == nil {
		err = os.Rename(l.file+".new", l.file)
	}
	if err != nil {
		notice.PortsNotWritten.Log(l.cfg.Log, zap.Error(err))
	}
}

// openPreviousPorts makes each broker's previous port lead to it for a while, unless another broker
// needs that port. It is called with the first list of all brokers, before they get their ports. The
// caller holds mu.
func (l *Listeners) openPreviousPorts() {
	cfg, ids := &l.cfg, l.current()
	offsets, _ := ports.Assign(ids, cfg.BrokerCount)
	for port, id := range maps.Clone(l.owners) {
		b := l.byNode[id]
		if b == nil {
			continue
		}
		if offset, ok := offsets[id]; ok && cfg.BrokerBase+offset == port {
			continue // the broker keeps this port
		}
		l.stale.add(port, l.cfg.Clock.Now())
		if d := l.openPorts[port]; d == nil || d.target.Load().IsSpare() {
			l.open(port, b.endpoint, time.Now().Add(lingerFor)) // if a broker needs the port, bind reports an error
		}
	}
}
