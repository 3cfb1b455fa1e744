package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Stopped reports whether no thread of the process runs any more, after SIGSTOP or after its end.
// Without /proc, it reports true.
func (p *Process) Stopped() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.PID()))
	for _, thread := range threads {
		text, err := os.ReadFile(thread)
		if err != nil {
			continue // it has ended
		}
		state := text[strings.LastIndexByte(string(text), ')')+2] // behind the name
		if !strings.ContainsRune("TtZX", rune(state)) {
			return false
		}
	}
	return true
}

// Deserted returns the inodes of the sockets that a process still holds, though the other side has
// closed or reset the connection. The process may still work on what it has got there. A socket
// that is just being opened or closed may be listed too. Without /proc, the list is empty.
func Deserted(pid int) (inodes []string) {
	held := make(map[string]bool)
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, link := range links {
		target, _ := os.Readlink(link)
		if inode, ok := strings.CutPrefix(target, "socket:["); ok {
			held[strings.TrimSuffix(inode, "]")] = true
		}
	}
	// A connection that was reset is in no table. So those in good order are taken away.
	for _, s := range tcpSockets(pid) {
		if s.state == established || s.state == listening {
			delete(held, s.inode)
		}
	}
	for _, row := range table(pid, "unix") {
		delete(held, row[6])
	}
	for inode := range held {
		inodes = append(inodes, inode)
	}
	return inodes
}

// HasUnread reports whether bytes wait in the kernel for a process, on a connection to this port.
func HasUnread(pid, port int) bool {
	for _, s := range tcpSockets(pid) {
		if s.state == established && strings.HasSuffix(s.local, fmt.Sprintf(":%04X", port)) && !strings.HasSuffix(s.queues, ":00000000") {
			return true
		}
	}
	return false
}

// socket is a row of /proc/net/tcp. Its numbers are hexadecimal, except for the inode.
type socket struct {
	local  string // address:port
	state  string
	queues string // unsent:unread
	inode  string
}

const established, listening = "01", "0A"

func tcpSockets(pid int) (all []socket) {
	for _, row := range append(table(pid, "tcp"), table(pid, "tcp6")...) {
		all = append(all, socket{local: row[1], state: row[3], queues: row[4], inode: row[9]})
	}
	return all
}

// table returns the fields of a table in /proc/net, without its heading.
func table(pid int, name string) (rows [][]string) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, name))
	_, body, _ := strings.Cut(string(text), "\n")
	for line := range strings.Lines(body) {
		rows = append(rows, strings.Fields(line))
	}
	return rows
}
