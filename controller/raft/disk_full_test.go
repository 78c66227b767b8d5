package raft

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// fullStable fails every write while full is true.
type fullStable struct {
	raft.StableStore
	full *atomic.Bool
}

func (s fullStable) SetUint64(key []byte, value uint64) error {
	if s.full.Load() {
		return syscall.ENOSPC
	}
	return s.StableStore.SetUint64(key, value)
}

func TestUnsavedTermBlocksVotesAndEntries(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var full atomic.Bool
		mem := raft.NewInmemStore()
		d := newDiskGuard(&stores{logs: mem, stable: fullStable{mem, &full}}, nil, func(error) {})
		full.Store(true)
		if err := d.SetUint64([]byte(keyTerm), 7); err != nil {
			t.Fatalf("the library would panic: %v", err)
		}
		time.Sleep(diskRetryInterval)
		if d.StoreLog(&raft.Log{Index: 1, Term: 7}) == nil || d.Set([]byte(keyVoteFor), []byte("a")) == nil {
			t.Fatal("an entry or a vote was stored before its term")
		}
		full.Store(false)
		time.Sleep(diskRetryInterval)
		if err := d.StoreLog(&raft.Log{Index: 1, Term: 7}); err != nil {
			t.Fatal(err)
		}
		if term, err := mem.GetUint64([]byte(keyTerm)); term != 7 || d.err() != nil {
			t.Errorf("stored term %d, %v; disk error %v", term, err, d.err())
		}
	})
}

func TestFullDiskRejectsWritesUntilSpaceReturns(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		var full atomic.Bool
		n := open(t, Config{ID: "a", Dir: t.TempDir(), Disk: monitorDisk(t, func(bool) error {
			if full.Load() {
				return syscall.ENOSPC
			}
			return nil
		})})
		lead(t, n)
		full.Store(true)
		if _, err := n.Apply(t.Context(), nil); err == nil {
			t.Fatal("a write succeeded")
		}
		// Let several elections fail. Each starts a new term, which the node cannot store.
		time.Sleep(10 * electionTimeout)
		if !isDiskFull(n.Halted()) || n.IsLeader() {
			t.Fatalf("halted: %v, leader: %t", n.Halted(), n.IsLeader())
		}
		full.Store(false)
		lead(t, n)
		set(t, n, "after")
		if err := n.Halted(); err != nil {
			t.Error(err)
		}
	})
}

func TestAppendAfterFailedRotation(t *testing.T) {
	for _, failure := range []string{"file", "metadata"} {
		t.Run(failure, func(t *testing.T) {
			dir := t.TempDir()
			st, err := openLog(dir, nil, newLogger(nil))
			if err != nil {
				t.Fatal(err)
			}
			defer st.close()
			w := st.stable.(*rotatingWAL)
			before, err := w.meta.Load(w.dir)
			if err != nil {
				t.Fatal(err)
			}
			obstacle := filepath.Join(w.dir, fmt.Sprintf("%020d-%016x.wal", 2, before.NextSegmentID))
			if err := os.Mkdir(obstacle, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := st.logs.StoreLog(&raft.Log{Index: 1, Term: 1, Data: make([]byte, walSegmentBytes)}); err != nil {
				t.Fatal(err)
			}
			next := &raft.Log{Index: 2, Term: 1}
			if st.logs.StoreLog(next) == nil {
				t.Fatal("the rotation did not fail")
			}
			if err := os.Remove(obstacle); err != nil {
				t.Fatal(err)
			}
			if failure == "metadata" {
				if err := w.meta.CommitState(before); err != nil {
					t.Fatal(err)
				}
			}
			if err := st.logs.StoreLog(next); err != nil {
				t.Fatal(err)
			}
			if good, err := st.logs.(*logStore).verify(0); good != 2 || err != nil {
				t.Errorf("the log is intact up to entry %d: %v", good, err)
			}
		})
	}
}
