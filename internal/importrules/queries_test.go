package importrules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// parsePackage parses the files of a package, without its tests.
func parsePackage(t *testing.T, positions *token.FileSet, dir string) (files []*ast.File) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("../..", dir, "*.go"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no Go files in %s: %v", dir, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

// statementPackages are the directories, or patterns, of the packages that execute SQL statements.
var statementPackages = []string{
	"broker/authz", "broker/cursor", "broker/internal/syntax", "broker/leaf",
	"broker/session", "broker/settings", "broker/stmt", "broker/stmt/*", "broker/txn",
}

// TestOneWayToRunAQuery restricts which functions may parse, compile and run queries. This ensures
// that every query first flushes the transaction's write buffer, and that internal queries are not
// assembled as SQL text.
func TestOneWayToRunAQuery(t *testing.T) {
	want := map[string][]string{
		"compiler.Prepare": {"Compile"},
		"rel.Run":          {"RunPlan"},
		// These parse the text of a client's statement, view, function, index or mask.
		"sql.Parse":        {}, // charges no memory
		"plan.ParseStored": {"copyIndexes", "pinotViewSource"},
		"sql.ParseQuick":   {"parse"},
		"sql.ParseUntil":   {"parse"},
		"s.parse":          {"parseCached", "planParameterized", "reparse"},
		"readSelect":       {"createFunction", "defineView"},
	}
	got := map[string][]string{}
	var files []*ast.File
	for _, dir := range statementPackages {
		files = append(files, parsePackage(t, token.NewFileSet(), dir)...)
	}
	for _, file := range files {
		for _, decl := range file.Decls {
			user := "a package-level declaration"
			if f, ok := decl.(*ast.FuncDecl); ok {
				user = f.Name.Name
			}
			for node := range ast.Preorder(decl) {
				var name string
				switch n := node.(type) {
				case *ast.SelectorExpr:
					name = types.ExprString(n)
				case *ast.Ident:
					name = n.Name
				}
				if want[name] != nil && name != user {
					got[name] = append(got[name], user)
				}
			}
		}
	}
	for name, allowed := range want {
		slices.Sort(got[name])
		if users := slices.Compact(got[name]); !slices.Equal(users, allowed) {
			t.Errorf("%s is used by %v, want only %v: see broker/stmt/query.go", name, users, allowed)
		}
	}
}

// TestNoOptionalInterfaces rejects type assertions to the exported interfaces of the SQL layer. A
// wrapper that lacks an optional method changes behavior without a compile error, so the method
// belongs in the main interface.
func TestNoOptionalInterfaces(t *testing.T) {
	// An assertion to this interface is allowed, because it panics instead of silently falling back
	// if the method is missing.
	allowed := []string{"catalog.Viewer"}

	positions, interfaces := token.NewFileSet(), map[string]bool{}
	assertions := map[token.Pos]string{}
	for _, dir := range slices.Concat(statementPackages, []string{
		"query/compiler", "query/plan/costmodel", "query/plan/distribute", "query/plan/finalize",
		"query/plan/fragcodec", "query/plan/logical", "query/plan/norm", "query/plan/optrule", "query/plan/physical",
		"query/plan/planprint", "query/plan/pruning", "query/plan/rewrite", "query/plan/rls",
		"query/plan/sqlbind", "query/plan/sqltree", "query/plan/storedexpr", "query/plan/typecheck",

		"broker", "broker/catalog", "broker/scatter", "broker/write",
		"security/auth", "query/fn", "query/plan", "query/rel",
		"query/fn/arrayfn", "query/fn/builtins", "query/fn/castfn", "query/fn/sysfn", "query/fn/textio",
	}) {
		for _, file := range parsePackage(t, positions, dir) {
			for node := range ast.Preorder(file) {
				switch n := node.(type) {
				case *ast.TypeSpec:
					if _, ok := n.Type.(*ast.InterfaceType); ok && n.Name.IsExported() {
						interfaces[file.Name.Name+"."+n.Name.Name] = true
					}
				case *ast.TypeAssertExpr:
					switch to := n.Type.(type) {
					case *ast.Ident:
						assertions[n.Pos()] = file.Name.Name + "." + to.Name
					case *ast.SelectorExpr:
						assertions[n.Pos()] = types.ExprString(to)
					case *ast.InterfaceType:
						t.Errorf("%s asserts an unnamed interface", positions.Position(n.Pos()))
					}
				}
			}
		}
	}
	for at, name := range assertions {
		if interfaces[name] && !slices.Contains(allowed, name) {
			t.Errorf("%s asserts the interface %s", positions.Position(at), name)
		}
	}
}
