package simulate

import (
	"math/rand/v2"
	"time"
)

// drawHints returns a plan in which librdkafka has a backlog when some leaders move, and the errors name the next ones.
func drawHints(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 21))
	place := pick(r, noKeys, inMemory, inStore)
	s := setting{kafka: pick[time.Duration](r, 70, 120, 200) * time.Millisecond, logins: r.IntN(4) == 0, listsRights: true, namesLeaders: true}
	if place == inStore {
		s.store = pick(r, time.Millisecond, 5*time.Millisecond)
	}
	p := streamsOver(place, pick(r, 6, 9), s)
	p.seed, p.journal = seed, r.IntN(2) == 0
	c := librdkafka
	c.rate, c.keys, c.lasts = pick(r, 200, 400, 800), 4, p.warmUp()+time.Second
	p.streams = []streamPlan{c}
	from := p.warmUp() + time.Duration(r.IntN(200))*time.Millisecond
	p.faults = []fault{{moment: pick(r, taken, appended), from: from, action: elect, only: pick(r, 1, 1, 2, 3, 0)}}
	return p
}
