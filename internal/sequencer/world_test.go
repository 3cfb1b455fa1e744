package sequencer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/test/model"
)

// world is sessions that share producer ids, in front of a broker that checks sequences as Kafka
// does. Each topic has one partition. Everything that can happen is an action.
type world struct {
	small // what is left of it

	cluster        int // which one the addresses lead to; the handles of each are a Topics
	version        uint64
	connGeneration uint64
	handles        [topicCount][2]uint32 // of each topic, by name and by id; 0 for none
	lastHandle     uint32                // the last handle that was given out
	recreated      [topicCount]bool      // the topic is a new one, and Oncegate has not asked for it yet
	live           [2][]uint32           // the handles in use, for each cluster

	producers []*owned
	free      []int // of producers
	sessions  []session
	ids       int64   // that the cluster has given out
	log       []batch // of all topics
	strays    []batch // each may reach the broker at any time
	contents  int
	wrong     string
}

const topicCount = 2

// owned is a producer, and what only the referee knows of it.
type owned struct {
	Producer
	id   int64
	user string
}

type session struct {
	producers []int
	request   *request // its topic has a handle, and it has no stamp yet
	flights   []flight
}

type request struct {
	topic  int
	handle uint32
	need   Need
}

// batch is a batch as the broker sees it. Its content is a number of its own.
type batch struct {
	topic          int
	id             int64
	first, records int32
	content        int
}

type flight struct {
	batch
	producer int
	at       Partition
	write    Write
}

// view is the handles of one cluster.
type view struct {
	w       *world
	cluster int
}

func (v view) InUse(handle uint32) bool { return slices.Contains(v.w.live[v.cluster], handle) }

// bug is a planted fault that the check has to find.
type bug int

const (
	noBug          bug = iota
	lostIsRefused      // a counter is free again after a broken connection
	resentIgnored      // the refusal of a second copy counts for the first
	openIgnored        // a refused slot is used again although a retry may fill it
	keysIgnored        // a refused slot is used again although keys are pending in it
	twoInCounter       // two batches of a partition are in flight under one id
	afterOwn           // a parked counter goes on behind its own batch, not behind what the slot holds
	versionIgnored     // an id goes on after its topic has got another handle
	staleHandle        // a request is stamped under a handle that has gone since it was looked up
	namingIgnored      // an id serves topics by name and by id
	clusterIgnored     // an id goes on in another cluster
	contactIgnored     // an id goes on after all brokers were gone
	witnessIgnored     // an id from a client's login goes on although its topic is not confirmed
	userIgnored        // an id from a client's login goes to another user
)

func (s small) start() *world { return &world{small: s, sessions: make([]session, s.clients)} }

func (w *world) actions() (all []model.Action) {
	add := func(do func(), format string, args ...any) {
		all = append(all, model.Action{Name: format, Args: args, Do: do})
	}
	for i := range w.sessions {
		s := &w.sessions[i]
		if s.request != nil {
			add(func() { w.stamp(s) }, "session %d stamps its batch", i)
		} else if w.batches > 0 {
			for topic := range w.topics {
				add(func() { w.receive(i, topic, 0) }, "session %d gets a batch for topic %d", i, topic)
				if w.byID {
					add(func() { w.receive(i, topic, 1) }, "session %d gets a batch for topic %d, by its id", i, topic)
				}
			}
		}
		if len(s.flights) > 0 {
			w.answers(i, add)
		} else if len(s.producers) > 0 && s.request == nil {
			add(func() { w.giveBack(s, func(int) bool { return true }) }, "session %d ends", i)
		}
	}
	for i, b := range w.strays {
		add(func() { w.strays = slices.Delete(w.strays, i, i+1); w.arrive(b) }, "%+v arrives late", b)
	}
	w.unparks(add)
	for topic := range w.topics {
		if w.losses > 0 && w.handles[topic][0] != 0 {
			add(func() { w.losses--; w.dropHandle(topic, 0) }, "topic %d loses its handle", topic)
		}
	}
	if w.wipes > 0 && !slices.ContainsFunc(w.sessions, func(s session) bool { return len(s.producers) > 0 || s.request != nil }) {
		add(func() { w.wipe(false) }, "the cluster is wiped, and keeps its id")
		add(func() { w.wipe(true) }, "the addresses lead to another cluster")
	}
	return all
}

type adder func(do func(), format string, args ...any)

func (w *world) dropHandle(topic, naming int) {
	gone := w.handles[topic][naming]
	w.live[w.cluster] = slices.DeleteFunc(w.live[w.cluster], func(h uint32) bool { return h == gone })
	w.handles[topic][naming] = 0
	w.version++
}

