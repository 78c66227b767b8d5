package admincmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestTablePauseWaitsForConsumers(t *testing.T) {
	var polls atomic.Int32
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		segments := `["orders__0__0"]`
		if r.URL.Path == "/tables/orders/pauseStatus" && polls.Add(1) > 1 {
			segments = "[]"
		}
		io.WriteString(w, `{"pauseFlag": true, "consumingSegments": `+segments+"}")
	}))
	defer controller.Close()
	cmd := newTable(nil)
	cmd.SetOut(io.Discard)
	cmd.SetArgs([]string{"pause", "orders", "--controller", controller.URL})
	if err := cmd.ExecuteContext(t.Context()); err != nil || polls.Load() != 2 {
		t.Errorf("returned after %d polls, want 2; error: %v", polls.Load(), err)
	}
}

func TestTableResumeForcesOnlyOnRequest(t *testing.T) {
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, `{"description": "force=`+r.URL.Query().Get("force")+`"}`)
	}))
	defer controller.Close()
	for args, want := range map[string]string{"resume orders": "force=false\n", "resume orders --force": "force=true\n"} {
		var out strings.Builder
		cmd := newTable(nil)
		cmd.SetOut(&out)
		cmd.SetArgs(append(strings.Fields(args), "--controller", controller.URL))
		if err := cmd.ExecuteContext(t.Context()); err != nil || out.String() != want {
			t.Errorf("%s: got %q, %v; want %q", args, &out, err, want)
		}
	}
}

func TestSeekPrintsUnknownRecordCount(t *testing.T) {
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"moves": [{"action": "recommit", "records": -1}]}`)
	}))
	defer controller.Close()
	var out strings.Builder
	cmd := newTable(nil)
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"seek", "orders", "smallest", "--dry-run", "--controller", controller.URL})
	if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "recommit  - ") {
		t.Errorf("got %q, %v", &out, err)
	}
}
