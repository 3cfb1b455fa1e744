package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/dial"
)

// Machine says what Oncegate needs on its machine.
type Machine struct {
	Listen, Admin, Quit     string // host:port; Quit may be empty
	TLS, Redirected         bool   // of Listen
	BrokerBase, BrokerCount int
	// DefaultPorts means that no setting names an address. The user may only want to check Kafka,
	// which often uses these ports itself. So a port that is in use only causes a warning.
	DefaultPorts bool

	StateDir     string
	Batches, IDs journal.Config // the parts of StateDir; an unused part has no Dir
}

// Machine adds what would keep Oncegate from starting on this machine. If Kafka was called before,
// it also checks the brokers' ports. If an Oncegate runs at LISTEN_ADDRESS or ADMIN_ADDRESS, it is
// assumed to be the one that is checked, so the ports and the STATE_DIR that it uses are no fault.
// The check does not disturb it.
func (r *Report) Machine(ctx context.Context, m Machine) {
	held := m.heldByOncegate(ctx)
	isTheCheckedOne := held.hasPort(m.Listen) && held.hasPort(m.Admin)
	if held != nil && !isTheCheckedOne {
		r.Note("an Oncegate runs with this LISTEN_ADDRESS or ADMIN_ADDRESS, so ports and a STATE_DIR that are in use are assumed to belong to it",
			"stop it before you start another, or give the other its own")
	}
	taken := func(addr string) error {
		if err := tryPort(ctx, addr); !held.hasPort(addr) || !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
		return nil
	}
	fault := r.Problem
	if m.DefaultPorts {
		fault = r.Note
	}
	for _, s := range [][2]string{{"LISTEN_ADDRESS", m.Listen}, {"ADMIN_ADDRESS", m.Admin}, {"QUIT_ADDRESS", m.Quit}} {
		if s[1] == "" {
			continue
		}
		if err := taken(s[1]); err != nil {
			fault(fmt.Sprintf("Oncegate can't listen on %s=%s on this machine: %v", s[0], s[1], err), remedy(s[0], err))
		}
	}
	host, port, _ := net.SplitHostPort(m.Listen)
	if m.Redirected {
		if err := taken(net.JoinHostPort("::1", port)); errors.Is(err, syscall.EADDRINUSE) { // a machine may lack IPv6
			fault(fmt.Sprintf("Oncegate can't listen for redirected IPv6 connections on [::1]:%s: %v", port, err), remedy("LISTEN_ADDRESS", err))
		}
	}
	for _, b := range r.ports(m.BrokerCount) {
		addr := net.JoinHostPort(host, strconv.Itoa(m.BrokerBase+b.offset))
		// A host that can't be used is reported above.
		if err := taken(addr); errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EACCES) {
			fault(fmt.Sprintf("Oncegate can't listen on %s, so clients could not reach broker %d: %v", addr, b.id, err), "free the port, or set BROKER_LISTEN_BASE to a free range")
		}
	}
	r.checkStateDir(&m, held.hasState(m.StateDir))
}

func remedy(setting string, err error) string {
	if errors.Is(err, syscall.EADDRINUSE) {
		return "free the port, or set " + setting + " to another"
	}
	return "set " + setting + " to an address of this machine, with a port above 1023; or run the check where Oncegate will run"
}

func (r *Report) checkStateDir(m *Machine, ownState bool) {
	var room journal.Room
	var err error
	if m.Batches.Dir != "" {
		room, err = journal.Probe(m.Batches)
	}
	if err == nil && m.IDs.Dir != "" {
		err = journal.ProbeIDs(m.IDs)
	}
	text := fmt.Sprintf("STATE_DIR=%s can't be used: %v", m.StateDir, err)
	inUse := errors.Is(err, journal.ErrInUse)
	switch {
	case inUse && ownState:
	case inUse:
		r.Problem(text, "give each Oncegate its own directory")
	case err != nil:
		r.Problem(text, "Oncegate needs a directory that its user may write to, on a disk with room")
	case room.Has < room.Needs:
		r.Note(fmt.Sprintf("STATE_DIR has room for %d MiB, and what can be in flight needs %d MiB", room.Has>>20, (room.Needs+1<<20-1)>>20),
			"give it more room, or lower MEMORY_BUDGET_BYTES")
	}
}

// heldByOncegate returns the holdings of the Oncegate that runs at ADMIN_ADDRESS or LISTEN_ADDRESS.
// It returns nil if none runs there.
func (m *Machine) heldByOncegate(ctx context.Context) *holdings {
	inUse := func(addr string) bool { return errors.Is(tryPort(ctx, addr), syscall.EADDRINUSE) }
	var announced *holdings
	responds := false
	if inUse(m.Admin) {
		resp, text, err := getAdmin(ctx, m.Admin, "/readyz", adminTimeout)
		responds = err == nil && strings.HasPrefix(strings.TrimPrefix(text, "not "), "ready")
		if responds {
			announced = holdingsIn(resp.Header)
		}
	}
	if announced.hasPort(m.Listen) || !inUse(m.Listen) {
		return announced
	}
	if !m.TLS || !responds || announced != nil { // with TLS, it may want a client's certificate
		_, err := upstream.NewDialer(upstream.Config{ClientID: wire.Checker, DialTimeout: adminTimeout}).Greet(ctx, m.Listen)
		if !errors.Is(err, dial.ErrOncegate) {
			return announced
		}
	}
	// It has another ADMIN_ADDRESS, or its release does not announce its holdings.
	assumed := *m
	if !responds {
		assumed.Admin = ""
	}
	return assumed.holdings()
}

// adminTimeout is how long a running Oncegate may take to answer.
const adminTimeout = 5 * time.Second

// Readiness asks the Oncegate at an ADMIN_ADDRESS whether it is ready.
func Readiness(ctx context.Context, admin string) (ready bool, text string, err error) {
	resp, text, err := getAdmin(ctx, admin, "/readyz", adminTimeout)
	return resp != nil && resp.StatusCode == http.StatusOK, text, err
}

// StatusOf returns the status with which the Oncegate at an ADMIN_ADDRESS responds to a path.
func StatusOf(ctx context.Context, admin, path string) (int, error) {
	resp, _, err := getAdmin(ctx, admin, path, adminTimeout)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, nil
}

func getAdmin(ctx context.Context, admin, path string, timeout time.Duration) (_ *http.Response, text string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+path, nil)
	if err != nil {
		return nil, "", err
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}} // it ignores HTTP_PROXY
	resp, err := client.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 4<<20))
	return resp, string(body), err
}
