package resource

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// fallbackBytes is assumed if the size of memory or of a disk is unknown.
const fallbackBytes = 4 << 30

// noLimit is the value from which a cgroup limit means unlimited.
const noLimit = 1 << 60

// MachineBytes returns the minimum of physical memory and the process's cgroup (v1 or v2) limits.
func MachineBytes() int64 { return machineBytes("/") }

func machineBytes(root string) int64 {
	n := physicalBytes(filepath.Join(root, "proc/meminfo"))
	for _, file := range cgroupFiles(root) {
		if limit := readBytes(file); limit > 0 && (n == 0 || limit < n) {
			n = limit
		}
	}
	if n == 0 {
		return fallbackBytes
	}
	return n
}

// physicalBytes reads MemTotal, 0 if it is not there.
func physicalBytes(file string) int64 {
	data, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	for line := range bytes.Lines(data) {
		f := strings.Fields(string(line))
		if len(f) >= 2 && f[0] == "MemTotal:" {
			kb, _ := strconv.ParseInt(f[1], 10, 64) // 0 if malformed: unknown
			return kb << 10
		}
	}
	return 0
}

// cgroupFiles lists the memory limit files of the process's cgroup and its ancestors. In a
// container, the limit appears at the root.
func cgroupFiles(root string) []string {
	data, err := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return nil
	}
	var out []string
	for line := range bytes.Lines(data) {
		// hierarchy:controllers:path
		f := strings.SplitN(strings.TrimSpace(string(line)), ":", 3)
		if len(f) != 3 {
			continue
		}
		base, name := "", ""
		switch {
		case f[1] == "":
			base, name = "sys/fs/cgroup", "memory.max"
		case strings.Contains(","+f[1]+",", ",memory,"):
			base, name = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		default:
			continue
		}
		for group := path.Clean("/" + f[2]); ; group = path.Dir(group) {
			out = append(out, filepath.Join(root, base, group, name))
			if group == "/" {
				break
			}
		}
	}
	return out
}

// readBytes reads a limit, 0 if there is none.
func readBytes(file string) int64 {
	data, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
	if err != nil || n >= noLimit { // the file contains "max" if there is no limit
		return 0
	}
	return n
}
