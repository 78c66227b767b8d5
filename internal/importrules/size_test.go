package importrules

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

const (
	maxPackageLines = 6000 // including comments, excluding tests
	maxMethods      = 120
)

// oversizedTypes holds the limits of the types that exceed maxMethods.
var oversizedTypes = map[string]int{
	"controller/state.tx": 164, // controller/state/DESIGN.md explains why tx needs so many methods
}

func TestPackageAndTypeSizes(t *testing.T) {
	for _, p := range packages(t) {
		dir := strings.TrimPrefix(p.ImportPath, module)
		if dir == "api/pb" { // generated
			continue
		}
		positions, lines, methods := token.NewFileSet(), 0, map[string]int{}
		for _, file := range parsePackage(t, positions, dir) {
			lines += positions.File(file.Pos()).LineCount()
			for _, decl := range file.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
					methods[dir+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
				}
			}
		}
		if lines > maxPackageLines {
			t.Errorf("package %s has %d lines; the limit is %d", dir, lines, maxPackageLines)
		}
		for name, n := range methods {
			if limit := max(maxMethods, oversizedTypes[name]); n > limit {
				t.Errorf("type %s has %d methods; the limit is %d", name, n, limit)
			}
		}
	}
}
