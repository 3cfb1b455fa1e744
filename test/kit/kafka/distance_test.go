package kafka

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"
)

func TestDistanceDelays(t *testing.T) {
	t.Parallel()
	const away = 20 * time.Millisecond
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	port := Ports(t, 1)
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	check(err)
	defer l.Close()
	var d Distance
	d.Set(away)
	addr, err := d.Serve(port)
	check(err)
	defer d.Close()

	// Produce, Metadata and ListOffsets, with the correlation ids 1 to 3.
	requests := slices.Concat([]byte{0, 0, 0, 8, 0, 0, 0, 9, 0, 0, 0, 1}, []byte{0, 0, 0, 8, 0, 3, 0, 9, 0, 0, 0, 2}, []byte{0, 0, 0, 8, 0, 2, 0, 9, 0, 0, 0, 3})
	answers := slices.Concat([]byte{0, 0, 0, 4, 0, 0, 0, 1}, []byte{0, 0, 0, 6, 0, 0, 0, 2, 7, 7}, []byte{0, 0, 0, 4, 0, 0, 0, 3})
	client, err := net.Dial("tcp", addr)
	check(err)
	defer client.Close()
	began := time.Now()
	_, err = client.Write(requests)
	check(err)
	check(client.(*net.TCPConn).CloseWrite())

	broker, err := l.Accept()
	check(err)
	if got, _ := io.ReadAll(broker); !bytes.Equal(got, requests) || time.Since(began) < away {
		t.Errorf("the broker got %v after %v", got, time.Since(began))
	}
	_, err = broker.Write(answers)
	check(err)
	broker.Close()
	if got, _ := io.ReadAll(client); !bytes.Equal(got, answers) {
		t.Errorf("the client got %v", got)
	}
}
