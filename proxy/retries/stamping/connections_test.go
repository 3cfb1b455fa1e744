package stamping

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/proxy/retries/connections"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/clock"
)

// A connection that was alone must notice a newer one, even if its partition was forgotten meanwhile.
func TestSoloEnds(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]int32{"remembered": 0, "forgotten": connections.MaxPartitions} {
		t.Run(name, func(t *testing.T) {
			cfg, w := &Config{Common: new(step.Common)}, new(connections.Table).Joins("a", nil)
			connect := func(link dedup.Link) *Step {
				s := &Step{cfg: cfg, client: &step.Client{Link: link}, identity: w}
				cfg.Clients.Add(s.client)
				return s
			}
			isSolo := func(s *Step, partition int32) bool {
				p := &step.Request{Stamps: make([]step.Stamp, 1)}
				p.Stamps[0].Place = stamp.Place{Client: "a", Partition: partition}
				newest, alone := s.registerWrite(p)
				return newest && alone
			}
			older, newer := connect(1), connect(2)
			if !isSolo(older, 0) {
				t.Error("it is not alone at first")
			}
			for i := range others {
				isSolo(newer, 1+i)
			}
			isSolo(newer, 0)
			for range 2 {
				if isSolo(older, 0) {
					t.Error("it is alone beside a newer connection")
				}
			}
		})
	}
}

// checkedConn counts how often it is checked.
type checkedConn struct {
	step.Conn
	checks int
}

func (c *checkedConn) CheckForDisconnect(int64, bool) { c.checks++ }

// A connection is checked once in an interval, however many partitions it shares, and however they are spread over requests.
func TestPartitionsShareTheChecks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg, w := &Config{Common: &step.Common{Clock: clock.New()}}, new(connections.Table).Joins("a", nil)
		wide := &step.Request{Stamps: make([]step.Stamp, 64)}
		for i := range wide.Stamps {
			wide.Stamps[i].Place = stamp.Place{Client: "a", Partition: int32(i)}
		}
		var s *Step
		conns := make([]checkedConn, 32)
		for i := range conns {
			s = &Step{cfg: cfg, client: &step.Client{Link: dedup.Link(i + 1), Conn: &conns[i]}, identity: w}
			cfg.Clients.Add(s.client)
			s.registerWrite(wide)
		}
		expect := func(what string, want int) {
			t.Helper()
			for i := range conns {
				if conns[i].checks != want {
					t.Fatalf("%s: connection %d was checked %d times, not %d", what, i, conns[i].checks, want)
				}
				conns[i].checks = 0
			}
		}
		time.Sleep(checkInterval)
		s.checkForDisconnects(wide, false)
		expect("a request with all partitions", 1)
		s.checkForDisconnects(wide, false)
		expect("the next request", 0)
		s.checkForDisconnects(wide, true)
		expect("a new writer, which may bring retries", 1)
		time.Sleep(checkInterval)
		for i := range wide.Stamps {
			s.checkForDisconnects(&step.Request{Stamps: wide.Stamps[i : i+1]}, false)
		}
		expect("a request for each partition", 1)
	})
}
