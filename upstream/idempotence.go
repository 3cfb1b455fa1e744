package upstream

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream/dial"
)

// Idempotence says who checks the sequences of producers.
type Idempotence uint8

// The values of Idempotence.
const (
	ByBrokers  Idempotence = iota // the brokers do
	ByOncegate                    // they don't, so Oncegate does
	AskBrokers                    // the brokers are asked whether they do
)

// emulates reports whether Oncegate checks the sequences itself. If the settings say AskBrokers,
// the first connection finds out. err means that the broker can't be asked.
func (d *Dialer) emulates(ctx context.Context, addr string) (yes bool, err error) {
	if d.cfg.Idempotence != AskBrokers {
		return d.cfg.Idempotence == ByOncegate, nil
	}
	if d.answered.Load() == nil {
		by, err := d.askIdempotence(ctx, addr) // without a lock, since a broker may hang
		if err != nil {
			return false, err
		}
		isFirst := d.answered.CompareAndSwap(nil, &by)
		if isFirst && by == ByOncegate {
			d.cfg.Log.Info("the brokers have no idempotence, so Oncegate checks sequences itself (UPSTREAM_IDEMPOTENCE=auto)", zap.String("broker", addr))
		}
	}
	return d.Emulates(), nil
}

// Emulates reports whether Oncegate checks sequences, as far as that is known.
func (d *Dialer) Emulates() bool {
	by := d.answered.Load()
	return d.cfg.Idempotence == ByOncegate || by != nil && *by == ByOncegate
}

// askIdempotence asks the broker at addr who has to check sequences. If clients log in by themselves,
// only its ApiVersions response can tell.
func (d *Dialer) askIdempotence(ctx context.Context, addr string) (Idempotence, error) {
	versions, err := d.Greet(ctx, addr)
	if err != nil {
		return 0, err
	}
	offers := func(key kmsg.Key) bool {
		return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(key) })
	}
	switch {
	case !offers(kmsg.Produce):
		return 0, &dial.Error{Addr: addr, Step: dial.StepRequest, Err: errors.New("this address is not a broker; perhaps it is a controller: name only brokers in UPSTREAM_BROKERS")}
	case !offers(kmsg.InitProducerID):
		return ByOncegate, nil
	}
	code, err := d.tryInitProducerID(ctx, addr)
	switch {
	case err != nil && !d.Authenticates() && d.Mechanisms(ctx, addr) != nil: // it answers nothing before a login
		return ByBrokers, nil
	case err != nil:
		return 0, err
	case code == wire.UnsupportedVersion:
		return ByOncegate, nil
	}
	return ByBrokers, nil
}

// tryInitProducerID sends InitProducerId over a connection that is known to work, and returns the error
// code. If there is no response, the code is 0. Silence proves nothing, since the broker may be stopping.
func (d *Dialer) tryInitProducerID(ctx context.Context, addr string) (code int16, err error) {
	conn, err := d.direct.Dial(ctx, addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if _, err := d.ClusterID(ctx, conn); err != nil {
		return 0, err
	}
	resp, err := d.Ask(ctx, conn, kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		return 0, nil
	}
	return resp.(*kmsg.InitProducerIDResponse).ErrorCode, nil
}

// Left records the timestamp of a batch that an earlier process may have stored. A search for the
// batch must start there, since the client's retry may have a later timestamp.
func (d *Dialer) Left(producerID int64, topic string, index int32, timestamp int64) {
	d.emulator.Left(producerID, topic, index, timestamp)
}

// EmulatorMayMissRetry reports whether a retry may go unrecognised if the producer changes its timestamps.
// That is the case if Oncegate checks the sequences, and does not know the producer.
func (d *Dialer) EmulatorMayMissRetry(producerID int64) bool {
	return d.Emulates() && !d.emulator.IsNew(producerID)
}
