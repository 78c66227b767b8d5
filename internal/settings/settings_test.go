package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func newFlags() *pflag.FlagSet {
	f := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.String("pg-addr", "default:5433", "")
	f.String("data-dir", "", "")
	f.Int("workers", 1, "")
	f.StringSlice("peers", nil, "")
	SecretVar(f, new(string), "secret", "")
	return f
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "alluvium.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPrecedence(t *testing.T) {
	path := writeFile(t, "pg-addr: file:1\ndata-dir: /file\nworkers: 3\npeers: [a=1, b=2]\n")
	t.Setenv("ALLUVIUM_DATA_DIR", "/env")
	t.Setenv("ALLUVIUM_PG_ADDR", "env:1")
	f := newFlags()
	if err := f.Parse([]string{"--pg-addr=flag:1"}); err != nil {
		t.Fatal(err)
	}
	if err := Apply(f, path); err != nil {
		t.Fatal(err)
	}
	got := Dump(f)
	for name, want := range map[string]string{"pg-addr": "flag:1", "data-dir": "/env", "workers": "3", "peers": "[a=1,b=2]"} {
		if got[name] != want {
			t.Errorf("%s = %q, want %q", name, got[name], want)
		}
	}
}

func TestErrorsAreReported(t *testing.T) {
	f := func(text string, want ...string) {
		t.Helper()
		err := Apply(newFlags(), writeFile(t, text))
		for _, w := range want {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%q: error %v does not name %q", text, err, w)
			}
		}
	}
	f("pgaddr: x\nworkers: many\n", `unknown setting "pgaddr"`, "workers")
	f("data-dir:\n  nested: 1\n", "data-dir")
	f("a: [b", "config file")
	if err := Apply(newFlags(), "/does/not/exist.yaml"); err == nil {
		t.Error("a missing config file was accepted")
	}
}

func TestDumpHidesSecrets(t *testing.T) {
	f := newFlags()
	f.Set("secret", "hunter2")
	if got := Dump(f)["secret"]; got != "(set)" {
		t.Errorf("secret shown as %q", got)
	}
}

func TestSecretsFromFiles(t *testing.T) {
	file := writeFile(t, "from file\n")
	f := func(name, want string, env map[string]string, args ...string) {
		t.Helper()
		for k, v := range env {
			t.Setenv(k, v)
		}
		flags := newFlags()
		if err := flags.Parse(args); err != nil {
			t.Fatal(err)
		}
		if err := Apply(flags, ""); err != nil {
			t.Fatal(err)
		}
		if got := flags.Lookup("secret").Value.String(); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
		for k := range env {
			os.Unsetenv(k)
		}
	}
	f("flag", "plain", nil, "--secret=plain")
	f("file", "from file", nil, "--secret-file", file)
	f("environment", "env", map[string]string{"ALLUVIUM_SECRET": "env"})
	f("file in the environment", "from file", map[string]string{"ALLUVIUM_SECRET_FILE": file})
	f("file before environment", "from file", map[string]string{"ALLUVIUM_SECRET": "env"}, "--secret-file", file)
	f("flag before file in the environment", "plain", map[string]string{"ALLUVIUM_SECRET_FILE": file}, "--secret", "plain")
	for name, path := range map[string]string{"missing": file + ".not", "empty": writeFile(t, "\n")} {
		flags := newFlags()
		flags.Set("secret-file", path)
		if err := Apply(flags, ""); err == nil || !strings.Contains(err.Error(), "--secret-file") {
			t.Errorf("%s file: %v", name, err)
		}
	}
}

func TestCommandLineHidesSecrets(t *testing.T) {
	f := newFlags()
	f.Parse([]string{"--secret", "hunter2"})
	if got := OnCommandLine(f); len(got) != 1 || got[0] != "secret" {
		t.Errorf("secrets on the command line: %v", got)
	}
	got := strings.Join(RedactArgs([]string{"alluvium", "--secret", "hunter2", "--pg-addr", "x", "--secret=hunter2", "--secret"}, f), " ")
	if want := "alluvium --secret (set) --pg-addr x --secret=(set) --secret"; got != want {
		t.Errorf("shown as %q, want %q", got, want)
	}
}
