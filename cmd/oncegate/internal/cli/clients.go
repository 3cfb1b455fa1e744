package cli

import (
	"crypto/tls"
	"net"
	"syscall"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/socket/peer"
)

// clientNetwork returns the function that listens for clients with TLS. It is nil
// for plaintext.
func clientNetwork(cfg *config.Config, log *zap.Logger) (func(addr string) (net.Listener, error), error) {
	server := cfg.ListenCerts()
	if server == nil {
		return nil, nil
	}
	server.Log = log
	encrypted, err := server.Config()
	if err != nil {
		return nil, err
	}
	return func(addr string) (net.Listener, error) {
		l, err := peer.Listen(addr)
		if err != nil {
			return nil, err
		}
		return tlsListener{tls.NewListener(l, encrypted), l.(syscall.Conn)}, nil
	}, nil
}

// tlsListener gives access to its socket, so that the port can refuse connections while its broker is down.
type tlsListener struct {
	net.Listener
	syscall.Conn
}
