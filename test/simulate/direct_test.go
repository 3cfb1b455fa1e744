package simulate

import (
	"context"
	"encoding/binary"
	"io"
	"net"
)

// startDirect makes a site's ports lead straight to the brokers, without Oncegate. This is Kafka alone:
// frames pass unchanged, and if one side closes its connection, so does the other.
func (w *world) startDirect(s *site) {
	s.gate = &gate{site: s}
	w.gates = append(w.gates, s.gate)
	w.listenDirect(s.bootstrap(), w.brokers)
	for _, b := range w.brokers {
		w.listenDirect(s.listenerOf(b), []*broker{b})
	}
}

// listenDirect connects each client of a port to the first of these brokers that is up.
func (w *world) listenDirect(addr string, brokers []*broker) {
	l, err := w.net.listen(0, addr)
	if err != nil {
		w.violate("the twin doesn't start: %v", err)
		return
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go w.relay(client, brokers)
		}
	}()
}

func (w *world) relay(client net.Conn, brokers []*broker) {
	defer client.Close()
	for _, b := range brokers {
		upstream, err := w.net.dial(context.Background(), 0, b.addr)
		if err != nil {
			continue
		}
		flawed := newFlawedRelay(w)
		go func() {
			defer upstream.Close()
			copyFrames(upstream, client, flawed.request)
		}()
		copyFrames(client, upstream, flawed.answer)
		flawed.end()
		return
	}
}

// copyFrames copies frames until a connection ends. pass gets each frame without its length.
func copyFrames(to, from net.Conn, pass func([]byte) []byte) {
	for {
		var size uint32
		if binary.Read(from, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = pass(frame)
		if _, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
			return
		}
	}
}

// stopDirect ends the goroutines of startDirect.
func (w *world) stopDirect() {
	for _, l := range w.net.allListeners() {
		l.Close()
	}
	for _, c := range w.net.all {
		c.Close()
	}
	w.finished++
}
