package raft

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
