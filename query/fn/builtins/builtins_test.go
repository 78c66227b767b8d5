package builtins

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"testing"
)

// TestAllFamiliesAreRegistered fails if an exported Register function is missing from families.
func TestAllFamiliesAreRegistered(t *testing.T) {
	var listed, declared []string
	for _, family := range families {
		listed = append(listed, filepath.Base(runtime.FuncForPC(reflect.ValueOf(family).Pointer()).Name()))
	}
	files, err := filepath.Glob("../*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	register := regexp.MustCompile(`\nfunc (Register\w*)\(`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range register.FindAllSubmatch(source, -1) {
			declared = append(declared, filepath.Base(filepath.Dir(file))+"."+string(m[1]))
		}
	}
	slices.Sort(listed)
	slices.Sort(declared)
	if !slices.Equal(listed, declared) {
		t.Errorf("families lists %v, but the packages declare %v", listed, declared)
	}
}

func TestOverloadsAreRegisteredOnce(t *testing.T) {
	for name, overloads := range builtinRegistry().Base {
		for i, o := range overloads {
			for _, earlier := range overloads[:i] {
				if slices.Equal(o.Args, earlier.Args) && o.Func.Variadic == earlier.Func.Variadic {
					t.Errorf("%s%v is registered twice", name, o.Args)
				}
			}
		}
	}
}
