package redisstore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/recent"
)

// Each master has a refill.Roster for each topic and identity, named "oncegate:roster:{N}:TOPIC:IDENTITY". IDENTITY leaves out
// the delivery headers, since a message without any has the same entry under each list. A party is entered
// before it writes, so a failover never keeps its entries without that.
//
// The value is a list of "NAME=NUMBER", separated by spaces. A number only grows, so writers need no order, and several masters'
// rosters can be joined. The names are "life", for how long times are kept; "back" and "twice", for the refill.Findings; and
// "DIGESTS/WINDOW/REGISTRY/OBSERVES/TIME" for each time of a refill.Member. All are in milliseconds.
//
// Earlier releases ignore it. Another layout gets another name.

// raise adds the list ARGV[1] to a roster, and returns the result. ARGV[2] is the current time.
const raise = `local all, kept = {}, {}
for name, n in string.gmatch((redis.call('GET', KEYS[1]) or '') .. ' ' .. ARGV[1], '(%S+)=(%d+)') do
if tonumber(n) > tonumber(all[name] or 0) then all[name] = n end
end
for name, n in pairs(all) do
if name == 'life' or tonumber(n) + tonumber(all.life) > tonumber(ARGV[2]) then table.insert(kept, name .. '=' .. n) end
end
table.sort(kept)
local value = table.concat(kept, ' ')
redis.call('SET', KEYS[1], value, 'PX', all.life)
return value`

const (
	partyFormat = "%x/%d/%x/%t/%s"
	wentBack    = "back"
	duplicate   = "twice"
)

var timeNames = []string{"since", "until", "wrote", "left", "passed"}

func timesOf(m *refill.Member) []*int64 {
	return []*int64{&m.Since, &m.Until, &m.Wrote, &m.Left, &m.Passed}
}

func listOf(m refill.Member) (list string) {
	for i, at := range timesOf(&m) {
		if *at != 0 {
			list += fmt.Sprintf(" "+partyFormat+"=%d", m.Digests, m.Window, m.Registry, m.Observes, timeNames[i], *at)
		}
	}
	return list
}

// parseRoster joins the rosters of some masters.
func parseRoster(values ...string) (r refill.Roster) {
	for item := range strings.FieldsSeq(strings.Join(values, " ")) {
		name, number, _ := strings.Cut(item, "=")
		at, _ := strconv.ParseInt(number, 10, 64)
		switch name {
		case wentBack:
			r.WentBackAt = max(r.WentBackAt, at)
		case duplicate:
			r.DuplicateAt = max(r.DuplicateAt, at)
		}
		var p refill.Party
		_, err := fmt.Sscanf(name, partyFormat, &p.Digests, &p.Window, &p.Registry, &p.Observes, &name)
		if err != nil || !slices.Contains(timeNames, name) {
			continue
		}
		i := slices.IndexFunc(r.Members, func(m refill.Member) bool { return m.Party == p })
		if i < 0 {
			i = len(r.Members)
			r.Members = append(r.Members, refill.Member{Party: p})
		}
		known := timesOf(&r.Members[i])[slices.Index(timeNames, name)]
		*known = max(*known, at)
	}
	return r
}

func (x *index) nameOfRoster(m master) string {
	return fmt.Sprintf("%sroster:%s:%x:%x", prefix, m.tag, x.topic, x.parts)
}

// raising returns the command that adds a list to a master's roster. A time must outlast the bookmarks, and the day for which a
// loss is shown.
func (x *index) raising(m master, list string) []any {
	list = fmt.Sprintf("life=%d %s", x.bookmarkTTL()+24*time.Hour.Milliseconds(), list)
	return []any{"eval", raise, 1, x.nameOfRoster(m), list, time.Now().UnixMilli()}
}

// roster adds a list to all masters' rosters, unless it is empty, and returns them.
func (x *index) roster(ctx context.Context, list string) (refill.Roster, error) {
	masters, err := x.masters(ctx)
	if err != nil {
		return refill.Roster{}, err
	}
	commands := make([][]any, len(masters))
	for i, m := range masters {
		commands[i] = []any{"get", x.nameOfRoster(m)}
		if list != "" {
			commands[i] = x.raising(m, list)
		}
	}
	values, err := x.execAll(ctx, x.client(), commands)
	return parseRoster(values...), err
}

func (x *index) SyncRoster(ctx context.Context, pause time.Duration) (refill.RosterStatus, error) {
	r, err := x.roster(ctx, "")
	name, now, list := x.nameOfRoster(master{}), time.Now().UnixMilli(), ""
	for _, m := range r.Lost(x.rosters.get(name), x.party) {
		list += listOf(m)
	}
	if renewal, isDue := r.Renewal(x.party, pause.Milliseconds(), now); isDue {
		list += listOf(renewal)
	}
	if list != "" && err == nil {
		r, err = x.roster(ctx, list)
	}
	if err == nil {
		x.rosters.put(name, r)
	}
	status := r.RosterStatus(x.party, x.begun.Load(), now)
	status.IsResharded = err == nil && x.isResharded.Swap(false)
	return status, err
}

// seenRosters has the rosters as this process has last seen them. Like the near cache, it outlives a change of the rules.
type seenRosters struct {
	mu     sync.Mutex
	byName recent.Map[string, refill.Roster]
}

func (all *seenRosters) get(name string) refill.Roster {
	all.mu.Lock()
	defer all.mu.Unlock()
	r, _ := all.byName.Get(name)
	return r
}

func (all *seenRosters) put(name string, r refill.Roster) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byName.Min = 4096
	all.byName.Put(name, r)
}

func (x *index) Tell(ctx context.Context, f refill.Findings) error {
	_, err := x.roster(ctx, fmt.Sprintf("%s=%d %s=%d", wentBack, f.WentBackAt, duplicate, f.DuplicateAt)) // it ignores a 0
	return err
}
