//go:build integration

package clustertest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// clockDirEnv is the environment variable for the directory of clock offsets: one file per PID, in
// seconds.
const clockDirEnv = "ALLUVIUM_TEST_CLOCKS"

// steppable is source code that tracks the clock offset file of its process. It is compiled into
// the binary with a patched time package that adds time.WallShift seconds to the wall clock.
const steppable = `package main

import (
	"os"
	"strconv"
	"strings"
	"time"
)

func init() {
	name := os.Getenv("` + clockDirEnv + `") + "/" + strconv.Itoa(os.Getpid())
	go func() {
		for ; ; time.Sleep(50 * time.Millisecond) {
			raw, _ := os.ReadFile(name)
			time.WallShift, _ = strconv.ParseInt(strings.TrimSpace(string(raw)), 10, 64)
		}
	}()
}
`

// SteppableClocks builds a binary whose wall clock StepClock can offset per process, and returns
// the Up settings that use it. The machine's clock is unaffected. The first build takes minutes,
// because everything is recompiled against a patched time package.
func SteppableClocks(t *testing.T) []string {
	t.Helper()
	root := repositoryRoot(t)
	// Use fixed paths, so that the build cache applies.
	dir := filepath.Join(root, ".tools/clocks")
	must(t, os.MkdirAll(dir, 0o755))
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		must(t, os.WriteFile(path, []byte(text), 0o644))
		return path
	}
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	must(t, err)
	real := filepath.Join(strings.TrimSpace(string(goroot)), "src/time/time.go")
	source, err := os.ReadFile(real)
	must(t, err)
	const read = "sec, nsec, mono := runtimeNow()\n"
	if n := strings.Count(string(source), read); n == 0 {
		t.Fatalf("%s does not read the clock as this test expects", real)
	}
	shifted := strings.ReplaceAll(string(source), read, read+"\tsec += WallShift\n") +
		"\n// WallShift is by how many seconds the wall clock is wrong.\nvar WallShift int64\n"
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
		real: write("time.go", shifted),
		filepath.Join(root, "cmd/alluvium/steppable.go"): write("steppable.go", steppable),
	}})
	must(t, err)
	program := filepath.Join(dir, "alluvium")
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-overlay", write("overlay.json", string(overlay)), "-o", program, "./cmd/alluvium")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building with a clock that can be stepped: %v\n%s", err, out)
	}
	clocks := t.TempDir()
	// Cluster processes may run as other OS users and must be able to read the offset files.
	for d := clocks; d != os.TempDir() && d != "/"; d = filepath.Dir(d) {
		must(t, os.Chmod(d, 0o755))
	}
	return []string{"ALLUVIUM_BIN=" + program, clockDirEnv + "=" + clocks}
}

// StepClock sets the wall clock offset of a process; 0 resets it.
func (c *Cluster) StepClock(t *testing.T, name string, by time.Duration) {
	t.Helper()
	dir := ""
	for _, e := range c.env {
		if v, ok := strings.CutPrefix(e, clockDirEnv+"="); ok {
			dir = v
		}
	}
	if dir == "" {
		t.Fatal("the cluster was not started with SteppableClocks")
	}
	path := filepath.Join(dir, strconv.Itoa(c.process(t, name).PID))
	must(t, os.WriteFile(path+".new", fmt.Appendln(nil, int64(by/time.Second)), 0o644))
	must(t, os.Rename(path+".new", path))
}
