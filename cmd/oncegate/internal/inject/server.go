package inject

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/limit"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Config holds an injector's settings.
type Config struct {
	Listen  string // host:port, for HTTPS
	Sidecar string // the template's file

	// UpgradeListen is a second address, or empty. The chart's Service points to it only while this
	// injector has the newest template. It keeps no connections alive, so each review goes to where
	// the Service points now.
	UpgradeListen string

	// Certificates is a folder with a certificate that somebody else renews, such as
	// cert-manager. If it is empty, the injector makes its own certificates.
	Certificates string
	// These are for its own certificates: the Secret that holds them, the
	// MutatingWebhookConfiguration that must trust them, the Service that they are
	// for, and how long each is valid.
	Secret, Webhooks, Service string
	Validity                  time.Duration
	// Account is the folder of the service account.
	Account string
	// Getenv reads the variables that name the API server.
	Getenv func(string) string

	// Linger is how long the injector keeps serving after it is told to stop. API servers need this
	// time to learn that it is leaving.
	Linger time.Duration
	Log    *zap.Logger
}

// injector is a running webhook server.
type injector struct {
	sidecar *template
	keeper  *certKeeper
	reviews *prometheus.CounterVec
	leaving atomic.Bool
	log     *zap.Logger
}

// Run serves until ctx ends.
func Run(ctx context.Context, c Config) error {
	sidecar, err := readTemplate(c.Sidecar)
	if err != nil {
		return err
	}
	i := &injector{sidecar: sidecar, log: c.Log}
	if c.Certificates != "" {
		i.keeper = fromFolder(c.Certificates, c.Log)
	} else {
		account, err := newCluster(c.Account, c.Getenv)
		if err != nil {
			return err
		}
		i.keeper = selfSigned(account, c.Secret, c.Webhooks, c.Service, c.Validity, c.Log)
	}
	listener, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	endpoints := []endpoint{{listener, true}}
	if c.UpgradeListen != "" {
		second, err := net.Listen("tcp", c.UpgradeListen)
		if err != nil {
			return err
		}
		endpoints = append(endpoints, endpoint{second, false})
	}
	return i.serve(ctx, c.Linger, endpoints...)
}

// endpoint is an address of the injector.
type endpoint struct {
	listener  net.Listener
	keepAlive bool // whether a connection may carry several requests
}

func (i *injector) serve(ctx context.Context, linger time.Duration, endpoints ...endpoint) error {
	// The certificate is renewed until the last request has been answered.
	running, stop := context.WithCancel(context.Background())
	keeperDone := make(chan struct{})
	go func() {
		defer close(keeperDone)
		i.keeper.run(running)
	}()
	defer func() {
		stop()
		<-keeperDone
	}()

	handler := i.handler()
	connections := limit.Connections(128)
	var servers []*http.Server
	failed := make(chan error, len(endpoints))
	for _, d := range endpoints {
		server := i.server(handler, connections)
		server.SetKeepAlivesEnabled(d.keepAlive)
		defer server.Close()
		servers = append(servers, server)
		go func() { failed <- server.ServeTLS(d.listener, "", "") }()
		i.log.Info("listening", zap.Stringer("address", d.listener.Addr()))
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	i.leaving.Store(true)
	time.Sleep(linger)
	shutdownCtx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var err error
	for _, server := range servers {
		err = errors.Join(err, server.Shutdown(shutdownCtx))
		serveErr := <-failed
		if !errors.Is(serveErr, http.ErrServerClosed) {
			err = errors.Join(err, serveErr)
		}
	}
	return err
}

func (i *injector) server(handler http.Handler, connections func(net.Conn, http.ConnState)) *http.Server {
	// API servers use HTTP/1 for webhooks. HTTP/2 would let one connection send many
	// reviews at once.
	var http1 http.Protocols
	http1.SetHTTP1(true)
	return &http.Server{
		Handler:           handler,
		TLSConfig:         &tls.Config{GetCertificate: i.keeper.get, MinVersion: tls.VersionTLS12},
		Protocols:         &http1,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      20 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    8 << 10,
		ConnState:         connections,
		ErrorLog:          zap.NewStdLog(i.log.WithOptions(zap.IncreaseLevel(zap.ErrorLevel))),
	}
}

// closing closes each connection after its response once the injector is leaving. Otherwise an API
// server would keep using it, although the Service points to other replicas by then.
func (i *injector) closing(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if i.leaving.Load() {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

func (i *injector) handler() http.Handler {
	registry := prometheus.NewRegistry()
	i.reviews = prometheus.NewCounterVec(prometheus.CounterOpts{Name: "oncegate_injector_reviews_total", Help: "Reviewed pods and namespaces, by result."}, []string{"result"})
	for _, o := range []outcome{injected, already, skipped, labelled, refused} {
		i.reviews.WithLabelValues(string(o))
	}
	expiry := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "oncegate_injector_certificate_expiry_timestamp_seconds",
		Help: "When the injector's certificate expires, in seconds since 1970. 0 if there is none.",
	}, i.expiry)
	registry.MustRegister(i.reviews, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), expiry)

	mux, in := http.NewServeMux(), newIntake()
	mux.Handle("POST /pods", webhook(in, i.pod(false), i.record))
	mux.Handle("POST /pods-of-namespace", webhook(in, i.pod(true), i.record))
	mux.Handle("POST /namespaces", webhook(in, func(object []byte) (*decision, error) {
		var o struct{ Metadata metadata }
		if err := json.Unmarshal(object, &o); err != nil {
			return nil, err
		}
		return namespace(&o.Metadata)
	}, i.record))
	mux.Handle("GET /metrics", limit.OneAtATime(promhttp.HandlerFor(registry, promhttp.HandlerOpts{})))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", i.ready)
	return i.closing(mux)
}

func (i *injector) pod(byNamespace bool) decide {
	return func(object []byte) (*decision, error) {
		var p pod
		if err := json.Unmarshal(object, &p); err != nil {
			return nil, err
		}
		return i.sidecar.pod(&p, byNamespace)
	}
}

// record counts and logs the result of a review.
func (i *injector) record(r *request, a *decision, err error) {
	i.reviews.WithLabelValues(string(a.outcome)).Inc()
	fields := []zap.Field{zap.String("result", string(a.outcome)), zap.String("namespace", r.Namespace), zap.String("name", r.Name)}
	if err != nil {
		fields = append(fields, zap.Error(err))
	}
	i.log.Info("review", fields...)
	if len(a.warnings) > 0 {
		notice.PodAdmitted.Log(i.log, zap.String("namespace", r.Namespace),
			zap.String("pod", cmp.Or(r.Name, r.generatedName())), zap.Strings("warnings", a.warnings))
	}
}

func (i *injector) expiry() float64 {
	if c := i.keeper.serving.Load(); c != nil {
		return float64(c.Leaf.NotAfter.Unix())
	}
	return 0
}

// ready responds whether the injector can serve. It can from the moment when it has a certificate
// that the API server trusts, until it shuts down.
func (i *injector) ready(w http.ResponseWriter, _ *http.Request) {
	switch {
	case i.leaving.Load():
		http.Error(w, "not ready: shutting down", http.StatusServiceUnavailable)
	case i.keeper.serving.Load() == nil:
		http.Error(w, "not ready: no certificate yet", http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ready")
	}
}
