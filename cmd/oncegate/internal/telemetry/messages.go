package telemetry

import (
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/proxy"
)

// messageMetrics say what became of the messages that were sent twice.
var messageMetrics = []metric{
	{
		name: "duplicates_stopped_total", kind: counter, labels: []string{"how"},
		help: "Messages that Kafka alone would have stored twice. id: the id was stored already; retry: a client with idempotence off sent them again; sent_again: Oncegate sent them again for such a client, because Kafka's answer was lost.",
		values: func(r *reading, emit emitFunc) {
			emit(float64(r.messages.ByID), "id")
			emit(float64(r.messages.Retried), "retry")
			emit(float64(r.messages.SentAgain), "sent_again")
		},
	},
	{
		name: "harmless_retries_total", kind: counter, labels: []string{"why"},
		help: "Other messages that were sent twice and stored once. idempotent: Kafka alone would have stored them once, too; unsure: Kafka alone might not have stored their first attempt.",
		values: func(r *reading, emit emitFunc) {
			emit(float64(r.messages.Idempotent), "idempotent")
			emit(float64(r.messages.Unsure), "unsure")
		},
	},
	{
		name: "exceptions_total", kind: counter, labels: []string{"why"},
		help: "Messages that an exception to the guarantees has hit, by the exception.",
		values: func(r *reading, emit emitFunc) {
			for name, n := range r.messages.Exceptions {
				emit(float64(n), name)
			}
		},
	},
}

// Messages says what became of the messages that were sent twice. Its numbers are those of messageMetrics.
type Messages struct {
	ByID       uint64            `json:"id"`
	Refilled   uint64            `json:"id_retry"` // the part of ByID that its rule counts as stored, since the first attempt got no answer
	Retried    uint64            `json:"retry"`
	SentAgain  uint64            `json:"sent_again"`
	Idempotent uint64            `json:"idempotent"`
	Unsure     uint64            `json:"unsure"`
	Conflicts  uint64            `json:"conflicts"`   // skipped, with other content; the rules' metrics count them
	NotStopped uint64            `json:"not_stopped"` // the exceptions after which a message is probably stored twice
	Exceptions map[string]uint64 `json:"exceptions"`
}

func messagesOf(p *proxy.Proxy) Messages {
	m := &p.Stats().Messages
	totals := Messages{
		Refilled:   m.Refilled.Load(), // before ByID, so that it is not greater
		ByID:       m.ByID.Load(),
		Retried:    m.Retried.Load(),
		SentAgain:  m.SentAgain.Load(),
		Idempotent: m.Idempotent.Load(),
		Unsure:     m.Unsure.Load(),
		Conflicts:  m.Conflicts.Load(),
		Exceptions: make(map[string]uint64),
	}
	for e, words := range counts.Exceptions {
		n := m.Hit[e].Load()
		totals.Exceptions[words.Name] = n
		if counts.Exception(e).IsDuplicate() {
			totals.NotStopped += n
		}
	}
	totals.Exceptions["overtaken"] = 0 // the precaution has ended this exception, but users' queries may still name it
	return totals
}
