package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/oncegate/oncegate/internal/socket/ports"
)

// brokerPort says which port of the brokers' range a broker gets.
type brokerPort struct {
	id     int32
	offset int
}

// ports assigns a range of count ports to the brokers that the method Kafka has found. It adds any
// faults to the report.
func (r *Report) ports(count int) (all []brokerPort) {
	if r.Cluster == nil {
		return nil
	}
	var ids []int32
	for _, b := range r.Cluster.Brokers {
		if b.ID >= 0 {
			ids = append(ids, b.ID)
		}
	}
	given, collisions := ports.Assign(ids, count)
	if len(given) < len(ids) {
		r.Problem(fmt.Sprintf("Kafka has %d brokers, and BROKER_LISTEN_COUNT=%d has too few ports for them", len(ids), count), "raise BROKER_LISTEN_COUNT")
		return nil
	}
	for _, c := range collisions {
		r.Note(fmt.Sprintf("the ids of brokers %d and %d lead to the same port, so the port of %[2]d changes when %[1]d stops or starts", c.With, c.ID),
			"set BROKER_LISTEN_COUNT to another number, best above the highest id")
	}
	for _, id := range ids {
		all = append(all, brokerPort{id, given[id]})
	}
	return all
}

var errBound = errors.New("the address is free")

// tryPort returns an error if it is not possible to listen on addr. It binds a socket, but does not
// listen. So it takes no client's connection, and on Linux an Oncegate that starts at that moment
// still gets the port.
func tryPort(ctx context.Context, addr string) error {
	// Package net chooses the address and sets the socket's options. The error keeps it from listening.
	c := net.ListenConfig{Control: func(network, chosen string, socket syscall.RawConn) error {
		at, err := socketAddress(network, chosen)
		if err != nil {
			return err
		}
		failed := socket.Control(func(fd uintptr) { err = syscall.Bind(int(fd), at) })
		if failed != nil {
			return failed
		}
		if err == nil {
			err = errBound
		}
		return err
	}}
	_, err := c.Listen(ctx, "tcp", addr)
	var op *net.OpError
	switch {
	case errors.Is(err, errBound):
		return nil
	case errors.As(err, &op):
		return op.Err
	}
	return err
}

// socketAddress converts an IP address with its port, for a socket of the network tcp4 or tcp6.
func socketAddress(network, addr string) (syscall.Sockaddr, error) {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	if network == "tcp4" {
		four := &syscall.SockaddrInet4{Port: at.Port}
		copy(four.Addr[:], at.IP.To4())
		return four, nil
	}
	six := &syscall.SockaddrInet6{Port: at.Port}
	if !at.IP.IsUnspecified() { // 0.0.0.0 stands for both families
		copy(six.Addr[:], at.IP.To16())
	}
	if zone, err := net.InterfaceByName(at.Zone); err == nil {
		six.ZoneId = uint32(zone.Index)
	}
	return six, nil
}
