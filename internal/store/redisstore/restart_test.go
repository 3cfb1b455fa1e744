package redisstore

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func TestAFleetFindsARestartedServerTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newSlowServer(0)
		var isUp atomic.Bool
		dial := func(context.Context, string) (net.Conn, error) {
			if !isUp.Load() {
				return nil, syscall.ECONNREFUSED
			}
			near, far := net.Pipe()
			go server.serve(far)
			return near, nil
		}
		var pods []*backend
		for range 5 {
			pod, err := openBackend(Config{Addresses: []string{"127.0.0.1:1"}, Window: time.Hour, Bytes: 1 << 20, Log: zap.NewNop(), Network: dial})
			if err != nil {
				t.Fatal(err)
			}
			pods = append(pods, pod)
			time.Sleep(210 * time.Millisecond)
		}
		time.Sleep(2 * time.Minute)
		isUp.Store(true)
		time.Sleep(2 * redialPause)
		for i, pod := range pods {
			if stats := pod.Stats(); stats.Down || stats.Errors < 100 {
				t.Errorf("pod %d has %+v", i, stats)
			}
		}
		for _, pod := range pods {
			pod.Close()
		}
		time.Sleep(time.Minute) // the server's goroutines end
	})
}
