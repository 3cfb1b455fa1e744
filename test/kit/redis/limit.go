package redis

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncegate/oncegate/test/kit/tap"
)

// Limited is a relay that passes only so many commands a second on to a server. Like Redis, it serves its connections in turn,
// 16 KiB at a time. A command with several of Oncegate's names counts once for each.
type Limited struct {
	Addr     string
	Commands atomic.Int64 // that it has passed on

	limiter *rate.Limiter
}

// Limit runs such a relay until the test ends.
func Limit(t testing.TB, server string, perSecond int) *Limited {
	l := &Limited{limiter: rate.NewLimiter(rate.Limit(perSecond), burst)}
	l.Addr = tap.Before(t, server, func(client, server net.Conn) {
		go func() {
			io.Copy(client, server)
			client.Close()
		}()
		defer server.Close()
		for buf := make([]byte, 16<<10); ; {
			n, err := client.Read(buf)
			if err != nil {
				return
			}
			l.await(buf[:n])
			server.Write(buf[:n]) // if it fails, the other direction ends both connections
		}
	})
	return l
}

// burst is more writes than fit into 16 KiB.
const burst = 400

// SetRate changes the limit.
func (l *Limited) SetRate(perSecond int) { l.limiter.SetLimit(rate.Limit(perSecond)) }

func (l *Limited) await(piece []byte) {
	commands := bytes.Count(piece, []byte("\r\n*"))
	if piece[0] == '*' {
		commands++
	}
	commands = max(commands, bytes.Count(piece, []byte("\r\noncegate:")))
	time.Sleep(l.limiter.ReserveN(time.Now(), min(commands, burst)).Delay())
	l.Commands.Add(int64(commands))
}
