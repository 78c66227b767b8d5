package sqlerr_test

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/error-codes.md")

const errorsHead = `# Error codes

Every error has a SQLSTATE code, both over the PostgreSQL protocol and in responses from ` + "`/query/sql`" + `. Messages can change, but codes are stable.
This page is generated from ` + "`internal/sqlerr/states.go`" + `.

| SQLSTATE | Name | Meaning | What to do |
|---|---|---|---|
`

// TestErrorsPage checks that docs/reference/error-codes.md matches States.
func TestErrorsPage(t *testing.T) {
	const page = "../../docs/reference/error-codes.md"
	var b strings.Builder
	b.WriteString(errorsHead)
	for _, s := range sqlerr.States {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", s.Code, s.Name, s.Meaning, s.Advice)
	}
	if *rewrite {
		if err := os.WriteFile(page, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(page); err != nil || string(have) != b.String() {
		t.Errorf("docs/reference/error-codes.md is not what states.go says (%v): go test ./internal/sqlerr -rewrite", err)
	}
	if !slices.IsSortedFunc(sqlerr.States, func(a, b sqlerr.State) int { return strings.Compare(a.Code, b.Code) }) {
		t.Error("the list is not sorted by code")
	}
}

// raised matches SQLSTATE literals in calls to New and in constant declarations.
var raised = regexp.MustCompile(`(?:sqlerr\.New\(|^\s*\w+\s*(?::?=)\s*)"([0-9A-Z]{5})"`)

// TestStatesAreListed checks that every SQLSTATE in the source code is listed in States.
func TestStatesAreListed(t *testing.T) {
	known := map[string]bool{}
	for _, s := range sqlerr.States {
		known[s.Code] = true
	}
	isCode := regexp.MustCompile(`^[0-9][0-9A-Z]{4}$|^(XX|HV|P0)[0-9]{3}$`)
	for _, dir := range []string{"api", "broker", "cmd", "internal", "node", "query", "security", "server"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			for n, line := range strings.Split(string(text), "\n") {
				for _, m := range raised.FindAllStringSubmatch(line, -1) {
					if isCode.MatchString(m[1]) && !known[m[1]] {
						t.Errorf("%s:%d: SQLSTATE %s is not in states.go", path, n+1, m[1])
					}
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
