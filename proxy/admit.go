package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/conn/budget"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/conn/relay"
)

// accepted takes over a new connection from a listener. It does not block.
func (p *Proxy) accepted(conn net.Conn, e *endpoint.Endpoint, link dedup.Link) {
	p.writers.Arrives() // counts the connection until serveConn calls Departs
	go p.serveConn(conn, e, link)
}

// serveConn serves a client connection. Its stack frame is in memory as long as the connection is open, so the
// function is kept small.
func (p *Proxy) serveConn(conn net.Conn, e *endpoint.Endpoint, link dedup.Link) {
	defer p.writers.Departs()
	peer.Narrow(conn) // a small receive buffer; the relay widens it if the connection is fast
	host, redirected := peer.HostOf(conn), p.listeners.IsRedirected(conn)
	if redirected {
		e = p.listeners.Destination(p.ctx, conn)
		if e == nil {
			conn.Close()
			return
		}
		host = peer.Loopback // the same client may connect over both IPv4 and IPv6
	}
	share, ok := p.joinShare(host)
	if !ok {
		conn.Close()
		return
	}
	defer p.shares.Leave(host, share)
	canServe := p.handshakeTLS(conn, e)
	if !canServe {
		conn.Close()
		return
	}
	from := relay.Accepted{Socket: conn, Link: link, Endpoint: e, Host: host, Share: share, Redirected: redirected}
	s := p.admit(from)
	if s == nil {
		return
	}
	defer p.removeSession(s)
	s.Run()
}

// joinShare counts a new connection from host. It returns false if that machine already has half of
// MAX_CONNECTIONS. Oncegate's own machine has no share and no such limit.
func (p *Proxy) joinShare(host string) (*budget.Share, bool) {
	if host == peer.Loopback {
		return nil, true
	}
	share, ok := p.shares.Join(host, (p.cfg.MaxConnections+1)/2)
	if !ok {
		p.noteRefused(p.log, fmt.Sprintf("%s has half of MAX_CONNECTIONS=%d open", host, p.cfg.MaxConnections))
	}
	return share, ok
}

// handshakeTimeout limits a TLS handshake if FRAME_TIMEOUT sets no limit.
const handshakeTimeout = 30 * time.Second

// handshakeTLS does the TLS handshake if the listener uses TLS. It reports whether conn can be served.
func (p *Proxy) handshakeTLS(conn net.Conn, e *endpoint.Endpoint) bool {
	encrypted, ok := conn.(peer.Handshaker)
	if !ok {
		return true
	}
	// Connections in their handshake don't count as sessions yet, so they need their own limit.
	defer p.handshakes.Add(-1)
	n := p.handshakes.Add(1)
	if p.cfg.MaxConnections > 0 && n > int64(p.cfg.MaxConnections) {
		p.noteRefused(p.log, fmt.Sprintf("MAX_CONNECTIONS=%d are open", p.cfg.MaxConnections))
		return false
	}
	ctx, cancel := context.WithTimeout(p.ctx, cmp.Or(p.cfg.FrameTimeout, handshakeTimeout))
	defer cancel()
	err := encrypted.HandshakeContext(ctx)
	if err == nil {
		return true
	}
	p.stats.BadFrames.Add(1)
	fields := []zap.Field{zap.Stringer("client", conn.RemoteAddr()), zap.Stringer("broker", e), zap.Error(err)}
	if isProbe(conn, err) || ctx.Err() != nil { // the status page must not take it for a client whose writes fail
		notice.HandshakeEnded.Log(p.log, fields...)
		return false
	}
	notice.HandshakeFailed.Log(p.log, fields...)
	return false
}

// isProbe reports whether a TLS handshake has failed because the other side has only opened the port, or speaks HTTP. A
// client that has sent its hello is no probe: some simply close the connection if they don't trust the certificate.
func isProbe(conn net.Conn, err error) bool {
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		first := header.RecordHeader[0] // Kafka's requests begin with their length, and HTTP's with a word
		return 'A' <= first && first <= 'Z'
	}
	if encrypted, ok := conn.(interface{ ConnectionState() tls.ConnectionState }); ok && encrypted.ConnectionState().Version != 0 {
		return false
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

// admit returns a session, or nil if the connection is refused. The caller must call removeSession.
func (p *Proxy) admit(from relay.Accepted) *relay.Session {
	s := relay.New(p.ctx, p.relay, from)
	added := p.addSession(s)
	if !added {
		s.Refuse()
		return nil
	}
	return s
}

// addSession registers a session. It returns false during a shutdown, and at MAX_CONNECTIONS.
func (p *Proxy) addSession(s *relay.Session) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.common.Draining.Load() {
		return false
	}
	if p.cfg.MaxConnections > 0 && len(p.sessions) >= p.cfg.MaxConnections {
		p.noteRefused(s.Client().Log(), fmt.Sprintf("MAX_CONNECTIONS=%d are open", p.cfg.MaxConnections))
		return false
	}
	p.sessions[s] = struct{}{}
	p.stats.Connections.Add(1)
	p.serving.Add(1)
	return true
}

func (p *Proxy) removeSession(s *relay.Session) {
	p.mu.Lock()
	delete(p.sessions, s)
	p.mu.Unlock()
	p.stats.Connections.Add(-1)
	p.serving.Done()
}

// noteRefused counts a refused connection, and sometimes logs it.
func (p *Proxy) noteRefused(log *zap.Logger, why string) {
	p.stats.ConnectionsRefused.Add(1)
	if p.loggedRefusal.Allow(time.Now()) {
		notice.TooManyConnections.LogWith(log, why)
	}
}

// allSessions returns the sessions, oldest first. Sorting makes the order deterministic.
func (p *Proxy) allSessions() []*relay.Session {
	p.mu.Lock()
	all := slices.Collect(maps.Keys(p.sessions))
	p.mu.Unlock()
	slices.SortFunc(all, func(a, b *relay.Session) int { return cmp.Compare(a.Client().Link, b.Client().Link) })
	return all
}
