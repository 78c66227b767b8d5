package raft

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestLargeCommandsCompactTheLog(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		n := open(t, Config{ID: "a", Dir: dir, CompactBytes: 40_000})
		lead(t, n)
		name := func(i int) string { return strings.Repeat("a", 5000+i) } // a command has it twice
		for i := range 16 {
			set(t, n, name(i))
			time.Sleep(time.Second) // taking a snapshot sleeps briefly
			synctest.Wait()
		}
		first, err := n.logs.FirstIndex()
		if kept := n.Stats().LastIndex - first + 1; err != nil || kept < 4 || kept > 8 {
			t.Errorf("the log has %d entries (error: %v), want 4 to 8", kept, err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		n = open(t, Config{ID: "a", Dir: dir, CompactBytes: 40_000})
		if lead(t, n); n.State().Schema(name(0)) == nil || n.State().Schema(name(15)) == nil {
			t.Error("the state is incomplete after the restart")
		}
	})
}

func TestLogStaysSmallOnNearlyFullDisk(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		monitor := disk.StartMonitor(disk.Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
			DiskBytes: func(string) (used, total uint64) { return 900 << 20, 1000 << 20 }})
		defer monitor.Close()
		n := open(t, Config{ID: "a", Dir: t.TempDir(), Disk: monitor.At(resource.DiskLog)})
		lead(t, n)
		const commandsPerCompaction = 8
		for range 4 * commandsPerCompaction {
			set(t, n, strings.Repeat("a", lowDiskCompactBytes/commandsPerCompaction/2)) // a command has the name twice
			time.Sleep(time.Second)
			synctest.Wait()
		}
		first, err := n.logs.FirstIndex()
		if kept := n.Stats().LastIndex - first + 1; err != nil || kept > 2*commandsPerCompaction {
			t.Errorf("the log has %d entries (error: %v)", kept, err)
		}
	})
}

// This test needs the real clock, because applying a command takes no virtual time.
func TestSlowCommandsAreNotReplayed(t *testing.T) {
	n := open(t, Config{ID: "a", Dir: t.TempDir()})
	lead(t, n)
	n.fsm.replayLimit.Store(1)
	set(t, n, "slow")
	testutil.Eventually(t, func() error {
		if s := n.Stats(); s.SnapshotIndex == 0 || n.fsm.replayLimit.Load() < int64(minReplayLimit) {
			return fmt.Errorf("no snapshot was taken: %+v", s)
		}
		return nil
	})
	if first, err := n.logs.FirstIndex(); first != 1 || err != nil {
		t.Errorf("the log starts at entry %d (error: %v), although followers and the archive may need all of it", first, err)
	}
}
