package builtins

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
)

var rewritePage = flag.Bool("rewrite-page", false, "write the lists of docs/migration/pinot-compatibility.md")

// TestPinotPage checks the generated lists in docs/migration/pinot-compatibility.md.
func TestPinotPage(t *testing.T) {
	const path = "../../../docs/migration/pinot-compatibility.md"
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(builtinRegistry().Pinot)), func(name string) bool {
		// Exclude operators and internal helper functions from the page.
		part := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		return isOperator(name) || part("jsonextractas") || part("funnel") || part("datetimeconvert") && strings.HasSuffix(name, "long") ||
			slices.Contains([]string{"extractfield", "toprecision", "fasthllbytes"}, name)
	})
	refused := "| Functions | Why, and what to do |\n|---|---|\n"
	for _, r := range pinotfn.Unsupported {
		refused += fmt.Sprintf("| `%s` | %s |\n", strings.Join(strings.Fields(r.Names), "`, `"), r.Why)
	}
	page := string(data)
	for mark, list := range map[string]string{"functions": "`" + strings.Join(names, "`, `") + "`\n", "refused": refused} {
		before, rest, _ := strings.Cut(page, "<!-- "+mark+" -->\n")
		_, after, _ := strings.Cut(rest, "<!-- end -->")
		page = before + "<!-- " + mark + " -->\n" + list + "<!-- end -->" + after
	}
	if *rewritePage {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page != string(data) {
		t.Error("docs/migration/pinot-compatibility.md is not what the registry says: go test ./query/fn/builtins -run TestPinotPage -rewrite-page")
	}
}
