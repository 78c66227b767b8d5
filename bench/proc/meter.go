// Package proc measures the CPU, memory and disk use of benchmarked processes on Linux, and limits
// their CPU time with cgroups.
package proc

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// Meter watches the memory of a process.
type Meter struct {
	pid        int
	quit       chan struct{}
	done       chan struct{}
	peak, anon int64
}

// The sampling interval grows with the length of a run, to keep the overhead low.
const (
	minSampleInterval = time.Millisecond
	maxSampleInterval = 20 * time.Millisecond
)

// StartMeter resets the peak RSS of a process, if permitted, and starts sampling its memory.
func StartMeter(pid int) *Meter {
	m := &Meter{pid: pid, quit: make(chan struct{}), done: make(chan struct{})}
	// If the reset is not permitted, the peak covers the whole lifetime of the process.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	go m.watch()
	return m
}

func (m *Meter) watch() {
	defer close(m.done)
	for start := time.Now(); ; {
		s := Memory(m.pid)
		m.anon, m.peak = max(m.anon, s.Anon), max(m.peak, s.Now, s.Peak)
		select {
		case <-m.quit:
			// Take a final sample, because memory may have grown since s. The sample is zero if the
			// process has exited.
			last := Memory(m.pid)
			m.anon, m.peak = max(m.anon, last.Anon), max(m.peak, last.Peak)
			return
		case <-time.After(min(max(time.Since(start)/20, minSampleInterval), maxSampleInterval)):
		}
	}
}

// Stop returns the largest resident and anonymous sizes seen.
func (m *Meter) Stop() (peak, anon int64) {
	close(m.quit)
	<-m.done
	return m.peak, m.anon
}

// MemoryUsage holds the resident sizes of a process, in bytes.
type MemoryUsage struct{ Now, Peak, Anon int64 }

// Memory returns the resident memory of a process, or zeros if the process has exited.
func Memory(pid int) (s MemoryUsage) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return s
	}
	for key, dst := range map[string]*int64{"VmRSS:": &s.Now, "VmHWM:": &s.Peak, "RssAnon:": &s.Anon} {
		*dst = Kilobytes(raw, key) << 10
	}
	return s
}

// Kilobytes returns n from the line "key n kB" in the contents of /proc/PID/status, or 0 if there
// is no such line.
func Kilobytes(status []byte, key string) int64 {
	_, rest, ok := bytes.Cut(status, []byte("\n"+key))
	if !ok {
		return 0
	}
	line, _, _ := bytes.Cut(rest, []byte(" kB"))
	n, _ := strconv.ParseInt(string(bytes.TrimSpace(line)), 10, 64)
	return n
}

// CPUTime returns the CPU time of the live threads of a process with nanosecond resolution, or 0 if
// it is unknown.
func CPUTime(pid int) time.Duration {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	var sum int64
	for _, f := range files {
		raw, err := os.ReadFile(f)
		if err != nil {
			continue // the thread has exited since it was listed
		}
		first, _, _ := bytes.Cut(raw, []byte(" "))
		n, _ := strconv.ParseInt(string(first), 10, 64)
		sum += n
	}
	return time.Duration(sum)
}

// BytesWritten returns the number of bytes that a process has written to sockets and files, or 0 if
// it is unknown.
func BytesWritten(pid int) (n int64) {
	raw, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	_, rest, _ := bytes.Cut(raw, []byte("wchar: "))
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	n, _ = strconv.ParseInt(string(line), 10, 64)
	return n
}

// DirBytes returns the total size of the files below dir.
func DirBytes(dir string) (n int64, err error) {
	err = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			n += info.Size()
		}
		return err
	})
	return n, err
}
