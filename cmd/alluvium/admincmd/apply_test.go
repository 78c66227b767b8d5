package admincmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// TestApply checks that all documents below a directory are sent, and that the exit status reports
// whether anything changed.
func TestApply(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.json":         `{"schemaName":"t"} {"tableName":"t"}`,
		"sub/b.yaml":     "clusterConfigs:\n  alluvium.reassign.grace: 1m\n---\ntableName: u\nquota:\n  storage: 1G\n",
		"sub/README.txt": "no document",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var asked []string
	answer := `{"changed":true,"objects":[{"kind":"table","name":"t","action":"change","differences":[{"path":"config.x","from":1,"to":2}]},{"kind":"table","name":"u","action":"none"}]}`
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req struct{ Documents []rest.ApplyDocument }
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			t.Error(err)
		}
		asked = append(asked, r.URL.RawQuery)
		for _, d := range req.Documents {
			asked = append(asked, filepath.Base(d.Source)+" "+string(d.Document))
		}
		w.Write([]byte(answer))
	}))
	defer srv.Close()
	run := func(args ...string) (string, error) {
		var out bytes.Buffer
		cmd := newApply()
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetOut(&out)
		cmd.SetIn(strings.NewReader(""))
		cmd.SetArgs(append([]string{"--controller", srv.URL, "-f", dir}, args...))
		err := cmd.Execute()
		return out.String(), err
	}
	out, err := run()
	var code *cli.ExitError
	if !errors.As(err, &code) || code.Code != exitChanged || !strings.Contains(out, "table t changed\n  ~ config.x: 1 -> 2\n1 unchanged") {
		t.Errorf("%v, %s", err, out)
	}
	want := []string{"dryRun=false&prune=false&force=false", `a.json {"schemaName":"t"}`, `a.json {"tableName":"t"}`,
		`b.yaml {"clusterConfigs":{"alluvium.reassign.grace":"1m"}}`, `b.yaml {"quota":{"storage":"1G"},"tableName":"u"}`}
	if strings.Join(asked, "\n") != strings.Join(want, "\n") {
		t.Errorf("sent %q\nwant %q", asked, want)
	}
	answer = `{"changed":true,"objects":[{"kind":"table","name":"t","action":"delete"}]}`
	asked = nil
	if out, err := run("--prune"); err == nil || !strings.Contains(err.Error(), "--yes") || len(asked) != 5 || !strings.Contains(asked[0], "dryRun=true") {
		t.Errorf("prune without consent: %v, %s, %q", err, out, asked)
	}
	answer = `{"changed":false,"objects":[]}`
	if out, err := run("--prune", "--yes"); err != nil || out != "0 unchanged\n" {
		t.Errorf("nothing to do: %v, %q", err, out)
	}
}
