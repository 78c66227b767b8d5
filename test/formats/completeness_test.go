package formats

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/indextype"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

// testFiles checks that the script has produced every kind of file.
func testFiles(t *testing.T, f frozen.Fixture) {
	for _, pattern := range []string{
		"data/controller/raft/log/*.wal", "data/controller/raft/snapshots/*/state.bin",
		"data/server/consuming/*/*/*.block", "data/server/consuming/*/*/*.rows", "data/server/keys/*.keys",
		"deep-store/state/*/*.snapshot", "deep-store/state/*/*.journal", "deep-store/writes/*/*",
		"deep-store/heads/*/*", "deep-store/audit/*/*", "deep-store/backups/*",
	} {
		glob(t, f, pattern)
	}
}

func glob(t *testing.T, f frozen.Fixture, pattern string) []string {
	names, err := fs.Glob(os.DirFS(f.Dir), pattern)
	if len(names) == 0 {
		t.Errorf("no file matches %s (%v)", pattern, err)
	}
	return names
}

// unstoredTypes are the types that CREATE TABLE rejects or replaces with another type.
var unstoredTypes = []schema.TypeID{
	schema.TypeInvalid, schema.TypeUnknown, schema.TypeName, schema.TypeOID, schema.TypeInternalChar, schema.TypeRegclass,
	schema.TypeRegtype, schema.TypeRegproc, schema.TypeRegnamespace, schema.TypeInt2Vector, schema.TypeOIDVector, schema.TypeVoid,
	schema.TypeRecord, schema.TypeRegrole, schema.TypeRegprocedure, schema.TypeRegoper, schema.TypeRegoperator, schema.TypeRegcollation,
	schema.TypeRegconfig, schema.TypeRegdictionary, schema.TypeXID, schema.TypeCID, schema.TypeXID8, schema.TypePGLSN, schema.TypeTID,
	schema.TypeACLItem, schema.TypePGNodeTree, schema.TypeCString, schema.TypeRefcursor, schema.TypeJSONPath,
}

// testSegments verifies each segment file, and checks that together they use every part of the format.
func testSegments(t *testing.T) {
	found := map[string]bool{}
	frozen.Read(t, "plain", func(t *testing.T, f frozen.Fixture) {
		for _, name := range glob(t, f, "deep-store/segments/*/*.seg") {
			if _, err := inspect.Verify(t.Context(), vfs.OS, f.Path(name)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			seg, err := immutable.Open(vfs.OS, f.Path(name), immutable.Options{})
			frozen.Must(t, err)
			for _, col := range seg.Directory().Columns {
				addFeatures(found, &col, seg.NumDocs())
			}
			if len(seg.Directory().StarTrees) > 0 {
				found[fmt.Sprintf("Role %d", format.RoleNodes)] = true
			}
			seg.Release()
		}
	})
	want := slices.Concat([]string{"stripes", "dictionary blocks"},
		constants(t, "../../segment", "Encoding"), constants(t, "../../segment/format", "Role"))
	for _, index := range indextype.Pruning {
		want = append(want, fmt.Sprintf("Role %d", index.Pruning.Role))
	}
	for id := range schema.TypeID(schema.TypeCount) {
		if !slices.Contains(unstoredTypes, id) {
			want = append(want, fmt.Sprintf("TypeID %d", id))
		}
	}
	reserved := fmt.Sprintf("Role %d", format.RoleTimestamp)
	for _, feature := range want {
		if !found[feature] && feature != reserved {
			t.Errorf("no frozen segment has %s: see README.md", feature)
		}
	}
}

func addFeatures(found map[string]bool, col *format.Column, rows uint32) {
	found[fmt.Sprintf("TypeID %d", col.Meta.Type.ID)] = true
	found[fmt.Sprintf("Encoding %d", col.Meta.Encoding)] = true
	for _, b := range col.Buffers {
		found[fmt.Sprintf("Role %d", b.Role)] = true
		if _, stripes, _ := b.Stripes(rows); b.Role == format.RoleForward && len(stripes) > 1 {
			found["stripes"] = true
		}
	}
	if d := col.Dictionary(); d != nil && len(d.Params) > 0 {
		found["dictionary blocks"] = true
	}
}

// constants returns the constants of a type that the package in dir declares, each as the type and the value.
func constants(t *testing.T, dir, typeName string) (list []string) {
	entries, err := os.ReadDir(dir)
	frozen.Must(t, err)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".go") || strings.HasSuffix(e.Name(), "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), dir+"/"+e.Name(), nil, 0)
		frozen.Must(t, err)
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == typeName && len(spec.Values) > 0 {
				number, ok := spec.Values[0].(*ast.BasicLit)
				if !ok {
					t.Fatalf("%s is part of a format, so it needs an explicit number", spec.Names[0])
				}
				list = append(list, typeName+" "+number.Value)
			}
		}
	}
	if len(list) == 0 {
		t.Fatalf("%s declares no constant of type %s", dir, typeName)
	}
	return list
}
