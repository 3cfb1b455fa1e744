package redirect

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// packet is what the kernel knows of a connection's first packet.
type packet struct {
	device, user uint32
	protocol     byte
	port         uint16
}

// evaluate runs a rule as the kernel would. It returns the port that p is redirected to, 0 for none.
func evaluate(t *testing.T, rule []expr.Any, p packet) uint16 {
	t.Helper()
	meta := map[expr.MetaKey][]byte{
		expr.MetaKeyOIF:     binary.NativeEndian.AppendUint32(nil, p.device),
		expr.MetaKeySKUID:   binary.NativeEndian.AppendUint32(nil, p.user),
		expr.MetaKeyL4PROTO: {p.protocol},
	}
	header := binary.BigEndian.AppendUint16([]byte{0xc0, 0}, p.port) // source port, destination port
	registers := make(map[uint32][]byte)
	for _, e := range rule {
		switch e := e.(type) {
		case *expr.Meta:
			registers[e.Register] = meta[e.Key]
		case *expr.Payload:
			registers[e.DestRegister] = header[e.Offset:][:e.Len]
		case *expr.Immediate:
			registers[e.Register] = e.Data
		case *expr.Cmp:
			if bytes.Equal(registers[e.Register], e.Data) != (e.Op == expr.CmpOpEq) {
				return 0
			}
		case *expr.Redir:
			return binary.BigEndian.Uint16(registers[e.RegisterProtoMin])
		default:
			t.Fatalf("can't evaluate %T", e)
		}
	}
	return 0
}

// TestRedirect in test/chaos gives the rules to a real kernel.
func TestWhichConnectionsAreRedirected(t *testing.T) {
	const lo, eth0, app, oncegate = 1, 2, 1000, 65532
	rule := Rules{To: 19092, User: oncegate}.rule(9092)
	for name, c := range map[string]struct {
		packet
		want uint16
	}{
		"the application's": {packet{eth0, app, unix.IPPROTO_TCP, 9092}, 19092},
		"Oncegate's own":    {packet{eth0, oncegate, unix.IPPROTO_TCP, 9092}, 0},
		"over loopback":     {packet{lo, app, unix.IPPROTO_TCP, 9092}, 0},
		"to another port":   {packet{eth0, app, unix.IPPROTO_TCP, 9093}, 0},
		"UDP":               {packet{eth0, app, unix.IPPROTO_UDP, 9092}, 0},
	} {
		if got := evaluate(t, rule, c.packet); got != c.want {
			t.Errorf("%s: redirected to port %d, want %d", name, got, c.want)
		}
	}
}
