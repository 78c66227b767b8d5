package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
)

// runCLI runs a command line in this process, without a terminal, and returns its standard output.
func runCLI(t *testing.T, line string) (string, error) {
	t.Helper()
	var out strings.Builder
	root := newRoot()
	root.SetIn(strings.NewReader("y\n"))
	root.SetOut(&out)
	root.SetErr(io.Discard)
	root.SetArgs(strings.Fields(line))
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

// stubController starts a server that responds to every request with body. It returns its host:port
// and a request counter.
func stubController(t *testing.T, body string) (string, *atomic.Int32) {
	var requests atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		io.WriteString(w, body)
	}))
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String(), &requests
}

var shellWord = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)

// invocations returns the arguments of each alluvium command in a shell script.
func invocations(script string) (out [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		inCommand := false
		for _, word := range shellWord.FindAllString(line, -1) {
			switch {
			case word == "|" || word == "&&" || word == ">" || word == "<":
				inCommand = false
			case inCommand:
				out[len(out)-1] = append(out[len(out)-1], strings.Trim(word, `'"`))
			case word == "alluvium":
				out, inCommand = append(out, nil), true
			}
		}
	}
	return out
}

func TestExamples(t *testing.T) {
	paths := map[string]bool{}
	walkCommands(newRoot(), func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		paths[path] = true
		if cmd.Parent() == cmd.Root() && cmd.GroupID == "" {
			t.Errorf("%s is not in commandGroups", path)
		}
		shown := false
		for _, args := range invocations(cmd.Example) {
			target, rest, err := newRoot().Find(args)
			if err == nil {
				err = errors.Join(target.ParseFlags(rest), target.ValidateArgs(target.Flags().Args()),
					target.ValidateRequiredFlags(), target.ValidateFlagGroups())
			}
			if err != nil {
				t.Errorf("%s: example %q: %v", path, args, err)
			}
			shown = shown || strings.HasPrefix(target.CommandPath()+" ", path+" ")
		}
		if !shown {
			t.Errorf("%s has no example", path)
		}
	})
	for path := range commandExamples {
		if !paths[path] {
			t.Errorf("commandExamples names the unknown command %q", path)
		}
	}
}

func TestUnknownSubcommandFails(t *testing.T) {
	walkCommands(newRoot(), func(cmd *cobra.Command) {
		if !cmd.HasSubCommands() {
			return
		}
		line := strings.TrimPrefix(cmd.CommandPath(), "alluvium") + " lst"
		if _, err := runCLI(t, line); err == nil || !strings.Contains(err.Error(), `unknown command "lst"`) {
			t.Errorf("%s: error %v", line, err)
		}
	})
	if out, err := runCLI(t, "table"); err != nil || !strings.Contains(out, "verify") {
		t.Errorf("table: error %v, output\n%s", err, out)
	}
}

func TestVersionFlag(t *testing.T) {
	want, _ := runCLI(t, "version")
	if got, err := runCLI(t, "--version"); err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestListings(t *testing.T) {
	addr, _ := stubController(t, `{"tables":[{"name":"orders","type":"OFFLINE","segments":2,"rows":1500,"bytes":2000}]}`)
	for line, want := range map[string]string{
		"table list":         "NAME TYPE SEGMENTS ROWS SIZE orders TABLE 2 1,500 2.0 kB",
		"table list -o json": `[ { "name": "orders", "rows": 1500, "segments": 2, "size": 2000, "type": "TABLE" } ]`,
	} {
		if out, err := runCLI(t, line+" --controller "+addr); err != nil || strings.Join(strings.Fields(out), " ") != want {
			t.Errorf("%s: error %v, output\n%s", line, err, out)
		}
	}
	addr, _ = stubController(t, `{}`)
	for _, line := range []string{
		"table list", "user list", "job list", "job show j", "task show j", "instance list", "tenant list", "backup list", "controller list",
		"table verify t", "table seek t largest --dry-run", "table purge t --where true --dry-run", "rebalance t --dry-run",
	} {
		var rows []map[string]any
		out, err := runCLI(t, line+" --output json --controller "+addr)
		if err != nil || json.Unmarshal([]byte(out), &rows) != nil || rows == nil {
			t.Errorf("%s: error %v, output\n%s", line, err, out)
		}
	}
	if _, err := runCLI(t, "table list -o yaml --controller "+addr); err == nil {
		t.Error("an unknown output format was accepted")
	}
}

func TestDestructiveCommandsNeedConfirmation(t *testing.T) {
	addr, requests := stubController(t, `{}`)
	for _, line := range []string{
		"table delete t", "table purge t --where true", "table give-up t s", "table seek t largest", "table resume t --from largest",
		"schema delete s", "user delete u", "backup delete b", "instance remove i", "controller remove c", "controller replace c d",
		"privacy erase id=1", "ingest --table t --replace missing.csv",
	} {
		line += " --controller " + addr
		requests.Store(0)
		if _, err := runCLI(t, line); !errors.Is(err, cli.ErrConfirmationRequired) || requests.Load() > 0 {
			t.Errorf("%s: error %v after %d requests", line, err, requests.Load())
		}
		if _, err := runCLI(t, line+" --yes"); errors.Is(err, cli.ErrConfirmationRequired) {
			t.Errorf("%s --yes: %v", line, err)
		}
	}
	dataDir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dataDir, "controller/raft/log/1"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := runCLI(t, "restore --data-dir "+dataDir); !errors.Is(err, cli.ErrConfirmationRequired) {
		t.Errorf("restore over a Raft log: error %v", err)
	}
}

func TestHostPortAddresses(t *testing.T) {
	restore, _, _ := newRoot().Find([]string{"restore"})
	if err := restore.ParseFlags([]string{"--s3-endpoint", "minio:9000"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{
		{endpointURL("localhost:4566"), "http://localhost:4566"},
		{restore.Flag("s3-endpoint").Value.String(), "https://minio:9000"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestUnknownHelpTopicFails(t *testing.T) {
	for line, known := range map[string]bool{"help": true, "help table": true, "help table list": true, "help lst": false, "help table lst": false} {
		root := newRoot()
		rejectUnknownHelpTopics(root)
		root.SetOut(io.Discard)
		root.SetArgs(strings.Fields(line))
		if err := root.ExecuteContext(t.Context()); (err == nil) != known {
			t.Errorf("%s: error %v", line, err)
		}
	}
}

func TestSQLOutputFlag(t *testing.T) {
	for _, flag := range []string{"-o", "--format"} {
		sql, _, _ := newRoot().Find([]string{"sql"})
		if err := sql.ParseFlags([]string{flag, "json"}); err != nil || sql.Flag("format").Value.String() != "json" {
			t.Errorf("%s: format %s, error %v", flag, sql.Flag("format").Value, err)
		}
	}
}
