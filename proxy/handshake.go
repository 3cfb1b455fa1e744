package proxy

import (
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
)

// handshakeFor limits a TLS handshake if FRAME_TIMEOUT sets no limit.
const handshakeFor = 30 * time.Second

// welcome serves a client connection. If the listener uses TLS, the handshake comes first.
func (p *Proxy) welcome(conn net.Conn, e *endpoint, link dedup.Link) {
	defer p.writers.departs()
	host := hostOf(conn)
	if p.isRedirected(conn) {
		if e = p.destination(conn); e == nil {
			conn.Close()
			return
		}
		host = loopback // the same client may come by IPv4 and by IPv6
	}
	of, ok := p.shares.join(host, (p.cfg.MaxConnections+1)/2)
	if !ok {
		p.noteRefused(p.log, fmt.Sprintf("%s has half of MAX_CONNECTIONS=%d open", host, p.cfg.MaxConnections))
		conn.Close()
		return
	}
	defer p.shares.leave(host, of)
	if encrypted, ok := conn.(interface{ HandshakeContext(context.Context) error }); ok {
		// Connections in their handshake don't count as sessions yet, so they need their own
		// limit.
		if n := p.handshakes.Add(1); p.cfg.MaxConnections > 0 && n > int64(p.cfg.MaxConnections) {
			p.handshakes.Add(-1)
			p.noteRefused(p.log, fmt.Sprintf("MAX_CONNECTIONS=%d are open", p.cfg.MaxConnections))
			conn.Close()
			return
		}
		limit := p.cfg.FrameTimeout
		if limit == 0 {
			limit = handshakeFor
		}
		ctx, cancel := context.WithTimeout(p.ctx, limit)
		err := encrypted.HandshakeContext(ctx)
		cancel()
		p.handshakes.Add(-1)
		if err != nil {
			conn.Close()
			p.stats.BadFrames.Add(1)
			p.log.Warn("closed a client connection: its TLS handshake failed; clients need security.protocol=SSL, and with LISTEN_TLS_CLIENT_CA_FILE also a certificate of that authority",
				zap.Stringer("client", conn.RemoteAddr()), zap.Stringer("broker", e), zap.Error(err))
			return
		}
	}
	p.serve(conn, host, of, e, link)
}
