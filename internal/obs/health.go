package obs

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Health maps each component of a process to "ok" or a description of its problem. ready reports
// whether the process can serve traffic.
type Health func() (components map[string]string, ready bool)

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
