package disk

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/disk/disktest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func startMonitor(t *testing.T, fault func(isSync bool) error) *Monitor {
	m := StartMonitor(Config{Dir: t.TempDir(), Fault: fault, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(m.Close)
	return m
}

func TestIdleProcessNoticesStallAndRecovery(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var hang disktest.Hang
		m := startMonitor(t, hang.Fault)
		end := hang.Begin(t.Context(), true)
		if time.Sleep(probeInterval + StallTimeout + tickInterval); !m.Stalled() {
			t.Fatalf("while syncs hang: %v", m.Err())
		}
		if time.Sleep(2 * WriteDeadline); !m.Stalled() {
			t.Fatalf("after the probe's deadline: %v", m.Err())
		}
		end()
		if time.Sleep(2 * probeInterval); m.Err() != nil {
			t.Errorf("after the hang: %v", m.Err())
		}
	})
}

// A disk that completes every sync late must not look healthy between two of them.
func TestSlowDiskStaysStalled(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		m := startMonitor(t, func(isSync bool) error {
			if isSync {
				time.Sleep(StallTimeout + time.Second)
			}
			return nil
		})
		for range 100 {
			if time.Sleep(100 * time.Millisecond); !m.Stalled() {
				t.Fatalf("got %v", m.Err())
			}
		}
	})
}

func TestLargeSyncIsNotAStall(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		m := startMonitor(t, nil)
		err := m.Track(30*minSyncRate, func() error {
			time.Sleep(30 * time.Second)
			return m.Err()
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestWriteError(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var full atomic.Bool
		full.Store(true)
		m := startMonitor(t, func(bool) error {
			if full.Load() {
				return syscall.EDQUOT
			}
			return nil
		})
		if !errors.Is(m.Err(), syscall.EDQUOT) || m.Stalled() {
			t.Errorf("got %v", m.Err())
		}
		full.Store(false)
		if time.Sleep(2 * probeInterval); m.Err() != nil {
			t.Errorf("after space was freed: %v", m.Err())
		}
	})
}

func TestWriteDeadline(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var hang disktest.Hang
		fsys := startMonitor(t, hang.Fault).FS(vfs.NewMem())
		f, err := fsys.Create("f")
		if err != nil {
			t.Fatal(err)
		}
		want := bytes.Repeat([]byte("0123456"), chunkBytes/3)
		time.AfterFunc(WriteDeadline/2, hang.Begin(t.Context(), false))
		if n, err := f.Write(want); n != len(want) || err != nil {
			t.Fatalf("during a short stall: wrote %d bytes, %v", n, err)
		}

		end, began, late := hang.Begin(t.Context(), false), time.Now(), []byte("late")
		if _, err := f.Write(late); !errors.Is(err, ErrStalled) || time.Since(began) > WriteDeadline {
			t.Fatalf("got %v after %v", err, time.Since(began))
		}
		clear(late)
		began = time.Now()
		if err := fsys.Remove("f"); !errors.Is(err, ErrStalled) || time.Since(began) > 0 {
			t.Fatalf("behind an abandoned write: got %v after %v", err, time.Since(began))
		}

		end()
		time.Sleep(tickInterval)
		if _, err := f.Write([]byte("next")); err != nil {
			t.Fatal(err)
		}
		if got, err := vfs.ReadFile(fsys, "f"); !bytes.Equal(got, append(want, "latenext"...)) {
			t.Errorf("the file has %d bytes and ends with %q; %v", len(got), got[max(len(got)-8, 0):], err)
		}
	})
}

func TestLevelsStopInTurnAsDiskFills(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const total = 100 << 30
		var free atomic.Uint64
		dir := t.TempDir()
		m := StartMonitor(Config{Dir: dir, Log: slog.New(slog.DiscardHandler),
			DiskBytes: func(string) (uint64, uint64) { return total - free.Load(), total }})
		defer m.Close()
		f := func(freeMiB uint64, firstWritable resource.DiskLevel) {
			t.Helper()
			free.Store(freeMiB << 20)
			time.Sleep(2 * probeInterval)
			for level := range resource.DiskLog + 1 {
				writeErr := vfs.WriteFile(m.At(level).FS(vfs.OS), filepath.Join(dir, "file"), []byte("x"))
				for _, err := range []error{m.At(level).Err(), writeErr} {
					if full := level < firstWritable; errors.Is(err, syscall.ENOSPC) != full || (err != nil) != full {
						t.Errorf("level %d with %d MiB free: got %v", level, freeMiB, err)
					}
				}
			}
		}
		f(1000, resource.DiskTemporary)
		f(700, resource.DiskRows)
		f(500, resource.DiskLocal)
		f(100, resource.DiskArchive)
		f(20, resource.DiskLog)
		f(10, resource.DiskLog+1)
		f(1000, resource.DiskTemporary)
	})
}
