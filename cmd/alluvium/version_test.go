package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/simd"
)

// runMain runs a command line as main does, including SIMD kernel selection, and returns its
// output.
func runMain(args ...string) (string, error) {
	root := newRoot()
	chooseKernels(root)
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetArgs(args)
	err := root.Execute()
	return out.String(), err
}

func TestVersionNamesProcessorAndKernels(t *testing.T) {
	defer simd.Use(simd.Highest())
	out, err := runMain("version", "--verbose")
	if err != nil || !strings.Contains(out, simd.Processor()) || !strings.Contains(out, "\nkernels  "+simd.Summary()+"\n") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err = runMain("version", "-v", "--simd", "off"); err != nil || !strings.Contains(out, "\nkernels  plain\n") {
		t.Errorf("off: %v\n%s", err, out)
	}
	t.Setenv("ALLUVIUM_SIMD", "fast")
	if _, err = runMain("version"); err == nil || !strings.Contains(err.Error(), `"fast"`) {
		t.Errorf("a wrong value: %v", err)
	}
}
