package redisstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/notice"
)

// MSETEX is sent only if the user asks for it, not even as a rehearsal. A server of an older version skips it as a replica, and does not
// start with an append-only file that has it. Only the user knows whether the store has such a node, or will get one.
//
// A claim of a group must be all or nothing. Some services split a command over hidden shards, so that neither answer of
// MSETEX NX says which ids are claimed. No version number tells that, and the next connection may lead to another server.
// So each new connection rehearses a claim before its first use.

// abilities knows whether the connections of a client can use MSETEX. The library chooses the connection for a pipeline, so one
// that can't counts for all, until all connections are dropped.
type abilities struct {
	generation *atomic.Uint64 // see dropConnections

	rehearsals  atomic.Uint64
	hasAnswered atomic.Bool   // a rehearsal, at any time
	hangUps     atomic.Int32  // rehearsals that broke their connection before that. Some proxies do so for a command that they don't know
	isInDoubt   atomic.Bool   // a rehearsal has failed only because the store took no writes just then
	hasGivenUp  atomic.Bool   // see giveUpGroups
	setbacks    atomic.Uint64 // how often a connection was found that can't use the command

	mu      sync.Mutex
	allCan  bool
	isKnown bool
	knownIn uint64 // a generation
}

// note records whether a connection can use MSETEX.
func (a *abilities) note(can bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !can {
		a.setbacks.Add(1)
	}
	generation := a.generation.Load()
	if a.isKnown && a.knownIn == generation {
		can = can && a.allCan
	}
	a.allCan, a.isKnown, a.knownIn = can, true, generation
}

// ofAll reports whether all connections can use MSETEX, and whether there is one.
func (a *abilities) ofAll() (can, isKnown bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.isKnown || a.knownIn != a.generation.Load() {
		return false, false
	}
	return a.allCan, true
}

// hasMSETEX reports whether ids may be written with that command.
func (a *abilities) hasMSETEX() bool {
	can, _ := a.ofAll()
	return can && !a.hasGivenUp.Load()
}

// forClaim returns the first word of the commands that claim groups, or nil if some connection can't do that.
func (a *abilities) forClaim() *guardedWord {
	word := &guardedWord{a, a.setbacks.Load()}
	if !a.hasMSETEX() {
		return nil
	}
	return word
}

// guardedWord is the word "msetex" in a claim. The claim's pipeline may get a new connection, which then fails its rehearsal. The
// library asks for the word only after that. It then gets one that no server knows, so the store refuses the group.
type guardedWord struct {
	of       *abilities
	setbacks uint64 // when the claim has begun
}

func (w *guardedWord) String() string { return "msetex" }

// MarshalBinary implements encoding.BinaryMarshaler.
func (w *guardedWord) MarshalBinary() ([]byte, error) {
	if w.of.setbacks.Load() != w.setbacks {
		return []byte("oncegate-no-group"), nil
	}
	return []byte("msetex"), nil
}

// tryGroups finds out whether a new connection can use MSETEX. info is its server's.
func (s *backend) tryGroups(ctx context.Context, conn *redis.Conn, info map[string]string) error {
	a := &s.abilities
	switch allCan, isKnown := a.ofAll(); {
	case !s.cfg.MSETEX, a.hasGivenUp.Load(), isKnown && !allCan, info["role"] == "slave": // a replica refuses any write
		a.note(false)
		return nil
	case info["cluster_enabled"] == "1":
		s.giveUpGroups("a cluster refuses a command for several hash slots")
		return nil
	case !a.hasAnswered.Load() && a.hangUps.Load() >= 2: // once is no sign: a restart of the store causes that, too
		s.giveUpGroups("it closes the connection after that command")
		return nil
	}
	can, err := rehearsal(ctx, conn, fmt.Sprintf("%strial:%s:%d:", prefix, s.process, a.rehearsals.Add(1)))
	if err != nil && !isAnswer(err) {
		if !isTimeout(err) && ctx.Err() == nil {
			a.hangUps.Add(1)
		}
		return err
	}
	a.hasAnswered.Store(true)
	switch {
	case can:
		a.note(true)
	case err == nil:
		s.giveUpGroups("it divides the command among hidden shards")
	case isFinal(err) || strings.HasPrefix(err.Error(), "ERR"):
		s.giveUpGroups(refusesMSETEX)
	default: // such as OOM
		a.note(false)
		a.isInDoubt.Store(true)
	}
	return nil
}

// refusesMSETEX stands for the store's own error, which would quote the command's names.
const refusesMSETEX = "it does not know that command, or does not allow it"

// giveUpGroups ends the use of MSETEX until a restart, and tells the user once. It must not come back by itself with a newer
// server: the user has been told that it is not used, and other nodes may still lack it.
func (s *backend) giveUpGroups(why string) {
	isFirst := !s.abilities.hasGivenUp.Swap(true)
	s.abilities.note(false)
	if isFirst {
		notice.StoreHasNoGroups.Log(s.cfg.Log, zap.String("reason", why))
		s.warn(notice.StoreHasNoGroups.Text + " (" + why + ")")
	}
}

// retryGroups is called when the store takes writes. If it did not during a rehearsal, new connections are made, and tried.
func (s *backend) retryGroups() {
	if s.abilities.isInDoubt.Swap(false) {
		s.dropConnections()
	}
}

// rehearsalSize is so large that the names of a rehearsal never lie on one shard by chance.
const rehearsalSize = 32

// rehearsal tries MSETEX with names of its own, and removes them again. Its error is one of the connection, or else the first refusal.
func rehearsal(ctx context.Context, conn *redis.Conn, stem string) (works bool, err error) {
	names, values := make([]string, rehearsalSize), slices.Repeat([]string{"1"}, rehearsalSize)
	for i := range names {
		names[i] = fmt.Sprint(stem, i)
	}
	const lifetime = 10_000 // in milliseconds, in case the connection breaks
	// The options are in capitals, so that a trace shows that this is not a claim.
	take := redis.NewStatusCmd(ctx, "set", names[rehearsalSize/2], "1", "PX", lifetime)
	claim := setAll(ctx, "msetex", names, values, "NX", "PX", lifetime)
	afterClaim := redis.NewIntCmd(ctx, withNames("del", names)...)
	settle := setAll(ctx, "msetex", names, values, "PX", lifetime)
	afterSettle := redis.NewIntCmd(ctx, withNames("del", names)...)

	pipe := conn.Pipeline()
	pipe.BatchProcess(ctx, take, claim, afterClaim, settle, afterSettle)
	cmds, refusal := pipe.Exec(ctx)
	for _, cmd := range cmds {
		if err := cmd.Err(); err != nil && !isAnswer(err) {
			return false, err
		}
	}
	claimsNone := take.Err() == nil && claim.Val() == "0" && afterClaim.Val() == 1
	setsAll := settle.Val() == "1" && afterSettle.Val() == rehearsalSize // not so if it has put all names on one shard
	if claimsNone && setsAll {
		return true, nil
	}
	return false, refusal
}
