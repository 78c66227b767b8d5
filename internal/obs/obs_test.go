package obs

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestEndpoints(t *testing.T) {
	ready := true
	mux := http.NewServeMux()
	Register(mux, Options{
		Gatherer: NewRegistry(),
		Health: func() (map[string]string, bool) {
			return map[string]string{"deep store": map[bool]string{true: "ok", false: "unreachable"}[ready]}, ready
		},
		Flags: map[string]string{"pg-addr": "127.0.0.1:5433"}, CommandLine: []string{"alluvium", "standalone"},
		Admins: header("Admins"), Metrics: header("Metrics"), HideDetails: func(r *http.Request) bool { return r.Host == "evil.example" },
	})
	f := func(path, accept string, wantStatus int, wantBody string) {
		t.Helper()
		req := httptest.NewRequest("GET", path, nil)
		req.Header.Set("Accept", accept)
		rec := httptest.NewRecorder()
		mux.ServeHTTP(rec, req)
		if rec.Code != wantStatus || !strings.Contains(rec.Body.String(), wantBody) {
			t.Errorf("GET %s: %d %q, want %d with %q", path, rec.Code, rec.Body, wantStatus, wantBody)
		}
		if strings.HasPrefix(path, "/debug/") != (rec.Header().Get("Admins") != "") {
			t.Errorf("GET %s: is it for administrators? %v", path, rec.Header())
		}
	}
	f("/health", "", 200, "OK")
	f("/health", "application/json", 200, `"deep store": "ok"`)
	f("/metrics", "", 200, "go_goroutines")
	f("/debug/flags", "", 200, "pg-addr")
	f("/debug/pprof/", "", 200, "goroutine")
	f("/debug/pprof/cmdline", "", 200, "alluvium\x00standalone")
	ready = false
	f("/health", "", 503, "unreachable")
	f("/health/liveness", "", 200, "OK")
	req := httptest.NewRequest("GET", "http://evil.example/health", nil)
	rec := httptest.NewRecorder()
	if mux.ServeHTTP(rec, req); rec.Code != 503 || strings.Contains(rec.Body.String(), "unreachable") {
		t.Errorf("a page of another site reads %d %s", rec.Code, rec.Body)
	}
}

// A role can be ready while a component is unhealthy.
func TestStrictHealth(t *testing.T) {
	state := "ok"
	h := func() (map[string]string, bool) { return map[string]string{"seals": state}, true }
	reg, mux := prometheus.NewRegistry(), http.NewServeMux()
	reg.MustRegister(Components("server", h))
	Register(mux, Options{Gatherer: reg, Broker: NewRegistry(), Health: h, Strict: true, Admins: header("A"), Metrics: header("M")})
	f := func(path string, wantStatus int, wantBody string) {
		t.Helper()
		rec := httptest.NewRecorder()
		mux.ServeHTTP(rec, httptest.NewRequest("GET", path, nil))
		if rec.Code != wantStatus || !strings.Contains(rec.Body.String(), wantBody) {
			t.Errorf("GET %s: %d %q, want %d with %q", path, rec.Code, rec.Body, wantStatus, wantBody)
		}
	}
	f("/health", 200, "OK")
	f("/metrics", 200, `alluvium_component_healthy{component="seals",role="server"} 1`)
	f("/metrics?role=broker", 200, "go_goroutines")
	state = "disk full"
	f("/health", 503, "disk full")
	f("/health/readiness", 200, "OK")
	f("/metrics", 200, `alluvium_component_healthy{component="seals",role="server"} 0`)
	f("/metrics", 200, `alluvium_component_healthy{component="readiness",role="server"} 1`)
}

func TestNewLoggerRejectsUnknownLevel(t *testing.T) {
	if _, err := NewLogger("loud", "text"); err == nil {
		t.Fatal("level loud was accepted")
	}
}

// header returns middleware that sets a header, so that a test can see which middleware ran.
func header(name string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(name, "passed")
			next.ServeHTTP(w, r)
		})
	}
}
