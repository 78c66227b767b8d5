// Package obs provides the observability shared by all roles: logging, panic recovery, and HTTP
// endpoints for metrics, health, profiles and flags.
package obs

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/pprof"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Health maps each component of a process to "ok" or a description of its problem. ready reports
// whether the process can serve traffic.
type Health func() (components map[string]string, ready bool)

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

// Readiness returns a readiness handler. It responds with JSON if requested or not ready, and
// otherwise with OK and a line per unhealthy component.
func Readiness(h Health) http.HandlerFunc { return (&Options{Health: h}).health(false) }

func (o *Options) health(strict bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		components, ready := o.Health()
		status, well := http.StatusOK, ready && !(strict && anyUnhealthy(components))
		if !well {
			status = http.StatusServiceUnavailable
		}
		if o.HideDetails != nil && o.HideDetails(r) {
			components = nil
		}
		if well && !strings.Contains(r.Header.Get("Accept"), "json") && r.URL.Query().Get("format") != "json" {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			io.WriteString(w, "OK"+listUnhealthy(components))
			return
		}
		writeJSON(w, status, map[string]any{"ready": ready, "components": components})
	}
}

// listUnhealthy returns one line per unhealthy component.
func listUnhealthy(components map[string]string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(components)) {
		if state := components[name]; state != "ok" {
			fmt.Fprintf(&out, "\n%s: %s", name, state)
		}
	}
	return out.String()
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.Encode(v)
}

func (o *Options) metrics() http.Handler {
	opts := promhttp.HandlerOpts{EnableOpenMetrics: true}
	all, broker := promhttp.HandlerFor(o.Gatherer, opts), promhttp.HandlerFor(o.Broker, opts)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if o.Broker != nil && r.URL.Query().Get("role") == "broker" {
			broker.ServeHTTP(w, r)
			return
		}
		all.ServeHTTP(w, r)
	})
}

// NewRegistry returns a registry with the collectors of the process and the Go
// runtime.
func NewRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return reg
}

// logLevel is shared by all loggers so that it can change at run time.
var logLevel slog.LevelVar

// LogLevel returns the level of the process's loggers.
func LogLevel() string { return logLevel.Level().String() }

// SetLogLevel changes the level of the process's loggers: debug, info, warn or
// error.
func SetLogLevel(level string) error {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return fmt.Errorf("log level must be debug, info, warn or error, not %q", level)
	}
	logLevel.Set(l)
	return nil
}

// NewLogger returns a structured logger to standard error. level is debug,
// info, warn or error; format is text or json.
func NewLogger(level, format string) (*slog.Logger, error) {
	if err := SetLogLevel(level); err != nil {
		return nil, err
	}
	opt := &slog.HandlerOptions{Level: &logLevel}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, opt)), nil
	}
	return slog.New(slog.NewTextHandler(os.Stderr, opt)), nil
}

// Version is the release, set by the linker; a build without it shows the
// module's version-control revision.
var Version = ""

// BuildVersion returns the version of this binary.
func BuildVersion() string {
	if Version != "" {
		return Version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && len(s.Value) >= 12 {
				return "dev-" + s.Value[:12]
			}
		}
	}
	return "dev"
}
