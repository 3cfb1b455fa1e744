package names

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// headStart is how long an address is tried alone. It is that of package net, which can't be given a list of addresses.
const headStart = 300 * time.Millisecond

// Dial is via.DialContext for TCP. But via.Timeout begins only once the name is resolved.
func (d *Dialer) Dial(ctx context.Context, via *net.Dialer, addr string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(name); err != nil || name == "" || notIP == nil {
		return via.DialContext(ctx, "tcp", addr)
	}
	all, err := d.Resolve(ctx, name)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	if via.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, via.Timeout)
		defer cancel()
	}
	return dialFirst(ctx, alternating(all), func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
		return via.DialContext(ctx, "tcp", net.JoinHostPort(ip.String(), port))
	})
}

// alternating returns the addresses with IPv4 and IPv6 in turns. Often all of one kind are silent.
func alternating(all []netip.Addr) (mixed []netip.Addr) {
	var preferred, others []netip.Addr
	for _, ip := range all {
		if ip.Is4() == all[0].Is4() {
			preferred = append(preferred, ip)
		} else {
			others = append(others, ip)
		}
	}
	for i := range all {
		if i < len(preferred) {
			mixed = append(mixed, preferred[i])
		}
		if i < len(others) {
			mixed = append(mixed, others[i])
		}
	}
	return mixed
}

// dialFirst returns the first connection that succeeds, or else the error of the first address. It tries the next address when
// an attempt fails, or has had its head start.
func dialFirst(ctx context.Context, all []netip.Addr, dial func(context.Context, netip.Addr) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(all))
	ended, returned := make(chan net.Conn), make(chan struct{}) // ended gets nil for a failure
	defer close(returned)
	attempt := func(i int) {
		var conn net.Conn
		conn, errs[i] = dial(ctx, all[i])
		select {
		case ended <- conn:
		case <-returned:
			if conn != nil {
				conn.Close()
			}
		}
	}
	for begun, failed := 0, 0; failed < len(all); {
		var next <-chan time.Time
		if begun < len(all) {
			go attempt(begun)
			begun++
			next = time.After(headStart)
		}
		select {
		case conn := <-ended:
			if conn != nil {
				return conn, nil
			}
			failed++
		case <-next:
		}
	}
	return nil, errs[0]
}
