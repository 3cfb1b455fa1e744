package telemetry

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/stats"
)

// State is the response to GET /api/state, and the content of each event of GET /api/events.
// docs/reference/output.md explains the fields. The totals are those of /metrics.
type State struct {
	Version  string    `json:"version"`
	Started  time.Time `json:"started"`
	Now      time.Time `json:"now"`
	NotReady string    `json:"not_ready"` // why /readyz fails; "" if it succeeds
	Verdict  Verdict   `json:"verdict"`
	// Bootstrap is the address that clients use as bootstrap server.
	Bootstrap string `json:"bootstrap"`

	Totals  Totals  `json:"totals"`
	History History `json:"history"`

	Producers []Producer `json:"producers"` // those that the query selects
	Matching  int        `json:"matching"`  // how many match the search
	Known     int        `json:"known"`     // how many there are
	Partial   bool       `json:"partial"`   // there are more than Oncegate searches (about 60,000)
	Writers   Writers    `json:"writers"`

	Stopped []Stopped `json:"stopped"` // the last duplicates, the newest first
	Brokers []Broker  `json:"brokers"`
	IDs     *IDs      `json:"keys"`     // null if no topic has a rule
	Rules   []Rule    `json:"rules"`    // in their order
	LeftOut []LeftOut `json:"left_out"` // the last skipped messages, the newest first
	// LastConflicts is like LeftOut, but repeats take no place in it.
	LastConflicts []LeftOut `json:"last_conflicts"`
	// Suggest is the command that looks for the ids of the producers' topics. It is empty if there is a rule, or no producer.
	Suggest string `json:"suggest"`
	// Notices say where writes fail, or where protection is off or weaker than asked for. The oldest comes first.
	Notices     []Notice `json:"notices"`
	PastNotices []Notice `json:"past_notices"` // those whose cause is gone
}

// IDs says what Oncegate knows of ids.
type IDs struct {
	Stored        int     `json:"stored"`         // oncegate_keys
	Pending       int     `json:"pending"`        // oncegate_keys_pending
	LeftOut       uint64  `json:"left_out"`       // oncegate_keyed_records_total{result="left_out"}
	WindowSeconds float64 `json:"window_seconds"` // oncegate_keys_window_seconds
	Rebuilding    bool    `json:"rebuilding"`     // writes wait or fail while they are read from their topics
	Repeated      uint64  `json:"repeated"`       // oncegate_keyed_records_total{result="repeated"}
	StoreDown     bool    `json:"store_down"`     // IDEMPOTENCY_STORE can't be used
}

// Totals count from the start of Oncegate, except for the latency.
type Totals struct {
	DuplicatesStopped  uint64   `json:"duplicates_stopped"` // all of oncegate_duplicates_stopped_total
	Messages           Messages `json:"messages"`
	RetriesAnswered    uint64   `json:"retries_answered"`    // oncegate_rescues_total{how="retry"}
	SentAgain          uint64   `json:"sent_again"`          // oncegate_rescues_total{how="sent_again"}
	RecordsProtected   uint64   `json:"records_protected"`   // oncegate_records_protected_total
	BatchesUnprotected uint64   `json:"batches_unprotected"` // oncegate_batches_total: unprotected
	Latency            *Latency `json:"latency"`             // of the time that History covers; null without requests
}

// Latency is what Oncegate adds to a Produce request, in seconds
// (oncegate_added_latency_seconds).
type Latency struct {
	Median float64 `json:"median"`
	P99    float64 `json:"p99"` // 99 % of the requests are at most this slow
}

// History holds the last 15 minutes, a value for each step, the oldest first.
type History struct {
	StepSeconds       int        `json:"step_seconds"`
	DuplicatesStopped []uint64   `json:"duplicates_stopped"`
	RecordsProtected  []uint64   `json:"records_protected"`
	Latency           []*float64 `json:"latency"` // median in seconds; null without requests
}

// Producer is one client that writes to one partition.
type Producer struct {
	ClientID  string `json:"client_id"` // "" if it is not known
	Host      string `json:"host"`      // "loopback" for this machine
	Connected bool   `json:"connected"`
	Topic     string `json:"topic"`     // "" if Oncegate only forwards what the client writes
	Partition int32  `json:"partition"` // −1 in that case
	// The newest batches of the window, 5 of each kind at most.
	Stored   int        `json:"stored"`
	InFlight int        `json:"in_flight"`
	Waiting  int        `json:"waiting"`        // for the producer's first batch
	Last     *time.Time `json:"last,omitempty"` // when the last batch came
	Promise  string     `json:"promise"`        // once, retry_once, kafka or none
	Why      string     `json:"why"`            // the reason for the promise
	Notice   string     `json:"notice"`         // the text of a notice that weakens the promise; "" if there is none
	// NoticeLevel is the level of that notice. It is info for conflicts that this producer is not known to have sent.
	NoticeLevel notice.Level `json:"notice_level"`
	Errors      Errors       `json:"errors,omitzero"`
}

