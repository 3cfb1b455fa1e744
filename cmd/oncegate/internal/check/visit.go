package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream"
)

// visit is what one address tells. If err is set, later fields are missing.
type visit struct {
	addr       string
	broker     *int32             // its id, if Kafka gives this address to clients
	versions   *kversion.Versions // nil if the address does not lead to Kafka
	mechanisms []string           // for SASL, if the broker asks for a login and Oncegate has none
	metadata   *kmsg.MetadataResponse
	noID       error // why Oncegate gets no producer id; nil if it gets one
	err        error // a *upstream.DialError if connecting failed
}

func (c *checker) visit(ctx context.Context, addr string) *visit {
	v := &visit{addr: addr}
	greeting, err := c.dialer.Greet(ctx, addr)
	if err != nil {
		v.err = err
		return v
	}
	v.versions = kversion.FromApiVersionsResponse(greeting)
	switch newest, ok := v.versions.LookupMaxKeyVersion(int16(kmsg.Produce)); {
	case !ok:
		v.err = &upstream.DialError{Err: errors.New("it takes no messages; perhaps it is a controller"), Advice: "name only brokers in UPSTREAM_BROKERS"}
		return v
	case newest < wire.MinProduce:
		v.err = &upstream.DialError{Err: errors.New("it is older than Kafka 0.11"), Advice: "use a newer Kafka"}
		return v
	}
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		v.err = err
		return v
	}
	defer conn.Close()
	if v.metadata, v.err = c.askMetadata(ctx, conn, v, []kmsg.MetadataRequestTopic{}); v.err == nil {
		v.noID, v.err = c.askProducerID(ctx, conn, v)
	} else if !c.dialer.Authenticates() {
		// Before a login, brokers answer only greetings.
		if v.mechanisms = c.dialer.Mechanisms(ctx, addr); v.mechanisms != nil {
			v.err = nil
			if !v.versions.HasKey(int16(kmsg.InitProducerID)) {
				v.noID = errNoIdempotence
			}
		}
	}
	return v
}

// askMetadata asks for the brokers and for topics, nil for all. From Kafka 2.3 on, the answer
// says what Oncegate may do with each topic (KIP-430).
func (c *checker) askMetadata(ctx context.Context, conn net.Conn, v *visit, topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	newest, _ := v.versions.LookupMaxKeyVersion(req.Key())
	req.Version, req.Topics, req.IncludeTopicAuthorizedOperations = min(newest, withTopicIDs), topics, true
	answer, err := c.dialer.Ask(ctx, conn, req)
	if err != nil {
		return nil, fmt.Errorf("no answer to a request for metadata: %w", err)
	}
	return answer.(*kmsg.MetadataResponse), nil
}

var (
	errNoIdempotence = errors.New("the request InitProducerId is unknown")
	errCloses        = errors.New("the connection ends at the request InitProducerId")
)

// askProducerID tries to get a producer id, as a producer with idempotence does. refusal says why
// the broker will never give one. err is any other error.
func (c *checker) askProducerID(ctx context.Context, conn net.Conn, v *visit) (refusal, err error) {
	if !v.versions.HasKey(int16(kmsg.InitProducerID)) {
		return errNoIdempotence, nil
	}
	for wait := 10 * time.Millisecond; ; wait *= 2 {
		answer, err := c.dialer.Ask(ctx, conn, kmsg.NewPtrInitProducerIDRequest())
		if err == nil {
			err = kerr.ErrorForCode(answer.(*kmsg.InitProducerIDResponse).ErrorCode)
		}
		var code *kerr.Error
		switch {
		case err == nil:
			return nil, nil
		case errors.Is(err, kerr.UnsupportedVersion):
			return errNoIdempotence, nil
		case errors.Is(err, io.EOF): // brokers close the connection at an unknown request
			return errCloses, nil
		case kerr.IsRetriable(err) && wait <= 2*time.Second:
			time.Sleep(wait) // the broker waits for the controller, mostly after a start
		case errors.As(err, &code) && !code.Retriable, c.idempotence == upstream.ByOncegate:
			return err, nil
		default:
			return nil, fmt.Errorf("it gives no producer id now: %w", err)
		}
	}
}

// withTopicIDs is the first Metadata version with topic ids.
const withTopicIDs = 10

// hasTopicIDs reports whether topics have ids (KIP-516, Kafka 2.8). Oncegate needs them to add
// producer ids with a client's own login, and for idempotency keys.
func (v *visit) hasTopicIDs() bool {
	newest, _ := v.versions.LookupMaxKeyVersion(int16(kmsg.Metadata))
	return newest >= withTopicIDs
}

// name returns how a person calls the address.
func (v *visit) name() string {
	if v.broker == nil {
		return v.addr
	}
	return fmt.Sprintf("broker %d (%s)", *v.broker, v.addr)
}

// reason returns why an address can't be used, and what to do about it.
func (v *visit) reason() (why, do string) {
	var e *upstream.DialError
	if !errors.As(v.err, &e) {
		return v.err.Error(), ""
	}
	why = e.Err.Error()
	if errors.Is(e.Err, io.EOF) {
		why = "the connection ended"
	}
	switch e.Step {
	case upstream.StepTLS:
		why = "TLS: " + why
	case upstream.StepSASL:
		why = fmt.Sprintf("SASL %s: %s", e.Mechanism, why)
	}
	return why, e.Advice
}

var release = regexp.MustCompile(`\bv(\d)`)

// version guesses the broker's version from the requests that it knows. Some services leave out
// requests that every Kafka of their version knows.
func (v *visit) version() string {
	guess := v.versions.VersionGuess()
	if !strings.HasPrefix(guess, "v") && !strings.HasPrefix(guess, "at least") {
		var missing []int16
		kversion.Tip().EachMaxKeyVersion(func(key, _ int16) {
			if !v.versions.HasKey(key) {
				missing = append(missing, key)
			}
		})
		guess = v.versions.VersionGuess(kversion.SkipKeys(missing...))
	}
	return release.ReplaceAllString(guess, "$1")
}
