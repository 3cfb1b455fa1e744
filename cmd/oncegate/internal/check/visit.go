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

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/dial"
)

// visit holds what was learned from one address. If err is set, the later fields are missing.
type visit struct {
	addr       string
	broker     *int32             // its node id, if this is an advertised address
	versions   *kversion.Versions // nil if the address does not lead to Kafka
	offered    versions.Offered
	mechanisms []string // for SASL, if the broker asks for a login and Oncegate has none
	metadata   *kmsg.MetadataResponse
	noID       error // why Oncegate gets no producer id; nil if it gets one
	err        error // a *dial.Error if connecting failed
}

func (c *checker) visit(ctx context.Context, addr string) *visit {
	v := &visit{addr: addr}
	apiVersions, err := c.dialer.Greet(ctx, addr)
	if err != nil {
		v.err = err
		return v
	}
	v.versions = kversion.FromApiVersionsResponse(apiVersions)
	maxVersion, ok := v.versions.LookupMaxKeyVersion(int16(kmsg.Produce))
	switch {
	case !ok:
		v.err = &dial.Error{Err: errors.New("this address is not a broker; perhaps it is a controller"), Advice: "name only brokers in UPSTREAM_BROKERS"}
		return v
	case maxVersion < wire.MinProduce:
		v.err = &dial.Error{Err: errors.New("it is older than Kafka 0.11"), Advice: "use a newer Kafka"}
		return v
	}
	v.offered = versions.In(apiVersions)
	for _, lack := range v.offered.Lacks() {
		switch lack.Need {
		case versions.ForWriting:
			v.err = &dial.Error{Err: lack, Advice: lackRemedy}
			return v
		case versions.ForStamps:
			v.noID = lack
		}
	}
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		v.err = err
		return v
	}
	defer conn.Close()
	v.metadata, v.err = c.fetchMetadata(ctx, conn, v, []kmsg.MetadataRequestTopic{})
	if v.err == nil {
		v.noID, v.err = c.initProducerID(ctx, conn, v)
	} else if !c.dialer.Authenticates() {
		// Before a login, brokers answer only ApiVersions and the SASL requests.
		v.mechanisms = c.dialer.Mechanisms(ctx, addr)
		if v.mechanisms != nil {
			v.err = nil
			if !v.versions.HasKey(int16(kmsg.InitProducerID)) {
				v.noID = errNoIdempotence
			}
		}
	}
	return v
}

// fetchMetadata requests the brokers and the given topics, or all topics for nil. From Kafka 2.3
// on, the response says what Oncegate may do with each topic (KIP-430).
func (c *checker) fetchMetadata(ctx context.Context, conn net.Conn, v *visit, topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = v.offered.Nearest(kmsg.Metadata, metadataWithTopicIDs)
	req.Topics = topics
	req.IncludeTopicAuthorizedOperations = true
	resp, err := c.dialer.Ask(ctx, conn, req)
	if err != nil {
		return nil, fmt.Errorf("no answer to a request for metadata: %w", err)
	}
	return resp.(*kmsg.MetadataResponse), nil
}

var (
	errNoIdempotence = errors.New("the request InitProducerId is unknown")
	errClosedAtInit  = errors.New("the connection ends at the request InitProducerId")
)

// initProducerID tries to get a producer id, as a producer with idempotence does. refusal says why
// the broker will never give one. err is any other error.
func (c *checker) initProducerID(ctx context.Context, conn net.Conn, v *visit) (refusal, err error) {
	if !v.versions.HasKey(int16(kmsg.InitProducerID)) {
		return errNoIdempotence, nil
	}
	if v.noID != nil {
		return v.noID, nil
	}
	for wait := 10 * time.Millisecond; ; wait *= 2 {
		resp, err := c.dialer.Ask(ctx, conn, kmsg.NewPtrInitProducerIDRequest())
		if err == nil {
			err = kafkaerr.FromCode(resp.(*kmsg.InitProducerIDResponse).ErrorCode)
		}
		code, hasCode := kafkaerr.Code(err)
		switch {
		case err == nil:
			return nil, nil
		case errors.Is(err, sarama.ErrUnsupportedVersion):
			return errNoIdempotence, nil
		case errors.Is(err, io.EOF): // brokers close the connection at an unknown request
			return errClosedAtInit, nil
		case hasCode && kafkaerr.IsRetriable(code) && wait <= 2*time.Second:
			time.Sleep(wait) // the broker waits for the controller, mostly after a start
		case hasCode && !kafkaerr.IsRetriable(code), c.idempotence == upstream.ByOncegate:
			return err, nil
		default:
			return nil, fmt.Errorf("it gives no producer id now: %w", err)
		}
	}
}

// metadataWithTopicIDs is the first Metadata version with topic ids.
const metadataWithTopicIDs = 10

// hasTopicIDs reports whether topics have topic ids (KIP-516, Kafka 2.8). Oncegate needs them for
// rules, and to add producer ids for a client that logs in itself.
func (v *visit) hasTopicIDs() bool {
	maxVersion, _ := v.versions.LookupMaxKeyVersion(int16(kmsg.Metadata))
	return maxVersion >= metadataWithTopicIDs
}

// produceOfKafka37 is the newest Produce version of Kafka 3.7.
const produceOfKafka37 = 10

// limitsMinInSync reports whether the broker never asks for more in-sync replicas than a partition
// has replicas, whatever min.insync.replicas says. Kafka does so from 3.7 on.
func (v *visit) limitsMinInSync() bool {
	maxVersion, _ := v.versions.LookupMaxKeyVersion(int16(kmsg.Produce))
	return maxVersion >= produceOfKafka37
}

// name returns the address as the report shows it.
func (v *visit) name() string {
	if v.broker == nil {
		return v.addr
	}
	return fmt.Sprintf("broker %d (%s)", *v.broker, v.addr)
}

// reason returns why an address can't be used, and what to do about it.
func (v *visit) reason() (why, do string) {
	var e *dial.Error
	if !errors.As(v.err, &e) {
		return v.err.Error(), ""
	}
	why = e.Err.Error()
	if errors.Is(e.Err, io.EOF) {
		why = "the connection ended"
	}
	switch e.Step {
	case dial.StepTLS:
		why = "TLS: " + why
	case dial.StepSASL:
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
