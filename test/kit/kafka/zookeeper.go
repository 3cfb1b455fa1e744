package kafka

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// Before 3.0, Kafka's own controllers were only a preview. So such a cluster has one ZooKeeper, which takes the place
// of the controllers that are not brokers.

func usesZooKeeper(version string) bool { return isBefore(version, 3) }

func (b *Broker) isZooKeeper() bool {
	_, controls := b.ports[Controller]
	return controls && usesZooKeeper(b.cluster.Version())
}

const (
	// zooKeeperSession is how long after its end a broker still counts as alive. ZooKeeper checks that once a tick.
	zooKeeperSession = 4 * time.Second
	zooKeeperTick    = 500 * time.Millisecond
	steadySession    = 2 * time.Minute
)

// zooKeeperSettings returns the settings of ZooKeeper itself.
func (b *Broker) zooKeeperSettings() map[string]string {
	return map[string]string{
		"dataDir":            filepath.Join(b.dir, "data"),
		"clientPortAddress":  "127.0.0.1",
		"clientPort":         fmt.Sprint(b.Port(Controller)),
		"tickTime":           fmt.Sprint(zooKeeperTick.Milliseconds()),
		"maxSessionTimeout":  fmt.Sprint(steadySession.Milliseconds()),
		"admin.enableServer": "false",
		"forceSync":          "no",
	}
}

// useZooKeeper replaces a broker's settings for controllers.
func (c *Cluster) useZooKeeper(lines map[string]string) {
	lines["broker.id"] = lines["node.id"]
	for name := range lines {
		if name == "node.id" || name == "process.roles" || strings.HasPrefix(name, "controller.") {
			delete(lines, name)
		}
	}
	session := zooKeeperSession
	if c.options.Steady {
		session = steadySession
	}
	lines["zookeeper.connect"] = c.controllers[0].Addr(Controller)
	lines["zookeeper.session.timeout.ms"] = fmt.Sprint(session.Milliseconds())
	lines["zookeeper.connection.timeout.ms"] = fmt.Sprint(startLimit.Milliseconds()) // ZooKeeper starts beside the brokers
}

// awaitSessionEnd waits until ZooKeeper has dropped a broker that was killed. If that started earlier, it would find
// its id taken, and end. The lock is held.
func (b *Broker) awaitSessionEnd() {
	if usesZooKeeper(b.cluster.Version()) {
		time.Sleep(time.Until(b.killed.Add(zooKeeperSession + 2*zooKeeperTick)))
	}
}
