package upstream

import (
	"context"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/upstream/dial"
)

// maxOffers limits the addresses in offers.
const maxOffers = 1000

// offers remembers which versions of requests each broker offers. That saves each new connection a round trip.
type offers struct {
	mu     sync.Mutex
	byAddr map[string]versions.Offered // by the remote address of a connection

	logged sync.Map // the texts of the lacks
}

func (o *offers) of(conn net.Conn) versions.Offered {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byAddr[fmt.Sprint(conn.RemoteAddr())]
}

func (o *offers) set(conn net.Conn, offered versions.Offered) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byAddr == nil || len(o.byAddr) >= maxOffers {
		o.byAddr = make(map[string]versions.Offered)
	}
	o.byAddr[fmt.Sprint(conn.RemoteAddr())] = offered
}

// askVersions asks a broker what it offers, and logs what it lacks.
func (d *Dialer) askVersions(ctx context.Context, conn net.Conn) (*kmsg.ApiVersionsResponse, error) {
	raw, err := dial.RoundTrip(ctx, conn, d.cfg.ClientID, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.ApiVersionsResponse)
	offered := versions.In(resp)
	d.offers.set(conn, offered)
	for _, lack := range offered.Lacks() {
		d.logLack(conn, lack)
	}
	return resp, nil
}

func (d *Dialer) logLack(conn net.Conn, lack *versions.Lack) {
	_, isLogged := d.offers.logged.LoadOrStore(lack.Error(), true)
	if isLogged {
		return
	}
	fields := []zap.Field{zap.Stringer("broker", conn.RemoteAddr()), zap.Error(lack)}
	if lack.Need == versions.ForDetails {
		d.cfg.Log.Info("Oncegate does without one of its requests", fields...)
		return
	}
	notice.RequestNotOffered.Log(d.cfg.Log, fields...)
}

// roundTrip sends a request in a version that the broker offers, and reads the response.
//
// The broker may have been upgraded since it was asked. So it is asked again before a request is refused, and after it has
// closed a connection.
func (d *Dialer) roundTrip(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	return d.roundTripAs(ctx, conn, d.cfg.ClientID, req)
}

// roundTripAs is roundTrip with another client id.
func (d *Dialer) roundTripAs(ctx context.Context, conn net.Conn, clientID string, req kmsg.Request) (kmsg.Response, error) {
	offered := d.offers.of(conn)
	if key := kmsg.Key(req.Key()); key != kmsg.ApiVersions && !offered.Serves(key, req.GetVersion()) {
		resp, err := d.askVersions(ctx, conn)
		if err != nil {
			return nil, err
		}
		offered = versions.In(resp)
	}
	req, err := offered.Fit(req)
	if err != nil {
		return nil, err
	}
	resp, err := dial.RoundTrip(ctx, conn, clientID, req)
	if dial.Closed(err) {
		d.offers.set(conn, nil)
	}
	return resp, err
}
