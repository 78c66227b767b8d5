package rest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/rest"
)

func serve(t *testing.T, handler http.HandlerFunc) string {
	srv := httptest.NewServer(handler)
	t.Cleanup(srv.Close)
	return srv.URL
}

func TestNodeURL(t *testing.T) {
	for _, c := range [][2]string{
		{rest.NodeURL("db:9000", nil), "http://db:9000"},
		{rest.NodeURL("db:9000", &rest.Credentials{CA: "ca.crt"}), "https://db:9000"},
		{rest.NodeURL("https://db/", nil), "https://db"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestAuthorization(t *testing.T) {
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		got := r.Header.Get("Authorization")
		if _, password, ok := r.BasicAuth(); ok {
			got = password
		}
		json.NewEncoder(w).Encode(got)
	})
	check := func(c *rest.Client, want string) {
		t.Helper()
		c.Address = address
		var got string
		if err := c.Do(t.Context(), "GET", "/", nil, &got); err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte("from file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD_FILE", path)
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD", "")
	check(&rest.Client{}, "from file")
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD", "from environment")
	check(&rest.Client{}, "from environment")
	check(&rest.Client{Credentials: &rest.Credentials{Token: "t"}}, "Bearer t")
	check(&rest.Client{Credentials: &rest.Credentials{Token: "t"}, Password: "explicit"}, "explicit")
	check(&rest.Client{External: true}, "")
	check(&rest.Client{External: true, Authorization: "Bearer pinot"}, "Bearer pinot")
}

func TestMissingPasswordHint(t *testing.T) {
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD_FILE", "")
	t.Setenv("ALLUVIUM_ADMIN_PASSWORD", "")
	address := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	for c, want := range map[*rest.Client]bool{{}: true, {Password: "wrong"}: false, {External: true}: false} {
		c.Address = address
		err := c.Do(t.Context(), "GET", "/", nil, nil)
		if !rest.HasStatus(err, http.StatusUnauthorized) || strings.Contains(err.Error(), rest.PasswordHint) != want {
			t.Errorf("%+v: got %v, want a hint: %v", c, err, want)
		}
	}
}

func TestRequests(t *testing.T) {
	// The server echoes each request as its error message.
	c := &rest.Client{Address: serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.WriteHeader(http.StatusConflict)
		json.NewEncoder(w).Encode(map[string]string{"error": fmt.Sprintf("%s %s %s", r.Method, r.RequestURI, body)})
	})}
	ctx, errOf := t.Context(), func(_ any, err error) error { return err }
	for _, r := range []struct {
		err  error
		want string
	}{
		{errOf(c.Jobs(ctx, "a b", "purge")), "GET /v1/jobs?kind=purge&table=a+b "},
		{errOf(c.Task(ctx, "7")), "GET /v1/jobs/7/subtasks "},
		{errOf(c.RunTask(ctx, "T", "t", nil, true)), `POST /v1/tasks {"dryRun":true,"settings":null,"table":"t","type":"T"}`},
		{errOf(c.Purge(ctx, "a/b", "x", true)), `POST /v1/tables/a%2Fb/purge {"dryRun":true,"where":"x"}`},
		{errOf(c.PurgeForErasure(ctx, "t", "x", true)), `POST /v1/tables/t/purge {"filtered":true,"where":"x"}`},
		{errOf(c.SeekTable(ctx, "t", "largest", []uint{3}, true)), `POST /v1/tables/t/offsets?dryRun=true {"partitions":[3],"to":"largest"}`},
		{errOf(c.Apply(ctx, nil, rest.ApplyOptions{Prune: true})), `POST /v1/apply?dryRun=false&prune=true&force=false {"documents":null}`},
		{errOf(rest.Query[any](ctx, c, "SELECT 1")), `POST /sql {"sql":"SELECT 1"}`},
	} {
		if !rest.HasStatus(r.err, http.StatusConflict) || r.err.Error() != r.want {
			t.Errorf("got %v, want %s", r.err, r.want)
		}
	}
}

func TestLoadClientRetries(t *testing.T) {
	respond := func(status int) string {
		return serve(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"id":7}`, status) })
	}
	up, down, denied := respond(http.StatusOK), respond(http.StatusServiceUnavailable), respond(http.StatusForbidden)
	begin := func(addresses string, timeout time.Duration) (id uint64, retries int, err error) {
		l, err := rest.NewLoadClient(&rest.Client{Address: addresses})
		if err != nil {
			t.Fatal(err)
		}
		l.RetryTimeout, l.OnRetry = timeout, func(error) { retries++ }
		load, err := l.Begin(t.Context(), "t", rest.BeginRequest{})
		return load.ID, retries, err
	}
	if id, retries, err := begin(down+","+up, time.Minute); id != 7 || retries != 1 || err != nil {
		t.Errorf("failover: load %d after %d retries, error %v", id, retries, err)
	}
	if _, retries, err := begin(denied+","+up, time.Minute); retries != 0 || !rest.HasStatus(err, http.StatusForbidden) {
		t.Errorf("permanent error: %v after %d retries", err, retries)
	}
	if _, _, err := begin(down, 0); !errors.As(err, new(*rest.UnavailableError)) {
		t.Errorf("timeout: %v", err)
	}
}

func TestCertificateErrorIsPermanent(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err == nil {
		res.Body.Close()
	}
	if err == nil || rest.IsTransient(rest.WithTLSHint(err)) {
		t.Errorf("got %v, want a permanent error", err)
	}
}
