//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// A snapshot is taken every snapshotInterval while the process uses more than snapshotBytes, and sooner if
	// it has grown by snapshotGrowth.
	snapshotBytes, snapshotGrowth = containerBytes / 2, containerBytes / 32
	snapshotInterval              = 3 * time.Second
)

// memorySnapshot describes the memory of the process at one time.
type memorySnapshot struct {
	taken   time.Time
	bytes   int
	running string // the attackers' shapes
	cgroup  string
	metrics string // those of the Go runtime's memory
	profile []byte // of the heap, as of the last garbage collection
}

// anonymousBytes returns the resident memory that the kernel cannot reclaim. It fails if the process has ended.
func (a *attack) anonymousBytes() (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.cmd.Process.Pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	var kilobytes int
	_, err = fmt.Sscan(rest, &kilobytes)
	return kilobytes << 10, err
}

// socketBytes returns the data that the kernel holds in the sockets which the process has accepted.
// Version 2 of cgroups counts it toward the memory limit, but version 1 does not.
func (a *attack) socketBytes() (total int) {
	table, _ := os.ReadFile("/proc/net/tcp") // see proc_pid_net(5)
	for line := range strings.Lines(string(table)) {
		var slot, host, port, peerHost, peerPort, state, unsent, unread int
		fmt.Sscanf(strings.TrimSpace(line), "%d: %x:%x %x:%x %x %x:%x", &slot, &host, &port, &peerHost, &peerPort, &state, &unsent, &unread)
		if port >= a.basePort && port < a.basePort+len(listeners) {
			total += unsent + unread
		}
	}
	return total
}

func (a *attack) watchMemory(ctx context.Context) {
	for n, sockets := 0, 0; retry.Sleep(ctx, 20*time.Millisecond); n++ {
		if n%25 == 0 { // listing thousands of sockets is slow
			sockets = a.socketBytes()
		}
		bytes, err := a.anonymousBytes()
		if err != nil {
			a.fail(ctx, "the process has ended: %v", err)
			return
		}
		bytes += sockets
		if a.peakBytes.Store(max(a.peakBytes.Load(), int64(bytes))); bytes > containerBytes {
			a.fail(ctx, "the process uses %d MiB, of which %d MiB are in sockets", bytes>>20, sockets>>20)
			return
		}
	}
}

// takeSnapshots records what fills the memory, because a process that the kernel has killed cannot tell.
func (a *attack) takeSnapshots(ctx context.Context) {
	for retry.Sleep(ctx, 50*time.Millisecond) {
		bytes, _ := a.anonymousBytes()
		if bytes < snapshotBytes || bytes < a.last.bytes+snapshotGrowth && time.Since(a.last.taken) < snapshotInterval {
			continue
		}
		a.mu.Lock()
		s := memorySnapshot{taken: time.Now(), bytes: bytes, running: fmt.Sprint(a.running)}
		a.mu.Unlock()
		s.cgroup = a.cgroup.stat()
		if s.profile = a.fetch(ctx, "/debug/pprof/heap"); s.profile == nil {
			continue
		}
		for line := range strings.Lines(string(a.fetch(ctx, "/metrics"))) {
			var name string
			var value float64
			if fmt.Sscan(line, &name, &value); strings.HasPrefix(name, "go_memstats_") && strings.HasSuffix(name, "_bytes") {
				s.metrics += fmt.Sprintf("%s=%.0fM ", strings.TrimPrefix(name, "go_memstats_"), value/(1<<20))
			}
		}
		if a.last = s; s.bytes > a.highest.bytes {
			a.highest = s
		}
	}
}

// fetch returns an operational page of the process, or nil.
func (a *attack) fetch(ctx context.Context, path string) []byte {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+a.addr("server-http")+path, nil)
	req.SetBasicAuth("admin", Password)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	page, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return nil
	}
	return page
}

// stallProfile shows what the process did while another user's query took long.
type stallProfile struct{ goroutines, cpu []byte }

func (a *attack) profileStalls(ctx context.Context) {
	for retry.Sleep(ctx, 200*time.Millisecond) {
		if start := time.Duration(a.queryStart.Load()); start > 0 && a.cpuTime()-start > stallTime/2 {
			goroutines := a.fetch(ctx, "/debug/pprof/goroutine")
			if cpu := a.fetch(ctx, "/debug/pprof/profile?seconds=1"); goroutines != nil {
				a.stall = stallProfile{goroutines, cpu}
			}
		}
	}
}

func (a *attack) logStall() {
	a.logProfile("stall-goroutines", a.stall.goroutines, "-cum")
	a.logProfile("stall-cpu", a.stall.cpu, "-cum")
}

func (a *attack) logSnapshot(name string, s memorySnapshot) {
	if s.profile != nil {
		a.t.Logf("the %s snapshot, %v before the end, has %d MiB\nrunning: %s\ncgroup: %s\nruntime: %s",
			name, a.ended.Sub(s.taken).Round(time.Millisecond), s.bytes>>20, s.running, s.cgroup, s.metrics)
		a.logProfile(name+"-heap", s.profile, "-flat", "-cum")
	}
}

// logProfile prints the top of a profile, which may be nil, in each order. With -artifacts, its file outlasts the test.
func (a *attack) logProfile(name string, profile []byte, orders ...string) {
	if profile == nil {
		return
	}
	path := filepath.Join(a.t.ArtifactDir(), name+".pprof")
	must(a.t, os.WriteFile(path, profile, 0o600))
	for _, order := range orders {
		top, err := exec.Command("go", "tool", "pprof", "-top", order, "-nodecount=25", "-symbolize=none", path).CombinedOutput()
		if err != nil {
			top = fmt.Append(top, err)
		}
		a.t.Logf("%s by %s:\n%s", name, order[1:], top)
	}
}
