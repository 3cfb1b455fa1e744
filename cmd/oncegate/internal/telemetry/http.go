package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/limit"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Serve serves h on l until stop is called. setting names the address in the log.
func Serve(l net.Listener, setting string, h http.Handler, log *zap.Logger) (stop func()) {
	server := httpServer(h)
	served := make(chan struct{})
	go func() {
		defer close(served)
		if err := server.Serve(onlyHTTP(l, setting, log)); !errors.Is(err, http.ErrServerClosed) {
			notice.HTTPServerStopped.Log(log, zap.String("setting", setting), zap.Error(err))
		}
	}()
	return func() {
		// The caller of /quitquitquit still gets its response.
		within, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		server.Shutdown(within)
		server.Close()
		<-served
	}
}

// httpServer returns a server with limits, because strangers may reach it.
func httpServer(h http.Handler) *http.Server {
	// A program may keep a pool of connections for the lookup, which has a limit of its own. Other answers can be large.
	const connections, otherRequests = 512, 32
	others := limit.Requests(otherRequests, h)
	return &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == messagePath || r.URL.Path == idPath {
				h.ServeHTTP(w, r)
			} else {
				others.ServeHTTP(w, r)
			}
		}),
		ConnContext:    limit.WithConn,
		ReadTimeout:    5 * time.Second,
		WriteTimeout:   10 * time.Second,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 8 << 10,
		ConnState:      limit.Connections(connections),
	}
}

// QuitHandler returns the handler for QUIT_ADDRESS. POST /quitquitquit calls quit.
// It has an address of its own, because a service mesh makes other pods look local at the admin address.
func QuitHandler(quit func()) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /quitquitquit", func(w http.ResponseWriter, r *http.Request) {
		if why := notFromThePod(r); why != "" {
			http.Error(w, "refused: "+why, http.StatusForbidden)
			return
		}
		w.Write([]byte("draining\n"))
		quit()
	})
	return mux
}

// guard keeps strangers from a handler, unless a setting lets them in.
type guard struct {
	local         bool
	what, setting string // for the refusal
}

// refusal returns why a caller is kept out, or "".
func (g guard) refusal(r *http.Request) string {
	if !g.local {
		return ""
	}
	return cmp.Or(notLocal(r), fromOtherSite(r))
}

func (g guard) protect(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if why := g.refusal(r); why != "" {
			const text = "%s on this machine only: %s; in Kubernetes use kubectl port-forward, or set %s=all to show it to everyone who reaches ADMIN_ADDRESS"
			http.Error(w, fmt.Sprintf(text, g.what, why, g.setting), http.StatusForbidden)
			return
		}
		head := w.Header()
		head.Set("Content-Security-Policy", pagePolicy)
		head.Set("X-Content-Type-Options", "nosniff")
		head.Set("Referrer-Policy", "no-referrer")
		head.Set("Cache-Control", "no-store")
		h(w, r)
	}
}

// notFromThePod returns why a request may come from another pod, or "" if it comes from this
// one. A loopback address alone doesn't prove that.
func notFromThePod(r *http.Request) string {
	if r.Header.Get("Origin") != "" {
		return "web pages may not call this"
	}
	return notLocal(r)
}

// fromOtherSite returns the reason for refusing a request from a web page of another site, or "" for
// any other request. Such a page could not read the response, but it could use up the event streams.
// Links from other sites are allowed.
func fromOtherSite(r *http.Request) string {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return ""
	}
	if r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document" {
		return ""
	}
	return "web pages of other sites may not load this"
}

// notLocal returns why a request may come from another machine or pod, or "" if it can't.
func notLocal(r *http.Request) string {
	// Istio's Envoy passes on connections of other pods from 127.0.0.6.
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	caller := from.Addr().Unmap()
	isLocal := caller == netip.AddrFrom4([4]byte{127, 0, 0, 1}) || caller == netip.IPv6Loopback()
	if err != nil || !isLocal {
		return "the caller is not at 127.0.0.1 or ::1"
	}
	// A web page's own host name can lead to 127.0.0.1.
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	if ip, err := netip.ParseAddr(host); host != "localhost" && (err != nil || !ip.IsLoopback()) {
		return "the Host header is neither localhost nor a loopback address"
	}
	return ""
}
