package dial

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errTLSAlert means that the response is not a frame but an alert from a TLS server.
var errTLSAlert = errors.New("the response is TLS")

// errHTTP means that the response is from a web server.
var errHTTP = errors.New("the response is HTTP, so this is not a Kafka port; check UPSTREAM_BROKERS")

// maxResponseBytes limits the responses to Oncegate's own requests, in bytes.
const maxResponseBytes = 64 << 20

// RoundTrip sends one request and reads its response.
func RoundTrip(ctx context.Context, conn net.Conn, clientID string, req kmsg.Request) (kmsg.Response, error) {
	if deadline, ok := ctx.Deadline(); ok {
		conn.SetDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	const correlation = 1 << 30 // a client's first requests may be in flight beside this one
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, correlation)); err != nil {
		return nil, err
	}
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:5]); err != nil {
		return nil, err
	}
	// Read as a frame's length, a TLS alert would be 352 MB or more.
	if head[0] == 0x15 && head[1] == 0x03 {
		return nil, errTLSAlert
	}
	if string(head[:5]) == "HTTP/" {
		return nil, errHTTP
	}
	if _, err := io.ReadFull(conn, head[5:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(head[:]))
	if size < 4 || size > maxResponseBytes {
		return nil, fmt.Errorf("the response of %d bytes is no Kafka response", size)
	}
	if got := binary.BigEndian.Uint32(head[4:]); got != correlation {
		return nil, fmt.Errorf("the response is to request %d, not to %d", got, correlation)
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	// The header of ApiVersions' response has no tags in any version (KIP-511).
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		if len(body) == 0 || body[0] != 0 {
			return nil, errors.New("the response's header has unknown tags")
		}
		body = body[1:]
	}
	return resp, resp.ReadFrom(body)
}
