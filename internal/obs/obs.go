// Package obs is what every role shows about itself: metrics, health, profiles
// and flags, at the same paths on every HTTP listener. It knows no role.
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

// Health reports the state of the components of a process: name to "ok" or
// what is wrong. ready tells whether it may take traffic.
type Health func() (components map[string]string, ready bool)

// Options configures Register.
type Options struct {
	Gatherer prometheus.Gatherer
	// Broker gathers the broker's part of it, for /metrics?role=broker. Controllers ask for that every few
	// seconds, and a server in the same process has metrics for each table.
	Broker prometheus.Gatherer
	Health Health
	// Strict makes /health answer 503 when any component is not well, though the
	// role may take traffic: for roles that no load balancer asks there.
	Strict bool
	// Misled tells the requests that learn whether the process is well, but not
	// what is wrong; nil means none.
	Misled func(*http.Request) bool
	// Flags are the settings in force, secrets left out; CommandLine is that of
	// the process, likewise.
	Flags       map[string]string
	CommandLine []string
	// Admins wraps what only administrators may see, Metrics what reads metrics.
	Admins, Metrics func(http.Handler) http.Handler
}

// Register adds the operational endpoints to mux:
//
//	GET /metrics            Prometheus text format
//	GET /health/readiness, /-/ready            200 when ready, else 503, with the components
//	GET /health             the same, and see Options.Strict
//	GET /health/liveness, /-/healthy           200 as long as the process answers
//	GET /debug/flags        settings in force
//	GET /debug/pprof/…      profiles
//
// Health is for everybody, what begins with /debug/ for administrators. A role's
// own paths are its own to protect.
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

// commandLine answers as pprof.Cmdline does, but for secrets.
func (o *Options) commandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte(strings.Join(o.CommandLine, "\x00")))
}

// Readiness answers whether a process is ready: as JSON where that is asked for
// or it is not, else OK, with a line for each component that is not well.
func Readiness(h Health) http.HandlerFunc { return (&Options{Health: h}).health(false) }

func (o *Options) health(strict bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		components, ready := o.Health()
		status, well := http.StatusOK, ready && !(strict && faulty(components))
		if !well {
			status = http.StatusServiceUnavailable
		}
		if o.Misled != nil && o.Misled(r) {
			components = nil
		}
		if well && !strings.Contains(r.Header.Get("Accept"), "json") && r.URL.Query().Get("format") != "json" {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			io.WriteString(w, "OK"+unwell(components))
			return
		}
		writeJSON(w, status, map[string]any{"ready": ready, "components": components})
	}
}

// unwell lists the components that are not well, a line each.
func unwell(components map[string]string) string {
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

// logLevel is that of all loggers of the process, so that it can be changed while
// they are in use.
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
