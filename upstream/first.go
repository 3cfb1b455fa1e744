package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/oncegate/oncegate/upstream/dial"
)

// First connects to one of the addresses, starting at the index from. If an address fails or is slow,
// it tries the next one. It returns the first connection, and the index of its address.
func First(ctx context.Context, all []string, from int, reach func(context.Context, string) (net.Conn, error)) (net.Conn, int, error) {
	conn, n, errs := dial.First(ctx, all, from, reach, func(late net.Conn) { late.Close() })
	return conn, n, errors.Join(errs...)
}

// ErrOtherCluster means that an address leads to another cluster than expected.
var ErrOtherCluster = errors.New("wrong Kafka cluster")

func otherCluster(addr, id, wanted string) error {
	return fmt.Errorf("%w: %s leads to cluster %s, but clients use cluster %s", ErrOtherCluster, addr, id, wanted)
}
