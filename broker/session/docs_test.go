package session_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// TestSQLPage compares the lists of docs/reference/sql.md with the registries they are made of.
func TestSQLPage(t *testing.T) {
	const path = "../../docs/reference/sql.md"
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := string(data)
	aggregates := append(agg.Names(), plan.ComposedAggregates()...)
	slices.Sort(aggregates)
	for mark, list := range map[string]string{
		"types": typeList(), "operators": functionList(false), "functions": functionList(true),
		"aggregates": wordList(slices.Compact(aggregates)), "windows": wordList(window.Names()),
	} {
		begin := "<!-- " + mark + " -->\n"
		before, rest, ok := strings.Cut(page, begin)
		_, after, ok2 := strings.Cut(rest, "<!-- end -->")
		if !ok || !ok2 {
			t.Fatalf("docs/reference/sql.md has no marks for %s", mark)
		}
		page = before + begin + list + "<!-- end -->" + after
	}
	if *rewriteGoldens {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if page != string(data) {
		t.Error("docs/reference/sql.md is not what the registries say: go test ./broker/session -run TestSQLPage -rewrite")
	}
}

func wordList(names []string) string {
	return "`" + strings.Join(names, "`, `") + "`\n"
}

func typeList() string {
	var names []string
	for _, typ := range fn.AllTypes() {
		if typ.ID != schema.TypeUnknown && typ.ID != schema.TypeVoid {
			names = append(names, typ.String())
		}
	}
	return wordList(names)
}

// functionList has a line per name with the arguments that it takes, of functions or of
// operators.
func functionList(words bool) string {
	var b strings.Builder
	for _, name := range fn.Names() {
		if isWord := name[0] == '_' || name[0] >= 'a' && name[0] <= 'z'; isWord != words {
			continue
		}
		var forms []string
		for _, f := range fn.Overloads(name) {
			if form := signature(f); !slices.Contains(forms, form) {
				forms = append(forms, form)
			}
		}
		if len(forms) > 0 {
			fmt.Fprintf(&b, "- `%s` %s\n", name, strings.Join(forms, "; "))
		}
	}
	return b.String()
}

func signature(f *fn.Func) string {
	args := make([]string, len(f.Args))
	for i, a := range f.Args {
		args[i] = argument(a)
	}
	if f.Variadic {
		args[len(args)-1] = "[" + args[len(args)-1] + "…]"
	}
	s := "(" + strings.Join(args, ", ") + ")"
	switch {
	case f.Set && len(f.SetCols) > 1:
		return s + " → rows"
	case f.Set:
		return s + " → rows of " + argument(f.Ret)
	case f.RetType != nil:
		return s
	}
	return s + " → " + argument(f.Ret)
}

// argument is the name of a type, also of those that stand for any.
func argument(t schema.Type) string {
	if t.ID != schema.TypeInvalid {
		return t.String()
	}
	if t.List {
		return "any[]"
	}
	return "any"
}
