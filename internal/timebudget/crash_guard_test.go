package timebudget_test

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
)

var fatal, innocent = timebudget.Key{Table: 1, Version: "a"}, timebudget.Key{Table: 2, Version: "a"}

func openGuard(fs vfs.FS) *timebudget.CrashGuard {
	return timebudget.OpenCrashGuard(fs, "/d", slog.New(slog.DiscardHandler))
}

func wantRun(t *testing.T, g *timebudget.CrashGuard, key timebudget.Key, want error) {
	t.Helper()
	ran := false
	if err := g.Run(key, func() error { ran = true; return nil }); !errors.Is(err, want) || ran != (want == nil) {
		t.Fatalf("%v: ran: %t, got %v, want %v", key, ran, err, want)
	}
}

// crash runs n processes that do some work and then die in the work of key. It returns the files that they leave.
func crash(t *testing.T, fs *vfs.MemFS, key timebudget.Key, n int) *vfs.MemFS {
	t.Helper()
	for range n {
		g := openGuard(fs)
		wantRun(t, g, innocent, nil)
		wantRun(t, g, key, nil)
		if err := g.Run(key, func() error {
			wantRun(t, g, key, nil) // another partition
			err := errors.Join(fs.SyncDir("/"), fs.SyncDir("/d"))
			fs = fs.CrashClone()
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	return fs
}

func TestRepeatedCrashesSuspendWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := crash(t, vfs.NewMem(), fatal, 2)
		for _, least := range []time.Duration{30 * time.Second, 2 * time.Minute, 8 * time.Minute} {
			fs = crash(t, fs, fatal, 1)
			g := openGuard(fs)
			wantRun(t, g, innocent, nil)
			wantRun(t, g, timebudget.Key{Table: fatal.Table, Version: "corrected"}, nil)
			time.Sleep(least - time.Second)
			wantRun(t, openGuard(fs), fatal, timebudget.ErrCrashed) // a restart neither ends nor extends the suspension
			time.Sleep(least + time.Second)
		}
		time.Sleep(25 * time.Hour)
		openGuard(fs)
		if names, _ := fs.List("/d"); len(names) > 0 {
			t.Errorf("old markers remain: %v", names)
		}
	})
}

func TestProbationClearsCrashesAndEndsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := crash(t, vfs.NewMem(), innocent, 2)
		counter := vfstest.NewErrorFS(fs, 1<<60)
		g := openGuard(counter)
		wantRun(t, g, innocent, nil)
		time.Sleep(time.Minute)
		wantRun(t, g, innocent, nil)
		before := counter.Count()
		if wantRun(t, g, innocent, nil); counter.Count() != before {
			t.Error("work used the disk after its probation")
		}
		crash(t, fs, innocent, 3)
	})
}

type hangingFS struct {
	vfs.FS
	release chan struct{}
}

func (h hangingFS) Create(string) (vfs.File, error) {
	<-h.release
	return nil, errors.New("no space left on device")
}

func TestBadDiskDoesNotStopWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := hangingFS{vfs.NewMem(), make(chan struct{})}
		g, start := openGuard(fs), time.Now()
		for i := range 100 {
			if wantRun(t, g, innocent, nil); i == 50 {
				close(fs.release)
			}
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("the work waited for %v", took)
		}
	})
}

func TestBudgetsReportCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := timebudget.Budgets{Crashes: openGuard(crash(t, vfs.NewMem(), fatal, 3))}
		if err := b.Check(fatal); !errors.Is(err, timebudget.ErrCrashed) {
			t.Errorf("got %v, want ErrCrashed", err)
		}
	})
}
