package raft

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestLargeCommandsCompactTheLog(t *testing.T) {
	defer func(old int) { compactBytes = old }(compactBytes)
	compactBytes = 40_000
	testutil.VirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		n := open(t, Config{ID: "a", Dir: dir})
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
		n = open(t, Config{ID: "a", Dir: dir})
		if lead(t, n); n.State().Schema(name(0)) == nil || n.State().Schema(name(15)) == nil {
			t.Error("the state is incomplete after the restart")
		}
	})
}

func TestRingFreesEvictedEntries(t *testing.T) {
	r := &changeRing{entries: make([]entry, 0, 100)}
	definition := make([]byte, ringChanges*ringUnit/4)
	var first weak.Pointer[pb.Change]
	for i := range uint64(12) {
		c := &pb.Change{Entity: &pb.Change_Object{Object: &pb.SQLObject{Definition: definition}}}
		if r.add(i+1, []*pb.Change{c}, nil); i == 0 {
			first = weak.Make(c)
		}
	}
	if runtime.GC(); first.Value() != nil {
		t.Error("an evicted change is still reachable")
	}
	runtime.KeepAlive(r)
}
