package admincmd

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestPreStop runs the hook for pods that restart and for one that is scaled down.
func TestPreStop(t *testing.T) {
	t.Parallel()
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		set := map[string]string{
			"alluvium-server": `{"spec":{"replicas":3}}`,
			"stopped":         `{"spec":{"replicas":0}}`,
			"deleted":         `{"metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"},"spec":{"replicas":3}}`,
		}[strings.TrimPrefix(r.URL.Path, "/apis/apps/v1/namespaces/data/statefulsets/")]
		if r.Header.Get("Authorization") != "Bearer secret" || set == "" {
			http.Error(w, "no such thing: "+r.URL.Path, http.StatusNotFound)
			return
		}
		fmt.Fprint(w, set)
	}))
	defer api.Close()
	drains, drops, calls := 0, 0, map[string]int{}
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Fail the first request to each path, as if the controllers had just lost their leader.
		if calls[r.URL.Path]++; calls[r.URL.Path] == 1 {
			http.Error(w, `{"code":503,"error":"no leader"}`, http.StatusServiceUnavailable)
			return
		}
		switch r.Method + " " + r.URL.Path {
		case "POST /v1/instances/Server_a_1/drain":
			drains++
			fmt.Fprint(w, `{"id":"7","kind":"drain","status":"RUNNING"}`)
		case "GET /v1/jobs/7":
			fmt.Fprint(w, `{"id":"7","kind":"drain","status":"DONE","finishedMillis":1}`)
		case "DELETE /instances/Server_a_1":
			drops++
		default:
			t.Errorf("%s %s", r.Method, r.URL.Path)
		}
	}))
	defer controller.Close()
	account := t.TempDir()
	for name, text := range map[string]string{
		"token": "secret\n", "namespace": "data",
		"ca.crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})),
	} {
		if err := os.WriteFile(filepath.Join(account, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		pod    string
		drains int
		want   string
	}{
		{"alluvium-server-2", 0, ""},
		{"alluvium-server-3", 1, "done"},
		{"stopped-1", 0, ""},
		{"deleted-3", 0, ""},
		{"alluvium-other-3", 0, "HTTP status 404"},
		{"laptop", 0, "not a StatefulSet pod name"},
	} {
		drains, drops = 0, 0
		cmd := NewPreStop()
		var out bytes.Buffer
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--instance", "Server_a_1", "--pod", c.pod, "--kubernetes-api", api.URL, "--service-account", account,
			"--controller", controller.URL})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		text := ""
		if err := cmd.ExecuteContext(context.Background()); err != nil {
			text = err.Error()
		}
		if text += out.String(); drains != c.drains || drops != c.drains || !strings.Contains(text, c.want) || c.want == "" && text != "" {
			t.Errorf("%s: %d drains, %d drops, %q; want %d, %q", c.pod, drains, drops, text, c.drains, c.want)
		}
	}
}

// Flag defaults appear in the generated reference, so they must not depend on the machine.
func TestPreStopDefaultsAreMachineIndependent(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
	cmd := NewPreStop()
	for _, name := range []string{"pod", "kubernetes-api"} {
		if got := cmd.Flag(name).DefValue; got != "" {
			t.Errorf("--%s has the default %q, want none", name, got)
		}
	}
}
