package frame

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// Nobody reads, so the kernel takes only a part of the last write. The counts tell exactly what has
// arrived, also after the Writer has moved on to another connection.
func TestWriteCountsWhatWasTaken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var w Writer
	for _, size := range []int{quickBytes - 1, quickBytes - 2, quickBytes + 1} {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		other, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		var want []byte
		for i := 0; err == nil; i++ {
			b := bytes.Repeat([]byte{byte(i)}, size)
			conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			var taken int64
			taken, err = w.Write(conn, [][]byte{b})
			want = append(want, b[:taken]...)
		}
		conn.Close()
		got, _ := io.ReadAll(other)
		other.Close()
		if !errors.Is(err, os.ErrDeadlineExceeded) || !bytes.Equal(got, want) {
			t.Errorf("%d bytes were counted, and %d have arrived; the error is %v", len(want), len(got), err)
		}
	}
}
