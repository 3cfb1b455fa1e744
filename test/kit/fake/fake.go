// Package fake starts fake brokers (kfake) for the tests of upstream and its packages.
package fake

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// Start starts a cluster that runs until the test ends. It has one broker, unless opts say otherwise.
func Start(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	k, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.ListenFn(Listen(t))}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

// UnusedAddr returns an address where nothing listens.
func UnusedAddr(t *testing.T) string {
	t.Helper()
	if n := networkOf(t); n != nil {
		return n.unusedAddr()
	}
	return fmt.Sprintf("127.0.0.1:%d", kafka.Ports(t, 1))
}

// BrokersOver asks for metadata with raw bytes on conn, as the data path does, and returns the
// number of brokers. It sets no deadline, so that one that was left on conn would show.
func BrokersOver(t *testing.T, conn net.Conn) int {
	t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 9
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw")).AppendRequest(nil, req, 1)); err != nil {
		t.Fatalf("a raw Metadata request can't be sent: %v", err)
	}
	answer, err := ReadAnswer(conn)
	if err != nil {
		t.Fatalf("no answer to a raw Metadata request: %v", err)
	}
	resp, err := wire.DecodeResponse(req.Key(), req.Version, answer)
	if err != nil {
		t.Fatal(err)
	}
	return len(resp.(*kmsg.MetadataResponse).Brokers)
}

// ReadAnswer reads a frame, and returns it without its length.
func ReadAnswer(from io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(from, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	answer := make([]byte, size)
	_, err := io.ReadFull(from, answer)
	return answer, err
}