// receive looks up the handle of a batch's topic. Nobody knows which names and ids belong together.
func (w *world) receive(i, topic, naming int) {
	w.batches--
	h := &w.handles[topic][naming]
	if w.recreated[topic] { // the broker tells the topic's new id
		w.recreated[topic] = false
		w.dropHandle(topic, naming)
	}
	if *h == 0 {
		w.lastHandle++
		*h, w.live[w.cluster] = w.lastHandle, append(w.live[w.cluster], w.lastHandle)
	}
	n := Need{Topics: view{w, w.cluster}, Version: w.version, ConnGeneration: w.connGeneration, ByID: naming == 1 && w.bug != namingIgnored}
	if w.users != nil {
		n.Passthrough, n.User, n.Confirmed = true, w.users[i], map[uint32]struct{}{*h: {}}
	}
	w.sessions[i].request = &request{topic, *h, n}
}

// needOf returns what a request needs of a producer, with the bugs.
func (w *world) needOf(r *request, p *owned) *Need {
	n := r.need
	switch w.bug {
	case versionIgnored:
		n.Version = p.version
	case staleHandle:
		n.Version = w.version
	case clusterIgnored:
		n.Topics = p.topics
	case contactIgnored:
		n.ConnGeneration = p.connGeneration
	case witnessIgnored:
		n.Confirmed = map[uint32]struct{}{p.knownTopic: {}}
	case userIgnored:
		n.User = p.Producer.user
	}
	return &n
}

func (w *world) giveBack(s *session, which func(producer int) bool) {
	s.producers = slices.DeleteFunc(s.producers, func(i int) bool {
		goes := which(i)
		if goes && w.producers[i].Reusable() {
			w.free = append(w.free, i)
		}
		return goes
	})
}

// stamp finds a counter for a session's request, as the proxy does, and sends the batch.
func (w *world) stamp(s *session) {
	r := s.request
	s.request = nil
	w.giveBack(s, func(i int) bool { return !w.producers[i].Suits(w.needOf(r, w.producers[i])) })
	at := Partition{Topic: r.handle}
	for n := 0; ; n++ {
		if n == len(s.producers) {
			s.producers = append(s.producers, w.oneMore(r))
		}
		p := w.producers[s.producers[n]]
		if l := p.counters[at]; l != nil && w.bug == twoInCounter {
			l.busy = false
		}
		if l := p.Take(at); l != nil {
			if p.user != r.need.User {
				w.wrong = fmt.Sprintf("%s writes with a producer id of %s", r.need.User, p.user)
			}
			w.contents++
			s.flights = append(s.flights, flight{batch{r.topic, p.id, l.Next(), 1, w.contents}, s.producers[n], at, Write{Records: 1}})
			return
		}
	}
}

// oneMore returns a free producer that suits a request, or a new one.
func (w *world) oneMore(r *request) int {
	for n := len(w.free) - 1; n >= 0; n-- {
		i := w.free[n]
		v := w.producers[i].Offer(w.needOf(r, w.producers[i]))
		if v != Keep {
			w.free = slices.Delete(w.free, n, n+1)
		}
		if v == Give {
			return i
		}
	}
	witness := uint32(0)
	if r.need.Passthrough {
		witness = r.handle
	}
	w.ids++
	w.producers = append(w.producers, &owned{New(&r.need, witness), w.ids, r.need.User})
	return len(w.producers) - 1
}

// arrive plays the broker. It returns the index in the log of the batch that b is, or was; −1 means
// that the sequence does not fit.
func (w *world) arrive(b batch) int {
	next, known := int32(0), false
	for i, e := range w.log {
		if e.topic != b.topic || e.id != b.id {
			continue
		}
		if e.first == b.first && e.records == b.records {
			return i
		}
		next, known = e.first+e.records, true
	}
	if known && b.first != next {
		return -1
	}
	w.log = append(w.log, b)
	return len(w.log) - 1
}

