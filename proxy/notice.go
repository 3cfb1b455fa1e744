package proxy

import (
	"time"

	"github.com/oncegate/oncegate/internal/ids/sizing"
	"github.com/oncegate/oncegate/proxy/internal/ids/keyed"
	"github.com/oncegate/oncegate/proxy/internal/report/notices"
)

// Notice says that protection is off or weaker than the user has asked for.
type Notice struct {
	At           time.Time // when it was logged
	What, Remedy string
	// Topic and ClientID say whom it concerns. Detail is a further name, such as a header's. Each may be
	// empty.
	Topic, ClientID, Detail string
	More                    bool // it also concerns others, which are not listed
}

// Notices returns the notices that Oncegate has logged since its start, oldest first.
func (p *Proxy) Notices() []Notice {
	said := p.common.Notices.All()
	all := make([]Notice, len(said))
	for i, n := range said {
		all[i] = Notice{At: n.At, What: n.What, Remedy: n.Remedy, Topic: n.Topic, ClientID: n.Client, Detail: n.Detail, More: n.More}
	}
	return all
}

// noteChangedRules marks the notices about the topics whose rule has changed. The status page ends those of
// them that the rule has caused.
func (p *Proxy) noteChangedRules(before, after *keyed.Rules) {
	for _, n := range p.common.Notices.All() {
		was, is := before.Of(n.Topic), after.Of(n.Topic)
		if n.Topic != "" && was != is && (was == nil || is == nil || *was != *is) {
			p.common.Notices.Sightings.Of(n.Concern()).NoteRuleChange()
		}
	}
}

// watchOutages tells the watch for retries when a broker is lost. Clients may then fail before any of their
// batches has reached Oncegate.
func (p *Proxy) watchOutages() {
	broken := p.stats.Reconnects.Load()
	_, silent := p.cfg.Cluster.Silent()
	_, unreachable := p.kafka.Unreachable()
	if broken != p.brokenLinks || silent != nil || unreachable != nil {
		p.receipts.Watch.Resent.NoteOutage(time.Now().UnixMilli())
	}
	p.brokenLinks = broken
}

// noticeKernel logs a notice if stamps protect less on this operating system. probeErr is the result of
// peer.Probe.
func (p *Proxy) noticeKernel(probeErr error) {
	if probeErr != nil && p.cfg.Stamp {
		p.common.Notices.Say(p.log, notices.Notice{
			What:   "this system does not tell which answers a client has received; if a client without a producer id gives up just before its answer is written, its retry is stored twice",
			Remedy: "run Oncegate on Linux 4.18 or newer, outside a sandbox such as gVisor, or set enable.idempotence=true in the clients",
			Detail: probeErr.Error(),
		})
	}
}

// noticeLosses logs a notice if Oncegate lacks what it needs to recognise repeats and retries. The
// packages that find this out only count it, since they don't know the status page.
func (p *Proxy) noticeLosses() {
	p.lossesMu.Lock()
	defer p.lossesMu.Unlock()
	say := func(lost uint64, n notices.Notice) {
		if lost > p.losses[n.What] {
			p.common.Notices.Say(p.log, n)
		}
		p.losses[n.What] = lost
	}
	keys := p.keys.Stats()
	_, _, unwritten := p.JournalStats()
	noticeForgottenIDs(&p.common.Notices, p.log, p.keys.RuleStats())
	if p.keys != nil && p.keys.Store != nil {
		keys.StoreLost += p.keys.Store.Stats().Losses // counts even if the lost ids came from other Oncegates
	}
	say(keys.StoreLost, notices.Notice{
		What:   "the window of ids is shorter than IDEMPOTENCY_WINDOW, since the shared store has lost some",
		Remedy: "let the store write its data to disk (appendonly yes in Redis), and run a replica",
	})
	say(p.stats.KeysUnchecked.Load(), notices.Notice{
		What:   "messages were stored without a check of their ids",
		Remedy: "the log says why; Oncegate's user needs READ on the topics, and messages wait for the check of their ids only with IDEMPOTENCY_STORE_DOWN=reject and acks=all",
	})
	say(p.receipts.TimesForgotten(), notices.Notice{
		What:   "Oncegate has forgotten some unacknowledged batches, so their retries may be stored twice",
		Remedy: "the log says why: the user lacks READ on the topic, a batch is above 32 MiB before compression, or MEMORY_BUDGET_BYTES is too small",
	})
	say(unwritten+keys.Errors, notices.Notice{
		What:   "STATE_DIR lacks some of what Oncegate knows, so a restart can cause duplicates",
		Remedy: "make sure that STATE_DIR has room and can be written",
	})
	if keys.StoreFill >= sizing.NearlyFull {
		p.common.Notices.Say(p.log, notices.Notice{
			What:   "the shared store is nearly full; when it is full, writes under an enforced rule stop",
			Remedy: "raise its maxmemory, or shorten the rules' windows; 'oncegate check kafka' estimates what the ids need",
		})
	}
	if p.cfg.Dialer.Emulates() {
		p.common.Notices.Say(p.log, notices.Notice{
			What:   "Kafka has no idempotence, so Oncegate checks sequence numbers itself; in rare cases, a retry is stored twice",
			Remedy: "use sidecars, or a gateway with one replica; if Kafka has idempotence, remove UPSTREAM_IDEMPOTENCE=none",
		})
	}
}
