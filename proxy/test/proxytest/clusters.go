package proxytest

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"golang.org/x/sys/unix"
)

// ClusterAt starts a cluster of one broker at a port, with a cluster id.
func ClusterAt(t *testing.T, port int, id string) *kfake.Cluster {
	t.Helper()
	listen := func(network, addr string) (net.Listener, error) {
		return (&net.ListenConfig{Control: sharePort}).Listen(t.Context(), network, addr)
	}
	return NewBroker(t, kfake.Ports(port), kfake.ClusterID(id), kfake.ListenFn(listen))
}

// ReplaceCluster puts an empty cluster in the place of one that ClusterAt has started. The port never refuses meanwhile.
// Otherwise Oncegate's own port would refuse a moment later, and reset a client that has just connected.
func ReplaceCluster(t *testing.T, former *kfake.Cluster, port int, id string) {
	t.Helper()
	ClusterAt(t, port, id)
	former.Close()
}

// sharePort lets another socket listen on the same port.
func sharePort(_, _ string, socket syscall.RawConn) (optionErr error) {
	err := socket.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	return errors.Join(err, optionErr)
}
