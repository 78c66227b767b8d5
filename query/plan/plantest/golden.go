package plantest

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var rewriteGoldens = flag.Bool("rewrite", false, "rewrite the expected results in testdata")

// RunGolden runs a data-driven test. Each case in the file has an input, a line "----" and the expected
// result of run. Blank lines separate the cases. With -rewrite, RunGolden updates the file instead.
func RunGolden(t *testing.T, path string, run func(input string) string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var cases []string
	for block := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n\n") {
		input, want, _ := strings.Cut(block, "\n----")
		got := run(input)
		if want = strings.Trim(want, "\n"); got != want && !*rewriteGoldens {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", input, got, want)
		}
		cases = append(cases, input+"\n----\n"+got+"\n")
	}
	if *rewriteGoldens {
		if err := os.WriteFile(path, []byte(strings.Join(cases, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
