package admincmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/obs"
)

func TestProbe(t *testing.T) {
	role := func(state string) string {
		s := httptest.NewServer(obs.Readiness(func() (map[string]string, bool) { return map[string]string{"raft": state}, state == "ok" }))
		t.Cleanup(s.Close)
		return s.URL
	}
	ready, unready, absent := role("ok"), role("no leader"), "http://127.0.0.1:1"
	f := func(optional bool, want string, urls ...string) {
		t.Helper()
		if err := probe(t.Context(), http.DefaultClient, urls, "/health/readiness", optional); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: %v, want %s", urls, err, want)
		}
	}
	f(true, "<nil>", absent, ready)
	f(false, "refused", absent, ready)
	f(true, "no leader", ready, unready)
	f(true, "no node is listening", absent)
}
