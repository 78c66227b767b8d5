package importrules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"strings"
	"testing"
)

// TestGoroutinesStartInSafego requires query, ingestion, storage and controller code to start goroutines
// through package safego. It rejects go statements, WaitGroup.Go and errgroup, because an
// unrecovered panic in such a goroutine terminates the process.
func TestGoroutinesStartInSafego(t *testing.T) {
	root := os.DirFS("../..")
	for _, tree := range []string{"broker", "controller", "ingest", "query", "segment", "server"} {
		err := fs.WalkDir(root, tree, func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "testdata" || name == "broker/internal" || name == "controller/raft" || name == "controller/ui" || name == "ingest/kinesis/kinesisfake":
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
				return nil
			}
			text, err := fs.ReadFile(root, name)
			if err != nil {
				return err
			}
			positions, err := unprotectedGoroutines(name, text)
			for _, at := range positions {
				t.Errorf("%s starts a goroutine: use internal/safego", at)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnprotectedGoroutines(t *testing.T) {
	const source = `package p
func f() {
	go f()
	s.wg.Go(f)
	safego.Go(nil, f, done)
	re.Go()
}`
	got, err := unprotectedGoroutines("p.go", []byte(source))
	if err != nil || len(got) != 2 || got[0].Line != 3 || got[1].Line != 4 {
		t.Errorf("got %v, %v; want lines 3 and 4", got, err)
	}
}

// unprotectedGoroutines finds the go statements of a file and its calls of a method Go with one
// argument, which is the signature in both sync and errgroup.
func unprotectedGoroutines(name string, text []byte) ([]token.Position, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var found []token.Position
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.GoStmt:
			found = append(found, files.Position(n.Pos()))
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Go" && len(n.Args) == 1 {
				found = append(found, files.Position(n.Pos()))
			}
		}
	}
	return found, nil
}
