package raft

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func filesWith(dir, text string) (names []string) {
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) {
			names = append(names, path)
		}
		return nil
	})
	return names
}

// Wipe erases deleted data from the log and snapshots, with or without appends after Seal, and the
// node can restart.
func TestWipe(t *testing.T) { testutil.VirtualTime(t, testWipe) }

func testWipe(t *testing.T) {
	for _, between := range [][]string{nil, {"between"}} {
		dir := t.TempDir()
		n := open(t, Config{ID: "a", Dir: dir})
		lead(t, n)
		set(t, n, "kept")
		set(t, n, "a secret")
		if err := n.Snapshot(); err != nil {
			t.Fatal(err)
		}
		apply(t, n, &pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: "a secret"}}})
		if in := filesWith(dir, "a secret"); len(in) != 2 {
			t.Fatalf("the secret is in %q, want the log and one snapshot", in)
		}
		index, err := n.Seal()
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Wipe(index + 1); !errors.Is(err, ErrNotYet) {
			t.Errorf("wiping up to a future index: %v", err)
		}
		for _, name := range between {
			set(t, n, name)
		}
		testutil.Eventually(t, func() error { return n.Wipe(index) })
		n.Close()
		if in := filesWith(dir, "a secret"); len(in) > 0 {
			t.Errorf("the secret remains in %q", in)
		}
		n = open(t, Config{ID: "a", Dir: dir})
		lead(t, n)
		set(t, n, "later")
		if got, want := schemas(n), len(between)+2; len(got) != want || !slices.Contains(got, "kept=kept") {
			t.Errorf("schemas %q, want %d", got, want)
		}
	}
}

// A node must be able to restart after it crashes while erasing old Raft log files. Such a crash
// can leave behind a partial snapshot, and the dummy entry that forces a log file rotation.
func TestCrashWithinWipe(t *testing.T) { testutil.VirtualTime(t, testCrashWithinWipe) }

func testCrashWithinWipe(t *testing.T) {
	dir := t.TempDir()
	want := populate(t, dir)
	last := lastIndex(t, dir)
	st, err := openLog(dir, nil, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	unfinished := filepath.Join(dir, snapshotDir, "2-9-1.tmp")
	err = st.logs.(*logStore).LogStore.StoreLog(&raft.Log{Index: last + 1, Type: raft.LogNoop, Extensions: filler})
	if err := errors.Join(err, st.close(), os.Mkdir(unfinished, 0o700)); err != nil {
		t.Fatal(err)
	}
	n := open(t, Config{ID: "a", Dir: dir})
	lead(t, n)
	if got := schemas(n); !slices.Equal(got, want) {
		t.Errorf("schemas %q, want %q", got, want)
	}
	if _, err := os.Stat(unfinished); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the unfinished snapshot: %v", err)
	}
}

// A former leader with unreplicated entries rejoins after its peers have wiped their shorter logs.
// See snapshot_loop_detector.go.
func TestWipeWhileAVoterIsAway(t *testing.T) { testutil.VirtualTime(t, testWipeWhileAVoterIsAway) }

func testWipeWhileAVoterIsAway(t *testing.T) {
	nodes, dirs, start := threeVoters(t)
	away := waitLeader(t, nodes)
	cluster(t, away, "c")
	for _, n := range nodes {
		n.Close()
	}
	st, err := openLog(dirs[away.id], nil, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	var own []*raft.Log
	for i := range uint64(30) {
		own = append(own, &raft.Log{Index: away.Stats().LastIndex + 1 + i, Term: away.Stats().Term, Type: raft.LogBarrier})
	}
	if err := errors.Join(st.logs.StoreLogs(own), st.close()); err != nil {
		t.Fatal(err)
	}
	delete(nodes, away.id)
	for id := range nodes {
		nodes[id] = start(id)
	}
	set(t, waitLeader(t, nodes), "meanwhile")
	for _, n := range nodes {
		index, err := n.Seal()
		if err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, func() error { return n.Wipe(index) })
	}
	back := start(away.id)
	waitFor(t, "it has a snapshot", func() bool { return back.State().Schema("meanwhile") != nil })
	set(t, waitLeader(t, nodes), "later")
	waitFor(t, "it takes entries", func() bool { return back.State().Schema("later") != nil })
}

// fullDisk simulates a log on a full disk: DeleteRange fails, because truncation creates a new
// file.
type fullDisk struct{ raft.LogStore }

func (fullDisk) DeleteRange(_, _ uint64) error { return syscall.ENOSPC }

// Rotating the log file appends a dummy entry and then truncates it. If the truncation fails
// because the disk is full, the next append must still succeed once the disk has space.
func TestSealThatFails(t *testing.T) { testutil.VirtualTime(t, testSealThatFails) }

func testSealThatFails(t *testing.T) {
	dir := t.TempDir()
	populate(t, dir)
	last := lastIndex(t, dir)
	st, err := openLog(dir, nil, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer st.close()
	logs := st.logs.(*logStore)
	good := logs.LogStore
	logs.LogStore = fullDisk{good}
	for range 2 {
		if _, err := logs.seal(); !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
	}
	logs.LogStore = good
	if err := logs.StoreLog(&raft.Log{Index: last + 1, Term: 99, Type: raft.LogNoop}); err != nil {
		t.Error(err)
	}
}
