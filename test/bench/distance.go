package main

import (
	"net"
	"time"

	"github.com/oncegate/oncegate/test/bench/load"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// distance passes the connections to addr on to a server, until the listener is closed. Each
// round trip takes away longer. Requests don't wait for each other, as on a long line.
func distance(addr, server string, away time.Duration) (net.Listener, error) {
	return redis.RelayAt(addr, server, func(p redis.Piece) {
		for !p.Answer && time.Since(p.Read) < away { // a signal ends the sleep early
			load.Sleep(away - time.Since(p.Read))
		}
	})
}
