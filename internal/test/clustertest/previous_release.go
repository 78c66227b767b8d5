package clustertest

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// PreviousRelease returns the path of a binary built from the commit in the file previous_release,
// cached in .tools. In a shallow clone it fetches the commit, and skips the test if that fails.
func PreviousRelease(t *testing.T, root string) string {
	t.Helper()
	commit := previousCommit(t, filepath.Join(root, "internal/test/clustertest/previous_release"))
	program := filepath.Join(root, ".tools/releases", commit)
	if _, err := os.Stat(program); err == nil {
		return program
	}
	git := func(args ...string) ([]byte, error) {
		cmd := exec.Command("git", args...)
		cmd.Dir = root
		return cmd.CombinedOutput()
	}
	if _, err := git("cat-file", "-e", commit+"^{tree}"); err != nil {
		if out, err := git("fetch", "--depth=1", "origin", commit); err != nil {
			t.Skipf("this clone lacks commit %s, the release before, and cannot fetch it (git fetch --unshallow would help): %v\n%s", commit, err, out)
		}
	}
	tree := t.TempDir()
	if out, err := git("archive", "--output="+filepath.Join(tree, "tree.tar"), commit); err != nil {
		t.Fatalf("git archive: %v\n%s", err, out)
	}
	if out, err := exec.Command("tar", "-C", tree, "-xf", filepath.Join(tree, "tree.tar")).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	buildProgram(t, tree, program+".new", "previous", "")
	if err := os.Rename(program+".new", program); err != nil {
		t.Fatal(err)
	}
	return program
}

// buildProgram builds cmd/alluvium of a source tree. It passes linker flags only: the compiler
// flags must come from the environment, as in `make build`, or nothing would hit the build cache.
// Omitting the symbol table and DWARF makes linking faster.
func buildProgram(t *testing.T, tree, output, version, ldflags string) {
	t.Helper()
	ldflags += " -s -w -X github.com/alluviumdb/alluvium/internal/obs.Version=" + version
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags", strings.TrimSpace(ldflags), "-o", output, "./cmd/alluvium")
	build.Dir = tree
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building release %s: %v\n%s", version, err, out)
	}
}

// previousCommit returns the commit of the previous release, which is the only non-comment line of
// the file.
func previousCommit(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if line := strings.TrimSpace(lines.Text()); line != "" && !strings.HasPrefix(line, "#") {
			return line
		}
	}
	t.Fatalf("%s names no commit", path)
	return ""
}
