package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTableSuggest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "orders.json")
	if err := os.WriteFile(path, []byte(`{"id": 1, "at": "2026-01-02T03:04:05"}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(want string, args ...string) {
		t.Helper()
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append([]string{"table", "suggest", path}, args...))
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%v: %v, without %q:\n%s", args, err, want, out.String())
		}
	}
	f(`"schemaName": "orders"`)
	f("CREATE TABLE o (\n  id bigint,\n  at timestamp without time zone\n) WITH (\n  sorted_by = 'at',\n  time_column = 'at'\n);\n", "--table", "o", "--sql")
}