// Stopped is a duplicate that was stopped.
type Stopped struct {
	At        time.Time `json:"at"`
	ClientID  string    `json:"client_id"`
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"` // of the stored batch; −1 if it is not known
	How       string    `json:"how"`    // answered, left_out or sent_again
}

// Broker is a broker of the cluster.
type Broker struct {
	ID          int32  `json:"id"`
	Address     string `json:"address"`
	Port        int    `json:"port"`        // Oncegate's port for it
	Connections int    `json:"connections"` // client connections that lead to it
	Trouble     string `json:"trouble"`     // why clients can't reach it; "" if they can
}

var (
	promises = map[proxy.Promise]string{proxy.StoredOnce: "once", proxy.RetryOnce: "retry_once", proxy.KafkasOwn: "kafka", proxy.Nothing: "none"}
	hows     = map[stats.How]string{stats.Answered: "answered", stats.LeftOut: "left_out", stats.SentAgain: "sent_again"}
)

// producerQuery says which producers are wanted, and in which order.
type producerQuery struct {
	words        []string // each has to be in the client id, host, topic or reason
	by           func(a, b *proxy.ProducerState) int
	descending   bool
	failingFirst bool // for the rows of Writers
	limit        int
}

const (
	defaultProducers = 50  // returned by default
	maxProducers     = 500 // returned at most
	maxWords         = 10  // of a search, since each one takes time
)

// orders are what producers can be sorted by.
var orders = map[string]func(a, b *proxy.ProducerState) int{
	"promise": func(a, b *proxy.ProducerState) int { return cmp.Compare(a.Promise, b.Promise) },
	"client":  func(a, b *proxy.ProducerState) int { return strings.Compare(a.ClientID, b.ClientID) },
	"topic":   byTopic,
	"window": func(a, b *proxy.ProducerState) int {
		return cmp.Or(cmp.Compare(a.Waiting, b.Waiting), cmp.Compare(a.InFlight, b.InFlight), cmp.Compare(a.Stored, b.Stored))
	},
	"last": func(a, b *proxy.ProducerState) int { return a.Used.Compare(b.Used) },
}

func byTopic(a, b *proxy.ProducerState) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// parseQuery reads a producerQuery from a URL's parameters. It ignores invalid values.
func parseQuery(q url.Values) producerQuery {
	order, descending := strings.CutPrefix(q.Get("sort"), "-")
	by := orders[order]
	if by == nil {
		by, descending = orders["promise"], false // the least protected first
	}
	limit, err := strconv.Atoi(q.Get("limit"))
	if err != nil || limit < 0 {
		limit = defaultProducers
	}
	words := strings.Fields(strings.ToLower(q.Get("q")))
	return producerQuery{
		words:        words[:min(len(words), maxWords)],
		by:           by,
		descending:   descending,
		failingFirst: !descending && (order == "promise" || orders[order] == nil),
		limit:        min(limit, maxProducers),
	}
}

// compare orders two producers as the query asks. It breaks ties, so that rows keep their places.
func (q *producerQuery) compare(a, b *proxy.ProducerState) int {
	first := q.by(a, b)
	if q.descending {
		first = -first
	}
	return cmp.Or(first, strings.Compare(a.ClientID, b.ClientID), byTopic(a, b), strings.Compare(a.Host, b.Host), cmp.Compare(a.Promise, b.Promise), b.Used.Compare(a.Used))
}

func (q *producerQuery) matches(p *proxy.ProducerState) bool {
	for _, word := range q.words {
		if !contains(p.ClientID, word) && !contains(p.Topic, word) && !contains(p.Host, word) && !contains(p.Why, word) {
			return false
		}
	}
	return true
}

func contains(text, lower string) bool { return strings.Contains(strings.ToLower(text), lower) }

// run returns the producers that the query selects, and how many match its search.
func (q *producerQuery) run(all []proxy.ProducerState, describe func(*proxy.ProducerState) Producer) (list []Producer, matching int) {
	found := make([]*proxy.ProducerState, 0, len(all))
	for i := range all {
		if q.matches(&all[i]) {
			found = append(found, &all[i])
		}
	}
	slices.SortFunc(found, q.compare)
	list = []Producer{}
	for _, p := range found[:min(len(found), q.limit)] {
		list = append(list, describe(p))
	}
	return list, len(found)
}

// producerOf returns the JSON of a producer, without its notice and its errors.
func producerOf(p *proxy.ProducerState) Producer {
	one := Producer{
		ClientID:  p.ClientID,
		Host:      p.Host,
		Connected: p.Connected,
		Topic:     p.Topic,
		Partition: p.Partition,
		Stored:    p.Stored,
		InFlight:  p.InFlight,
		Waiting:   p.Waiting,
		Promise:   promises[p.Promise],
		Why:       p.Why,
	}
	if !p.Used.IsZero() {
		one.Last = &p.Used
	}
	return one
}
