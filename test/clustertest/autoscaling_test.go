//go:build integration

package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestAutoscaling removes one server with the AWS hook of deploy/autoscaling and another with the
// Kubernetes hook, against fake cloud APIs. No rows may be lost.
func TestAutoscaling(t *testing.T) {
	t.Parallel()
	c := Up(t)
	// The cluster shrinks to one server, which is refused while a table has two replicas.
	must(t, c.Call(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.replication":"1"}`), nil))
	files := filepath.Join(t.TempDir(), "orders")
	made := NewOrders(1).Write(t, files, 6, 2000)
	controller := "http://" + c.Role("controller")[0].Addresses["http"]
	run := func(dir string, args ...string) {
		t.Helper()
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "ALLUVIUM_CONTROLLERS="+controller, "ALLUVIUM_ADMIN_PASSWORD="+Password)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	binary := filepath.Join(c.Root, "bin/alluvium")
	run(c.Root, binary, "ingest", "--controller", controller, "--create", "--table", "orders", "--rows-per-segment", "1000", files)
	if held := servers(t, c); len(held) != 3 {
		t.Fatalf("segments are on %v", held)
	}
	// The leader gives no scaling advice until it has heard from every instance.
	untilWithin(t, time.Minute, "the leader gives advice", func() error { return c.Call(t.Context(), "GET", "/v1/scale", nil, nil) })
	run(filepath.Join(c.Root, "deploy/autoscaling/aws"), "python3", "-B", "-m", "unittest")
	left := servers(t, c)
	if len(left) != 2 {
		t.Fatalf("after the first drain segments are on %v", left)
	}

	kubernetes := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"spec":{"replicas":2}}`)
	}))
	defer kubernetes.Close()
	// The fake Kubernetes API reports two desired replicas, so the hook must treat pod server-1 as
	// restarting and pod server-2 as being removed.
	for _, pod := range []string{"server-1", "server-2"} {
		run(c.Root, binary, "prestop", "--controller", controller, "--instance", left[0], "--pod", pod, "--kubernetes-api", kubernetes.URL)
	}
	if held := servers(t, c); len(held) != 1 || held[0] != left[1] {
		t.Errorf("after the second drain segments are on %v, want %s", held, left[1])
	}
	var got Content
	must(t, c.Query(context.Background(), "SELECT count(*), sum(id)::bigint FROM orders", &got.Rows, &got.Sum))
	if got != made {
		t.Errorf("the table holds %+v, loaded were %+v", got, made)
	}
}

// servers returns the servers that hold segments of the table "orders".
func servers(t *testing.T, c *Cluster) (out []string) {
	t.Helper()
	var answer []struct {
		Segments map[string]json.RawMessage `json:"serverToSegmentsMap"`
	}
	must(t, c.Call(context.Background(), "GET", "/segments/orders/servers", nil, &answer))
	for _, p := range c.Role("server") {
		if held := answer[0].Segments[p.Instance]; len(held) > len("[]") {
			out = append(out, p.Instance)
		}
	}
	return out
}