// answers adds what may happen to the oldest batch that a session has in flight.
func (w *world) answers(i int, add adder) {
	s := &w.sessions[i]
	f := &s.flights[0]
	add(func() { w.store(s) }, "the broker gets %+v", f.batch)
	if w.faults == 0 {
		return
	}
	fault := func(do func()) func() { return func() { w.faults--; do() } }
	add(fault(func() { w.answer(s, model.Refusal) }), "the broker refuses %+v", f.batch)
	for _, a := range model.LateErrors(int64(len(w.log))) {
		add(fault(func() { w.arrive(f.batch); w.answer(s, a) }), "the broker stores %+v, and answers with error %d", f.batch, a.Code)
	}
	add(fault(func() {
		w.strays = append(w.strays, f.batch)
		if w.bug == lostIsRefused {
			w.end(s, produceerr.SameSlot)
		} else {
			w.end(s, produceerr.RetireProducerID)
		}
	}), "the connection breaks under %+v", f.batch)
	add(fault(func() {
		w.strays = append(w.strays, f.batch)
		a := model.Refusal
		a.Resent = w.bug != resentIgnored
		w.answer(s, a)
	}), "%+v is sent again, and the second copy is refused", f.batch)
	if f.write.Open || f.write.PendingIDs {
		return
	}
	add(fault(func() { f.write.Open, w.strays = true, append(w.strays, f.batch) }), "a retry of %+v goes into its slot", f.batch)
	add(fault(func() {
		other := f.batch
		other.records = 2
		f.write.PendingIDs, w.strays = true, append(w.strays, other)
	}), "keys are pending in the slot of %+v, and another Oncegate writes two records there", f.batch)
}

// store lets the broker decide on a batch. A success must be for the batch's own records. And a slot
// that nobody else knows must be the one that the broker expects.
func (w *world) store(s *session) {
	f := s.flights[0]
	switch at := w.arrive(f.batch); {
	case at < 0 && !f.write.PendingIDs:
		w.wrong = fmt.Sprintf("%+v is out of order", f.batch)
	case at < 0:
		w.answer(s, produceerr.Response{Code: 45, Offset: -1})
	case w.log[at].content != f.content:
		w.wrong = fmt.Sprintf("%+v is acknowledged and lost: its slot holds %+v", f.batch, w.log[at])
	default:
		w.answer(s, produceerr.Response{Offset: int64(at)})
	}
}

func (w *world) answer(s *session, a produceerr.Response) {
	if s.flights[0].write.PendingIDs {
		a.Slot = produceerr.Mixed
	}
	w.end(s, w.misread.Of(a).Producer)
}

func (w *world) end(s *session, fate produceerr.SequenceAction) {
	f := s.flights[0]
	s.flights = s.flights[1:]
	f.write.Open = f.write.Open && w.bug != openIgnored
	f.write.PendingIDs = f.write.PendingIDs && w.bug != keysIgnored
	p := w.producers[f.producer]
	if l := p.counters[f.at]; l != nil { // only a bug removes a counter that is taken
		p.End(l, f.write, fate)
	}
}

// unparks adds a look into the log for each parked counter.
func (w *world) unparks(add adder) {
	for _, p := range w.producers {
		for topic := range w.topics {
			at := Partition{Topic: w.handles[topic][0]}
			first, _, parked := p.Parked(at)
			n := slices.IndexFunc(w.log, func(b batch) bool { return b.topic == topic && b.id == p.id && b.first == first })
			if !parked || n < 0 {
				continue
			}
			records := w.log[n].records
			if w.bug == afterOwn {
				records = 1
			}
			add(func() { p.Filled(at, first, records) }, "the log shows %+v", w.log[n])
		}
	}
}

// wipe puts an empty cluster behind the addresses. Others get the ids that Oncegate had, and write to
// all topics. Oncegate notices another cluster by its id. If that is the same, Oncegate's own
// connections were closed. If the clients log in themselves, it has none, and only the topics' ids tell.
func (w *world) wipe(another bool) {
	w.wipes--
	w.log, w.strays = nil, nil
	for id := range w.ids {
		for topic := range w.topics {
			w.log = append(w.log, batch{topic: topic, id: id + 1, records: 1})
		}
	}
	switch {
	case another:
		w.cluster, w.handles = 1, [topicCount][2]uint32{}
		return
	case w.users == nil:
		w.connGeneration++
	}
	for topic := range w.topics {
		w.recreated[topic] = w.handles[topic][0] != 0
	}
}

func (w *world) fault() string { return w.wrong }

// key returns a text that is different for different states.
func (w *world) key() string {
	b := fmt.Append(nil, w.batches, w.faults, w.losses, w.wipes, w.recreated, w.cluster, w.version, w.connGeneration, w.handles, w.free, w.log, w.strays)
	for _, p := range w.producers {
		b = fmt.Append(b, "p", p.id, p.retired, p.byID, p.version, p.connGeneration, p.user, p.knownTopic, p.topics.(view).cluster)
		for _, at := range slices.SortedFunc(maps.Keys(p.counters), func(a, b Partition) int { return int(a.Topic) - int(b.Topic) }) {
			b = fmt.Append(b, *p.counters[at])
		}
	}
	for _, s := range w.sessions {
		b = fmt.Append(b, "s", s.producers, s.flights)
		if r := s.request; r != nil {
			b = fmt.Append(b, r.topic, r.handle, r.need.Version, r.need.ByID)
		}
	}
	return string(b)
}
