// Command run runs the simulation on a Go runtime that makes a seed replay. It passes its arguments
// to go test. `make simulation` calls it like this:
//
//	go run ./test/simulation/run ./test/simulation -v -sim-seeds=1
//
// It patches copies of a few files of the installed standard library, and builds the test with them
// as an overlay. ../DESIGN.md explains the patches.
package main

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

//go:embed testdata
var sources embed.FS

// additions maps packages of the standard library to the file that the overlay adds to them.
var additions = map[string]string{"runtime": "runtime.go", "internal/runtime/maps": "maps.go", "syscall": "syscall.go"}

// patch replaces every occurrence of old in a file of the standard library. A leading "&" in new
// stands for old.
//
// No patch adds a line or changes an inlinable function that other packages can call. The export data
// thus stays the same, and the build cache supplies all packages except the direct importers.
type patch struct{ file, old, new string }

var patches = []patch{
	// Randomness.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"},
	{"runtime/rand.go", "mp.cheaprand = uint32(rand())", "mp.cheaprand = uint32(bootstrapRand())"},
	{"runtime/rand.go", "mp.cheaprand64 = rand()", "mp.cheaprand64 = bootstrapRand()"},
	{"runtime/rand.go", "func rand() uint64 {", "& if getg() == getg().m.curg { return simRand(getg().bubble != nil) }"},
	{"runtime/select.go", "cheaprandn(", "randn("},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(simRand(true))"},
	// A select starts its timers in the order of their channels' addresses. Use the seeded order of its cases.
	{"runtime/select.go", "\tblockTimerChan(c)", ""},
	{"runtime/select.go", "gp.parkingOnChan.Store(true)", "& ; for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }"},

	// Package initializers read the clock too. They run while the main goroutine is locked to its thread.
	{"runtime/time.go", "func time_runtimeNow() (sec int64, nsec int32, mono int64) {",
		"& if gp := getg(); gp.goid == 1 && gp.lockedm != 0 { return 1e9, 0, 0 }"},

	// The soak test skips time.
	{"runtime/synctest.go", "bubble.now = next", "bubble.now, simSuspension = next+simSuspension, 0"},

	// Scheduling.
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "& if simEnqueue(gp) { return }"},
	{"runtime/proc.go", "func globrunqput(gp *g) {", "& if simEnqueue(gp) { return }"},
	{"runtime/proc.go", "\t// Poll network.\n", "if gp := simDequeue(); gp != nil { return gp, false, false }\n"},
	{"runtime/proc.go", "pd.schedwhen+forcePreemptNS <= now", "pd.schedwhen+simTimeSlice() <= now"},
	{"runtime/proc.go", "if runqempty(pp) && sched.nmspinning.Load()+", "if simActive && !sysretake || runqempty(pp) && sched.nmspinning.Load()+"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "& if b := getg().bubble; b != nil { return b.now }"},

	// Garbage collection.
	{"runtime/mgc.go", "if !memstats.enablegc || panicking", "if simActive && t.kind != gcTriggerCycle || !memstats.enablegc || panicking"},
	{"runtime/mgc.go", "func GC() {", "& simPause(); defer simResume()"},

	// Maps whose keys contain pointers.
	{"internal/runtime/maps/map.go", "typ.Hasher(", "simHash(typ, "},
	{"internal/runtime/maps/table.go", "typ.Hasher(", "simHash(typ, "},
	{"internal/runtime/maps/runtime.go", "typ.Hasher(", "simHash(typ, "},
	{"internal/runtime/maps/runtime_fast64.go", "if memHashAESImplemented && UseAeshash {",
		"if typ.Key.Pointers() { hash = simHash(typ, abi.NoEscape(unsafe.Pointer(&key)), m.seed) } else if memHashAESImplemented && UseAeshash {"},
	{"internal/runtime/maps/table.go", "const maxTableCapacity = 1024", "const maxTableCapacity = 8192"},

	// System calls.
	{"syscall/syscall_linux.go", "func Syscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {",
		"& if simHides(trap) { return 0, 0, ENOSYS }; if simSyncs(trap, a1) { return }"},
	{"syscall/syscall_linux.go", "func RawSyscall(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, err Errno) {",
		"& if simHides(trap) { return 0, 0, ENOSYS }"},
	{"syscall/zsyscall_linux_" + runtime.GOARCH + ".go", "func openat(dirfd int, path string, flags int, mode uint32) (fd int, err error) {",
		"& if simHidesFile(path) { return -1, ENOENT }"},
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if runtime.GOOS != "linux" {
		return errors.New("the simulation needs Linux")
	}
	installed, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env GOROOT: %w", err)
	}
	dir, err := os.MkdirTemp("", "alluvium-overlay-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// The go command rejects overlays of files in the module cache, which is where it keeps a
	// toolchain that it has downloaded. It does not resolve a link.
	goroot := filepath.Join(dir, "go")
	if err := os.Symlink(strings.TrimSpace(string(installed)), goroot); err != nil {
		return err
	}
	files, err := patchFiles(filepath.Join(goroot, "src"))
	if err != nil {
		return err
	}
	overlay, err := writeOverlay(dir, files)
	if err != nil {
		return err
	}
	cmd := exec.Command(filepath.Join(goroot, "bin", "go"), append([]string{"test", "-overlay", overlay, "-vet=off", "-count=1", "-timeout=0"}, args...)...)
	cmd.Env = append(os.Environ(), "GOROOT="+goroot, "GOTOOLCHAIN=local")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// patchFiles returns the contents of the changed and added files, by their paths below src.
func patchFiles(src string) (map[string]string, error) {
	files := map[string]string{}
	for pkg, name := range additions {
		content, err := sources.ReadFile("testdata/" + name)
		if err != nil {
			return nil, err
		}
		files[filepath.Join(src, pkg, "zz_simulation.go")] = string(content) // last, so that it renumbers nothing
	}
	for _, p := range patches {
		path := filepath.Join(src, p.file)
		if files[path] == "" {
			content, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(content)
		}
		if !strings.Contains(files[path], p.old) {
			return nil, fmt.Errorf("%s of %s does not contain %q: update the patches in test/simulation/run", p.file, runtime.Version(), p.old)
		}
		replacement := p.new
		if rest, ok := strings.CutPrefix(p.new, "& "); ok {
			replacement = p.old + rest
		}
		files[path] = strings.ReplaceAll(files[path], p.old, replacement)
	}
	return files, nil
}

// writeOverlay stores files in dir, and returns the argument for the go command's -overlay flag.
func writeOverlay(dir string, files map[string]string) (string, error) {
	replace := map[string]string{}
	for path, content := range files {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		if err := os.WriteFile(replace[path], []byte(content), 0o600); err != nil {
			return "", err
		}
	}
	raw, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, raw, 0o600)
}
