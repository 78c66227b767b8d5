//go:build integration

package clustertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// memoryCgroup is the directory of a control group with a memory limit, like that of a container.
type memoryCgroup string

// newMemoryCgroup creates a group that is limited to the given bytes and cannot swap. That usually requires
// root. The caller must end the group's processes before the test's cleanup removes the group.
func newMemoryCgroup(t *testing.T, bytes int64) (memoryCgroup, error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	var parent, limitFile, swapFile string
	for line := range strings.Lines(string(groups)) {
		if _, own, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			parent, limitFile, swapFile = filepath.Join("/sys/fs/cgroup/memory", own), "memory.limit_in_bytes", "memory.swappiness"
			break
		}
		if own, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			// In cgroup v2, a group with processes cannot have limited children, so the new group is a sibling.
			parent, limitFile, swapFile = filepath.Join("/sys/fs/cgroup", filepath.Dir(own)), "memory.max", "memory.swap.max"
		}
	}
	if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
		return "", errors.New("no cgroup file system with a memory controller is mounted")
	}
	dir, err := os.MkdirTemp(parent, "alluvium-test")
	if err != nil {
		return "", err
	}
	t.Cleanup(func() { os.Remove(dir) })
	_ = os.WriteFile(filepath.Join(dir, swapFile), []byte("0"), 0) // a kernel without swap has no such file
	return memoryCgroup(dir), os.WriteFile(filepath.Join(dir, limitFile), fmt.Append(nil, bytes), 0)
}

// launcher returns a command that joins the group and then executes its arguments, so that the program
// finds its limit when it starts.
func (g memoryCgroup) launcher() []string {
	return []string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(string(g), "cgroup.procs")}
}

// kills returns the number of processes that the kernel has killed because of the limit.
func (g memoryCgroup) kills() (n int) {
	for _, file := range []string{"memory.oom_control", "memory.events"} {
		text, _ := os.ReadFile(filepath.Join(string(g), file)) // each version of cgroups has one of the files
		if _, count, ok := strings.Cut(string(text), "\noom_kill "); ok {
			fmt.Sscan(count, &n)
		}
	}
	return n
}

// stat returns the group's usage and the entries of memory.stat that amount to at least a MiB.
func (g memoryCgroup) stat() (out string) {
	read := func(file string) string {
		text, _ := os.ReadFile(filepath.Join(string(g), file)) // each version of cgroups has some of the files
		return string(text)
	}
	text := read("memory.stat")
	for _, file := range []string{"memory.current", "memory.usage_in_bytes", "memory.kmem.usage_in_bytes"} {
		text += file + " " + read(file) + "\n"
	}
	for line := range strings.Lines(text) {
		var name string
		var bytes int64
		fmt.Sscan(line, &name, &bytes)
		isSize := !strings.HasPrefix(name, "pg") && !strings.HasPrefix(name, "workingset_")
		if isSize && bytes >= 1<<20 && !strings.HasPrefix(name, "total_") && !strings.HasPrefix(name, "hierarchical_") {
			out += fmt.Sprintf("%s=%dM ", name, bytes>>20)
		}
	}
	return out
}
