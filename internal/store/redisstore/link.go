package redisstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
)

// link is a connection to a server. The client library calls SyscallConn before it reuses an idle
// connection, and drops the connection if that fails. link uses this to drop broken connections. A claim is never
// sent twice, so it must not be sent over a broken connection.
type link struct {
	net.Conn
	socket     syscall.Conn // below TLS
	secure     bool
	createdIn  uint64 // the value of generation when it was made
	generation *atomic.Uint64
}

var errOldConnection = errors.New("the connection is older than the last failure")

// SyscallConn implements syscall.Conn.
func (l *link) SyscallConn() (syscall.RawConn, error) {
	if l.createdIn != l.generation.Load() {
		return nil, errOldConnection
	}
	raw, err := l.socket.SyscallConn()
	if err != nil || !l.secure {
		return raw, err
	}
	// A server that closes a TLS connection sends an alert first. The library would treat any bytes as the start of
	// a message, and wait for the rest.
	waiting := error(syscall.EAGAIN)
	err = raw.Control(func(fd uintptr) {
		var one [1]byte
		_, _, waiting = syscall.Recvfrom(int(fd), one[:], syscall.MSG_PEEK)
	})
	if err == nil && waiting != syscall.EAGAIN {
		err = io.EOF
	}
	return raw, err
}

// dropConnections makes sure that no open connection gets another command. If one has failed, the others may
// be broken too, or lead to a former master. Each of them would make another command fail.
func (s *backend) dropConnections() { s.generation.Add(1) }

func (s *backend) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if s.cfg.Network != nil {
		conn, err := s.cfg.Network(ctx, addr)
		if err != nil {
			s.patience.noteError(err)
			return nil, err
		}
		return &patientConn{Conn: conn, server: addr, patience: s.patience}, nil
	}
	l, err := s.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (s *backend) connect(ctx context.Context, addr string) (l *link, err error) {
	defer func() { s.patience.noteError(err) }()
	socket, err := s.names.Dial(ctx, &net.Dialer{Timeout: s.timeout()}, addr)
	if err != nil {
		return nil, err
	}
	// After a timeout, the kernel must not go on sending a command; see late.go. If this fails, the connection is broken.
	_ = socket.(*net.TCPConn).SetLinger(0)
	var conn net.Conn = &patientConn{Conn: socket, server: addr, patience: s.patience}
	if s.cfg.TLS != nil {
		if conn, err = s.handshake(ctx, conn, addr); err != nil {
			socket.Close()
			return nil, err
		}
	}
	return &link{conn, socket.(syscall.Conn), s.cfg.TLS != nil, s.generation.Load(), &s.generation}, nil
}

func (s *backend) handshake(ctx context.Context, plain net.Conn, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	cfg, err := s.cfg.TLS.ConfigInCluster(host, hostsOf(s.cfg.Addresses))
	if err != nil {
		return nil, err
	}
	cfg = cfg.Clone()
	cfg.ServerName = cmp.Or(cfg.ServerName, host)
	ctx, cancel := context.WithTimeout(ctx, s.timeout())
	defer cancel()
	conn := tls.Client(plain, cfg)
	return conn, conn.HandshakeContext(ctx)
}

func hostsOf(addrs []string) []string {
	hosts := make([]string, len(addrs))
	for i, addr := range addrs {
		hosts[i], _, _ = net.SplitHostPort(addr)
	}
	return hosts
}

// CertificateRemedy returns what to do if err is about a server's certificate, and otherwise "".
func CertificateRemedy(err error) string {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
		return ""
	}
	return "each node needs a valid certificate from a CA in IDEMPOTENCY_STORE_TLS_CA_FILE, for its own address or for a host in IDEMPOTENCY_STORE; " +
		"if all have another name, set IDEMPOTENCY_STORE_TLS_SERVER_NAME"
}
