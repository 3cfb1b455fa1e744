package proxy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/peer"
	"github.com/oncegate/oncegate/proxy/budget"
)

// handshakeFor limits a TLS handshake if FRAME_TIMEOUT sets no limit.
const handshakeFor = 30 * time.Second

// welcome serves a client connection. It stays on the connection's stack, so it leaves the details
// to other functions.
func (p *Proxy) welcome(conn net.Conn, e *endpoint, link dedup.Link) {
	defer p.writers.Departs()
	peer.Narrow(conn) // see intake.go
	host := hostOf(conn)
	if p.isRedirected(conn) {
		if e = p.destination(conn); e == nil {
			conn.Close()
			return
		}
		host = loopback // the same client may come by IPv4 and by IPv6
	}
	of, ok := p.joinShare(host)
	if !ok {
		conn.Close()
		return
	}
	defer p.shares.Leave(host, of)
	if !p.shakeHands(conn, e) {
		conn.Close()
		return
	}
	if s := p.newSession(conn, host, of, e, link); s != nil {
		defer p.leave(s)
		s.run()
	}
}

// joinShare counts a new connection of a machine, unless it has too many.
func (p *Proxy) joinShare(host string) (*budget.Share, bool) {
	if host == loopback {
		return nil, true
	}
	of, ok := p.shares.Join(host, (p.cfg.MaxConnections+1)/2)
	if !ok {
		p.noteRefused(p.log, fmt.Sprintf("%s has half of MAX_CONNECTIONS=%d open", host, p.cfg.MaxConnections))
	}
	return of, ok
}

// handshaker is a connection with TLS.
type handshaker interface{ HandshakeContext(context.Context) error }

// shakeHands does the TLS handshake if the listener uses TLS. It reports whether conn can be served.
func (p *Proxy) shakeHands(conn net.Conn, e *endpoint) bool {
	encrypted, ok := conn.(handshaker)
	if !ok {
		return true
	}
	// Connections in their handshake don't count as sessions yet, so they need their own limit.
	defer p.handshakes.Add(-1)
	if n := p.handshakes.Add(1); p.cfg.MaxConnections > 0 && n > int64(p.cfg.MaxConnections) {
		p.noteRefused(p.log, fmt.Sprintf("MAX_CONNECTIONS=%d are open", p.cfg.MaxConnections))
		return false
	}
	ctx, cancel := context.WithTimeout(p.ctx, cmp.Or(p.cfg.FrameTimeout, handshakeFor))
	defer cancel()
	err := encrypted.HandshakeContext(ctx)
	if err != nil {
		p.stats.BadFrames.Add(1)
		p.log.Warn("closed a client connection: its TLS handshake failed; clients need security.protocol=SSL, and with LISTEN_TLS_CLIENT_CA_FILE also a certificate of that authority",
			zap.Stringer("client", conn.RemoteAddr()), zap.Stringer("broker", e), zap.Error(err))
	}
	return err == nil
}

const loopback = "loopback"

// hostOf returns the address of a client, without its port. All loopback addresses
// are one host.
func hostOf(client net.Conn) string {
	host, _, _ := net.SplitHostPort(client.RemoteAddr().String())
	if ip := net.ParseIP(host); ip != nil && ip.IsLoopback() {
		return loopback
	}
	return host
}
