package listen

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/refusing"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/conn/liveness"
)

// A client learns from a refused connection that its broker is down. It then keeps its messages, backs off, and asks another
// broker. If the port accepted the connection and reset it, some libraries would lose what they have sent, or crash.
//
// So a broker's port refuses while Oncegate can't connect to that broker, and the bootstrap port while it can connect to
// none. A gateway's bootstrap port always accepts, so that a load balancer can check it. With the redirect, no port refuses,
// since one stands for all brokers.

// watchBrokers starts the monitor, if ports may refuse. New calls it.
func (l *Listeners) watchBrokers() {
	bootstrap := refusing.Wrap(l.bootstrap)
	at, isTCP := l.bootstrap.Addr().(*net.TCPAddr)
	if bootstrap == nil || !isTCP || l.cfg.Redirected {
		return
	}
	if _, port, _ := net.SplitHostPort(l.cfg.Listen); !isAnyPort(port) && at.IP.IsLoopback() {
		l.bootstrap = bootstrap
	}
	kafka := l.cfg.Kafka
	l.monitor = liveness.Start(liveness.Config{
		Bootstrap: kafka.Bootstrap,
		Connect:   l.knock,
		Changed:   l.noteLiveness,
		Jitter:    l.cfg.Jitter,
	})
	kafka.OnUse = l.monitor.Use
	kafka.OnFailure = l.monitor.Suspect
	kafka.Dialer.OnAttempt(l.monitor.NoteAttempt)
}

// isAnyPort reports whether a port leaves the choice to the kernel.
func isAnyPort(port string) bool {
	number, _ := net.LookupPort("tcp", port)
	return number == 0
}

// mayRefuse returns the listener of a broker's port, which can refuse if the monitor runs.
func (l *Listeners) mayRefuse(listener net.Listener) net.Listener {
	if wrapped := refusing.Wrap(listener); wrapped != nil && l.monitor != nil {
		return wrapped
	}
	return listener
}

// knock opens a watch. Readiness depends on the failed attempts of clients. While all brokers' ports refuse them, the failed
// watches count in their place.
func (l *Listeners) knock(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := l.cfg.Kafka.Cluster.Knock(ctx, addr)
	if err != nil && ctx.Err() == nil && l.monitor.AreBrokersDown() {
		l.cfg.Kafka.NoteDial(err)
	}
	return conn, err
}

// noteLiveness is called when an address has gone down or is back. The notices about it begin and end, even if no client
// tries to connect.
func (l *Listeners) noteLiveness(addr string, isDown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.followLiveness()
	kafka := l.cfg.Kafka
	if isDown {
		kafka.Cluster.Refresh()
		return
	}
	kafka.Cluster.Reached(addr)
	for _, b := range l.byNode {
		if b.endpoint.Addr() == addr {
			b.endpoint.Unreachable.Store(false)
		}
	}
	if !l.monitor.AreBrokersDown() {
		kafka.NoteDial(nil)
	}
}

// followBrokers is called when brokers, their addresses or their ports have changed. The caller holds mu.
func (l *Listeners) followBrokers() {
	if l.monitor == nil {
		return
	}
	addrs := make([]string, 0, len(l.byNode))
	for _, b := range l.byNode {
		addrs = append(addrs, b.endpoint.Addr())
	}
	l.monitor.SetBrokers(addrs)
	l.followLiveness()
}

// followLiveness makes each port refuse or accept. The caller holds mu.
func (l *Listeners) followLiveness() {
	l.refuse(l.bootstrap, l.monitor.IsAllDown())
	for _, d := range l.openPorts {
		l.refuse(d.listener, l.isDown(d.target.Load()))
	}
}

// isDown reports whether an endpoint is one broker, and that is down.
func (l *Listeners) isDown(e *endpoint.Endpoint) bool {
	return l.monitor != nil && e.Node >= 0 && l.monitor.IsDown(e.Addr())
}

// refuse makes one port refuse or accept. A port that fails to refuse simply goes on accepting. The caller holds mu.
func (l *Listeners) refuse(listener net.Listener, refuse bool) {
	port, ok := listener.(*refusing.Listener)
	if !ok {
		return
	}
	err := port.Refuse(refuse)
	if err == nil || refuse || l.reopener != nil {
		return
	}
	notice.AcceptFailed.Log(l.cfg.Log, zap.Stringer("address", port.Addr()), zap.Error(err))
	l.reopener = time.AfterFunc(time.Second, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.reopener = nil
		l.followLiveness()
	})
}

// NoteClosed is called when a broker has closed one of Oncegate's own connections. Before the first client comes, that is
// the only sign of an outage.
func (l *Listeners) NoteClosed() {
	if l.monitor != nil {
		l.monitor.Doubt()
	}
}

// HasLostBrokerSince reports whether a broker's port has begun to refuse after a given time, and still does.
func (l *Listeners) HasLostBrokerSince(t time.Time) bool {
	return l.monitor != nil && l.monitor.HasLostBrokerSince(t)
}
