package resource

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestMachineBytes(t *testing.T) {
	f := func(want int64, files ...string) {
		t.Helper()
		root := t.TempDir()
		for i := 0; i < len(files); i += 2 {
			path := filepath.Join(root, files[i])
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(files[i+1]), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := machineBytes(root); got != want {
			t.Errorf("%q: %d bytes, want %d", files, got, want)
		}
	}
	meminfo := []string{"proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n"}
	with := func(more ...string) []string { return append(meminfo[:2:2], more...) }
	f(fallbackBytes)
	f(8<<30, meminfo...)
	f(3<<30, with("proc/self/cgroup", "0::/\n", "sys/fs/cgroup/memory.max", "3221225472\n")...)
	f(8<<30, with("proc/self/cgroup", "0::/\n", "sys/fs/cgroup/memory.max", "max\n")...)
	// The lowest ancestor limit applies.
	f(1<<30, with("proc/self/cgroup", "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max", "max\n", "sys/fs/cgroup/a/memory.max", "1073741824\n")...)
	f(2<<30, with("proc/self/cgroup", "5:cpu,cpuacct:/x\n4:memory:/docker/1\n", "sys/fs/cgroup/memory/docker/1/memory.limit_in_bytes", "2147483648\n")...)
	// Inside a container, the cgroup's own directory is not visible, and the limit appears at the
	// root.
	f(2<<30, with("proc/self/cgroup", "4:memory:/docker/1\n", "sys/fs/cgroup/memory/memory.limit_in_bytes", "2147483648\n")...)
	f(8<<30, with("proc/self/cgroup", "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n")...)
}

func TestAccount(t *testing.T) {
	a := NewAccount(100)
	if err := a.Reserve(60); err != nil {
		t.Fatal(err)
	}
	err := a.Reserve(41)
	if sqlerr.Code(err) != sqlerr.OutOfMemory || !strings.Contains(err.Error(), "101 bytes") || !strings.Contains(err.Error(), "100 bytes") {
		t.Errorf("beyond the limit: %v", err)
	}
	r := Reservation{Account: a}
	if err := r.Set(40); err != nil {
		t.Errorf("the failed request is still counted: %v", err)
	}
	if err := r.Set(10); err != nil || a.Used() != 70 || a.Peak() != 100 {
		t.Errorf("%v, %d used, peak %d", err, a.Used(), a.Peak())
	}
	var none *Account
	if err := none.Reserve(1 << 60); err != nil {
		t.Errorf("no account: %v", err)
	}
}

func TestHoldTakesMemoryFromStatements(t *testing.T) {
	p := NewPool(1000)
	first := p.Hold(nil, 600)
	var statement *Account
	statement = p.Open(context.Background(), 0, func(error) { statement.Close() })
	if err := statement.Reserve(500); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("a statement took held memory: %v", err)
	}
	if err := statement.Reserve(400); err != nil {
		t.Fatal(err)
	}
	second := p.Hold(nil, 600)
	if statement.Used() != 0 || p.Used() != 750 {
		t.Errorf("the statement has %d bytes, and the pool %d", statement.Used(), p.Used())
	}
	first()
	if second(); p.Used() != 0 {
		t.Errorf("%d bytes are left over", p.Used())
	}
}

// TestPoolCancelsLargestStatement checks that an exhausted pool cancels the statement that uses the most
// memory.
func TestPoolCancelsLargestStatement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1000)
		var large *Account
		var cause error
		large = p.Open(context.Background(), 0, func(err error) {
			cause = err
			go func() { // simulate a statement that takes a moment to stop
				time.Sleep(time.Millisecond)
				large.Close()
			}()
		})
		if err := large.Reserve(900); err != nil {
			t.Fatal(err)
		}
		small := p.Open(context.Background(), 0, func(err error) { t.Errorf("the small statement was canceled: %v", err) })
		if err := small.Reserve(200); err != nil {
			t.Errorf("the small statement failed: %v", err)
		}
		if sqlerr.Code(cause) != sqlerr.OutOfMemory || !strings.Contains(cause.Error(), "900 bytes") {
			t.Errorf("cancellation cause of the large statement: %v", cause)
		}
		if err := small.Reserve(900); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("reserving more than the pool holds: %v", err)
		}
		small.Close()
		small.Close()
		if p.Used() != 0 {
			t.Errorf("%d bytes are left over", p.Used())
		}
	})
}

// TestPoolDoesNotWaitForEver checks that a reservation times out if the canceled statement never
// releases its memory.
func TestPoolDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1000)
		large := p.Open(context.Background(), 0, func(error) {})
		if err := large.Reserve(900); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if err := p.Open(context.Background(), 0, func(error) {}).Reserve(200); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%v", err)
		}
		if d := time.Since(start); d != p.reclaimTimeout {
			t.Errorf("waited %v", d)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := p.Open(ended, 0, func(error) {}).Reserve(200); sqlerr.Code(err) != sqlerr.OutOfMemory || time.Since(start) != p.reclaimTimeout {
			t.Errorf("a statement that is over still waits: %v", err)
		}
	})
}

func TestStuckStatementDoesNotShieldItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1000)
		var idle *Account
		idle = p.OpenFor(context.Background(), "eve", 0, func(error) { idle.Close() })
		stuck := p.OpenFor(context.Background(), "eve", 0, func(error) {})
		small := p.OpenFor(context.Background(), "eve", 0, func(error) { t.Error("a small account was evicted") })
		if err := errors.Join(stuck.Reserve(600), idle.Reserve(390), small.Reserve(1)); err != nil {
			t.Fatal(err)
		}
		other := p.OpenFor(context.Background(), "ann", 0, nil)
		if err := other.Reserve(200); err != nil {
			t.Error(err)
		}
		if other.Reserve(300) == nil {
			t.Error("the pool is overdrawn")
		}
	})
}

func TestBytes(t *testing.T) {
	f := func(n Bytes, want string) {
		t.Helper()
		if got := n.String(); got != want {
			t.Errorf("%d: %s, want %s", int64(n), got, want)
		}
	}
	f(0, "0 bytes")
	f(1023, "1023 bytes")
	f(300<<20, "300 MB")
	f(1536, "1.5 kB")
	f(25<<30+1, "25 GB")
}

// The GC limit shrinks and grows with off-heap memory.
func TestAdjustGCLimit(t *testing.T) {
	Process()
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	f := func(beside, want int64) {
		t.Helper()
		if adjustGCLimit(beside); debug.SetMemoryLimit(-1) != want {
			t.Errorf("%d off-heap bytes: the limit is %d, want %d", beside, debug.SetMemoryLimit(-1), want)
		}
	}
	f(offHeapStep-1, before)
	f(offHeapStep, before-offHeapStep)
	f(before, before/2)
	f(0, before)
}

func TestBudgetsLeaveAMargin(t *testing.T) {
	b, limit := Process(), debug.SetMemoryLimit(-1)
	if sum := b.Queries + b.Consuming + b.Caches + b.Decoding; sum > limit/8*7 {
		t.Errorf("the budgets take %d bytes of Go's limit of %d", sum, limit)
	}
	if margin := 1<<30 - GoLimit(1<<30); margin < 200<<20 {
		t.Errorf("a container of 1 GiB has a margin of %d bytes", margin)
	}
}
