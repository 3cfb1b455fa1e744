package redis

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tap"
)

// Edit runs a relay until the test ends, and returns its address. It passes on what edit makes of each command. If that is nil, it
// closes the connection. Connections are numbered from 1.
func Edit(t testing.TB, server string, edit func(connection int, command []string) []string) string {
	var connections atomic.Int32
	return tap.Before(t, server, func(client, server net.Conn) {
		go func() {
			io.Copy(client, server)
			client.Close()
		}()
		defer server.Close()
		connection, in, out := int(connections.Add(1)), bufio.NewReader(client), bufio.NewWriter(server)
		for command := ReadCommand(in); command != nil; command = ReadCommand(in) {
			if command = edit(connection, command); command == nil {
				return
			}
			fmt.Fprintf(out, "*%d\r\n", len(command))
			for _, word := range command {
				fmt.Fprintf(out, "$%d\r\n%s\r\n", len(word), word)
			}
			if in.Buffered() == 0 {
				out.Flush() // if it fails, the other direction ends both connections
			}
		}
	})
}

// ReadCommand returns the words of a client's next command, or nil at the end of the connection.
func ReadCommand(in *bufio.Reader) (words []string) {
	number := func() int {
		line, _ := in.ReadString('\n')
		n, _ := strconv.Atoi(strings.Trim(line, "*$\r\n"))
		return n
	}
	for range number() {
		word := make([]byte, number()+2)
		if _, err := io.ReadFull(in, word); err != nil {
			return nil
		}
		words = append(words, string(word[:len(word)-2]))
	}
	return words
}

// Claims returns how many ids a command of Oncegate claims. Its other commands with NX have that word in capitals.
func Claims(command []string) int {
	switch {
	case !slices.Contains(command, "nx"):
		return 0
	case command[0] == "msetex":
		n, _ := strconv.Atoi(command[1])
		return n
	case slices.Contains(command, "get"):
		return 1
	}
	return 0
}

// MSETEX is a way in which a service may run that command.
type MSETEX struct {
	Shards    int  // each gets its part of the command, and sets all of that or nothing
	AnyCounts bool // it answers 1 if any shard does; otherwise only if all do
}

// Whole is how Redis and Valkey run it.
var Whole = MSETEX{Shards: 1}

// msetex has the arguments: shards, whether any counts, nx, xx or another word, their lifetime, and their values.
const msetex = `local shards, taken, all, any = tonumber(ARGV[1]), {}, 1, 0
for i, name in ipairs(KEYS) do
  if ARGV[3] == (redis.call('GET', name) and 'nx' or 'xx') then taken[i % shards] = true end
end
for i, name in ipairs(KEYS) do
  if taken[i % shards] then all = 0 else any = 1; redis.call('SET', name, ARGV[4 + i], 'PX', ARGV[4]) end
end
if ARGV[2] == 'true' then return any end
return all`

// Script turns an MSETEX into a script, which a server without that command can run, too. It leaves other commands as they are.
func (m MSETEX) Script(command []string) []string {
	if command[0] != "msetex" {
		return command
	}
	count, _ := strconv.Atoi(command[1])
	pairs, options := command[2:2+2*count], command[2+2*count:]
	var names, values []string
	for pair := range slices.Chunk(pairs, 2) {
		names, values = append(names, pair[0]), append(values, pair[1])
	}
	arguments := []string{fmt.Sprint(m.Shards), fmt.Sprint(m.AnyCounts), strings.ToLower(options[0]), options[len(options)-1]}
	return slices.Concat([]string{"eval", msetex, command[1]}, names, arguments, values)
}

// HasMSETEX reports whether the engine knows that command.
func (e Engine) HasMSETEX() bool { return e == Redis8 || e == Valkey }
