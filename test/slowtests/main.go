// Command slowtests prints the arguments of go test that select the tests which do more without -short.
// `make test-slow` runs it in the module's root, so that it need not repeat what `make test` has run.
//
// A test is selected if it can reach testing.Short through the declarations of the module. The analysis
// compares names only, and treats a method as part of its receiver type. It can therefore select too many tests.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/alluviumdb/alluvium"

func main() {
	args, err := slowTestArgs(".")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(strings.Join(args, " "))
}

// symbol is a package-level name. A package shares its import path with its external tests.
type symbol struct{ importPath, name string }

// graph records which declarations refer to which.
type graph struct {
	users map[symbol][]symbol
	tests []symbol
}

// slowTestArgs returns a -run flag and the packages for the module in the directory root.
func slowTestArgs(root string) ([]string, error) {
	g := graph{users: map[symbol][]symbol{}}
	err := fs.WalkDir(os.DirFS(root), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if name := entry.Name(); dir != "." && (name[0] == '.' || name == "testdata" || name == "node_modules") {
			return fs.SkipDir
		}
		return g.addPackage(filepath.Join(root, dir), path.Join(module, dir))
	})
	if err != nil {
		return nil, err
	}
	slow := g.reaching(symbol{"testing", "Short"})
	names, packages := map[string]bool{}, map[string]bool{}
	for _, test := range g.tests {
		if slow[test] || slow[symbol{test.importPath, "TestMain"}] || slow[symbol{test.importPath, "init"}] {
			names[test.name], packages[test.importPath] = true, true
		}
	}
	if len(names) == 0 {
		return nil, errors.New("found no slow tests")
	}
	run := "-run=^(" + strings.Join(slices.Sorted(maps.Keys(names)), "|") + ")$"
	// The whole-system tests mostly wait. If they started last, they would leave the cores idle.
	var first, rest []string
	for _, pkg := range slices.Sorted(maps.Keys(packages)) {
		if strings.HasPrefix(pkg, module+"/test/") {
			first = append(first, pkg)
		} else {
			rest = append(rest, pkg)
		}
	}
	return slices.Concat([]string{run}, first, rest), nil
}

func (g *graph) addPackage(dir, importPath string) error {
	pkg, err := build.ImportDir(dir, 0)
	if _, empty := errors.AsType[*build.NoGoError](err); empty {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range slices.Concat(pkg.GoFiles, pkg.TestGoFiles, pkg.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		g.addFile(file, importPath, strings.HasSuffix(name, "_test.go"))
	}
	return nil
}

func (g *graph) addFile(file *ast.File, importPath string, hasTests bool) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		if spec.Name != nil {
			imports[spec.Name.Name] = imported
		} else {
			imports[path.Base(imported)] = imported
		}
	}
	add := func(name string, decl ast.Node) {
		user := symbol{importPath, name}
		for node := range ast.Preorder(decl) {
			switch n := node.(type) {
			case *ast.Ident:
				g.addUse(user, symbol{importPath, n.Name})
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
					g.addUse(user, symbol{imports[x.Name], n.Sel.Name})
				}
			}
		}
	}
	for _, decl := range file.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			name := ownerOf(d)
			add(name, d)
			if hasTests && name != "TestMain" && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz")) {
				g.tests = append(g.tests, symbol{importPath, name})
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch s := spec.(type) {
				case *ast.TypeSpec:
					add(s.Name.Name, s)
				case *ast.ValueSpec:
					for _, name := range s.Names {
						add(name.Name, s)
					}
				}
			}
		}
	}
}

func (g *graph) addUse(user, used symbol) {
	if used.name != "_" {
		g.users[used] = append(g.users[used], user)
	}
}

// ownerOf returns the name of a function, or of the receiver type of a method.
func ownerOf(f *ast.FuncDecl) string {
	if f.Recv != nil {
		for node := range ast.Preorder(f.Recv.List[0].Type) {
			if id, ok := node.(*ast.Ident); ok {
				return id.Name
			}
		}
	}
	return f.Name.Name
}

// reaching returns the symbols that refer to target, directly or not.
func (g *graph) reaching(target symbol) map[symbol]bool {
	found := map[symbol]bool{}
	for queue := []symbol{target}; len(queue) > 0; queue = queue[1:] {
		for _, user := range g.users[queue[0]] {
			if !found[user] {
				found[user], queue = true, append(queue, user)
			}
		}
	}
	return found
}
