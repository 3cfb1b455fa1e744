package kafka

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Distance is a long line to brokers. It delays each request by a whole round trip, and at most a
// millisecond more. Requests don't wait for each other. Opening a connection takes no longer.
type Distance struct {
	away atomic.Int64 // a time.Duration

	mu        sync.Mutex
	listeners []net.Listener
	open      sync.Map // the clients' connections
}

// Set changes the time of a round trip for the requests that come from now on.
func (d *Distance) Set(away time.Duration) { d.away.Store(int64(away)) }

// Serve listens on a port of FaultyHost, and forwards to the same port of 127.0.0.1. It returns its
// own address.
func (d *Distance) Serve(port int) (addr string, err error) {
	l, err := net.Listen("tcp", fmt.Sprintf("%s:%d", FaultyHost, port))
	if err != nil {
		return "", err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.listeners = append(d.listeners, l)
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go d.carry(client.(*net.TCPConn), fmt.Sprintf("127.0.0.1:%d", port))
		}
	}()
	return l.Addr().String(), nil
}

// Close stops listening. Open connections last until one of their sides ends.
func (d *Distance) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.listeners {
		l.Close()
	}
}

// Cut resets all open connections. The requests on their way still arrive, but their answers don't.
func (d *Distance) Cut() {
	for client := range d.open.Range {
		client.(*net.TCPConn).SetLinger(0)
		client.(*net.TCPConn).Close()
	}
}

// carry serves one connection until the broker ends it.
func (d *Distance) carry(client *net.TCPConn, target string) {
	defer client.Close()
	d.open.Store(client, nil)
	defer d.open.Delete(client)
	broker, err := net.Dial("tcp", target)
	if err != nil {
		client.SetLinger(0) // a reset is closest to a refused connection
		return
	}
	defer broker.Close()
	line := make(chan travelling, 1<<12)
	go d.takeRequests(client, line)
	go deliver(line, broker.(*net.TCPConn))
	for in := bufio.NewReader(broker); ; {
		frame, err := readFrame(in)
		if err != nil {
			return
		}
		client.Write(frame) // if the client has gone, its requests on the line still arrive
	}
}

// travelling is a request on its way.
type travelling struct {
	frame   []byte
	arrives time.Time
}

func (d *Distance) takeRequests(client net.Conn, line chan<- travelling) {
	defer close(line)
	for in := bufio.NewReader(client); ; {
		frame, err := readFrame(in)
		if err != nil {
			return
		}
		line <- travelling{frame, time.Now().Add(time.Duration(d.away.Load()))}
	}
}

func deliver(line <-chan travelling, broker *net.TCPConn) {
	for request := range line {
		time.Sleep(time.Until(request.arrives))
		broker.Write(request.frame) // if it fails, carry ends both connections
	}
	broker.CloseWrite()
}

// readFrame returns the next frame with its length prefix.
func readFrame(in *bufio.Reader) ([]byte, error) {
	head, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, 4+binary.BigEndian.Uint32(head))
	_, err = io.ReadFull(in, frame)
	return frame, err
}
