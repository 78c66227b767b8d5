// Package obs provides the observability shared by all roles: logging, panic recovery, and HTTP
// endpoints for metrics, health, profiles and flags.
package obs

import (
	"encoding/json"
	"net/http"
	"net/http/pprof"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Options configures Register.
type Options struct {
	Gatherer prometheus.Gatherer
	// Broker serves /metrics?role=broker. Controllers poll it often and do not need a colocated
	// server's per-table metrics.
	Broker prometheus.Gatherer
	Health Health
	// Strict makes /health return 503 if any component is unhealthy, even when ready. Use it only
	// where no load balancer probes /health.
	Strict bool
	// HideDetails, if set, selects requests that get the health status without details.
	HideDetails func(*http.Request) bool
	// Flags and CommandLine are the effective settings and arguments, with secrets removed.
	Flags       map[string]string
	CommandLine []string
	// Admins and Metrics are the authorization middleware for /debug/ and /metrics.
	Admins, Metrics func(http.Handler) http.Handler
}

// Register adds the operational endpoints to mux:
//
//	GET /metrics            Prometheus text format
//	GET /health/readiness, /-/ready            200 when ready, else 503, with the components
//	GET /health             the same, and see Options.Strict
//	GET /health/liveness, /-/healthy           200 as long as the process responds
//	GET /debug/flags        settings in force
//	GET /debug/pprof/…      profiles
//
// Health endpoints are public and /debug/ requires an administrator. Each role must
// protect its own paths.
func Register(mux *http.ServeMux, o Options) {
	mux.Handle("GET /metrics", o.Metrics(o.metrics()))
	mux.Handle("GET /health", o.health(o.Strict))
	for _, p := range []string{"/health/readiness", "/-/ready"} {
		mux.Handle("GET "+p, o.health(false))
	}
	for _, p := range []string{"/health/liveness", "/-/healthy"} {
		mux.HandleFunc("GET "+p, func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("OK\n")) })
	}
	for pattern, h := range map[string]http.HandlerFunc{
		"GET /debug/flags":         func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, 200, o.Flags) },
		"GET /debug/pprof/":        pprof.Index,
		"GET /debug/pprof/cmdline": o.commandLine,
		"GET /debug/pprof/profile": pprof.Profile,
		"GET /debug/pprof/symbol":  pprof.Symbol,
		"GET /debug/pprof/trace":   pprof.Trace,
	} {
		mux.Handle(pattern, o.Admins(h))
	}
}

// commandLine is pprof.Cmdline without secrets.
func (o *Options) commandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte(strings.Join(o.CommandLine, "\x00")))
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.Encode(v)
}
