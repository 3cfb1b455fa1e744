package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
)

// LeadsTo reports whether addr (host:port) resolves to an IP address and port now.
func LeadsTo(ctx context.Context, addr string, to netip.AddrPort) bool {
	host, port, _ := net.SplitHostPort(addr)
	if port != strconv.Itoa(int(to.Port())) {
		return false
	}
	all, _ := hosts.Resolve(ctx, host)
	return slices.ContainsFunc(all, func(ip netip.Addr) bool { return ip.Unmap() == to.Addr() })
}

// pin is the key of a context's value: the address that Pin was called for.
type pin string

// Pin returns a context with which Dial connects to addr only at the given IP address. Dial fails if
// addr no longer resolves to it. So whoever has that IP address next gets no credentials.
func Pin(ctx context.Context, addr string, to netip.AddrPort) context.Context {
	return context.WithValue(ctx, pin(addr), to)
}

// pinned returns where a connection to addr goes.
func pinned(ctx context.Context, addr string) (string, error) {
	to, ok := ctx.Value(pin(addr)).(netip.AddrPort)
	if !ok {
		return addr, nil
	}
	if !LeadsTo(ctx, addr, to) {
		return "", &Error{Addr: addr, Step: StepResolve, Err: errors.New("the name no longer has the IP address that the client has connected to")}
	}
	return to.String(), nil
}
