package raft

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// populate writes a single node's snapshot and log to dir and returns the schemas in its state.
func populate(t *testing.T, dir string) []string {
	t.Helper()
	n := open(t, Config{ID: "a", Dir: dir})
	lead(t, n)
	boot, err := proto.Marshal(&pb.Command{Version: 1, Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c"}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Apply(t.Context(), boot); err != nil {
		t.Fatal(err)
	}
	for i := range 40 {
		set(t, n, fmt.Sprintf("schema%02d", i))
		if i == 15 {
			if err := n.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	return schemas(n)
}

func schemas(n *Node) (out []string) {
	for s := range n.State().Schemas() {
		out = append(out, s.Name+"="+string(s.Document))
	}
	return out
}

func copyTree(t *testing.T, from string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

// usedBytes returns the files in dir and their sizes without preallocated zeros.
func usedBytes(t *testing.T, dir string) (names []string, size map[string]int) {
	t.Helper()
	size = map[string]int{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Base(path) == idFile {
			return err
		}
		raw, err := os.ReadFile(path)
		if n := len(bytes.TrimRight(raw, "\x00")); n > 0 {
			names, size[path] = append(names, path), n
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names, size
}

func flip(t *testing.T, path string, at int, bit uint) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << bit
	if _, err := f.WriteAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
}

// TestFlippedBits checks that after a bit flip a node either starts with the same state or reports
// recoverable corruption.
func TestFlippedBits(t *testing.T) { testutil.VirtualTime(t, testFlippedBits) }

func testFlippedBits(t *testing.T) {
	dir := t.TempDir()
	want := populate(t, dir)
	names, size := usedBytes(t, dir)
	log := slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, ".wal") })
	rng := rand.New(rand.NewPCG(1, 2))
	flips, refused := testutil.Scale(6, 30), 0
	for i := range flips {
		hurt := copyTree(t, dir)
		name := names[log]
		if i%3 == 0 {
			name = names[rng.IntN(len(names))]
		}
		rel, err := filepath.Rel(dir, name)
		if err != nil {
			t.Fatal(err)
		}
		at, bit := rng.IntN(size[name]), rng.UintN(8)
		flip(t, filepath.Join(hurt, rel), at, bit)
		where := fmt.Sprintf("bit %d of byte %d of %s", bit, at, rel)
		n, err := Open(Config{ID: "a", Dir: hurt, Listener: memnet.Listen(), Timeout: 20 * time.Millisecond})
		if err != nil {
			refused++
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "alluvium restore") {
				t.Errorf("%s: %v", where, err)
			}
			checkRecovery(t, hurt, where, want)
			continue
		}
		lead(t, n)
		if got := schemas(n); strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("%s: another state: %v", where, got)
		}
		n.Close()
	}
	if refused < flips/6 {
		t.Errorf("only %d of the flipped bits were noticed", refused)
	}
}

// checkRecovery checks that ReadSurvivor restores a prefix of the state and reports the rest as lost.
func checkRecovery(t *testing.T, dir, where string, want []string) {
	t.Helper()
	rec, err := ReadSurvivor(dir, nil, nil)
	if err != nil || rec.State == nil {
		t.Errorf("%s: no state was recovered (error: %v)", where, err)
		return
	}
	aside, err := Seed(dir, rec.State, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := open(t, Config{ID: "a", Dir: dir, Timeout: 20 * time.Millisecond})
	lead(t, n)
	got := schemas(n)
	if len(got) > len(want) || strings.Join(got, " ") != strings.Join(want[:len(got)], " ") || len(got) < 16 {
		t.Errorf("%s: recovered %v", where, got)
	}
	if len(got)+len(rec.Lost) < len(want) {
		t.Errorf("%s: %d of %d are left, and only %d are named as lost", where, len(got), len(want), len(rec.Lost))
	}
	if _, err := os.Stat(aside); err != nil {
		t.Errorf("%s: %v", where, err)
	}
	set(t, n, "zz")
	n.Close()
	if rec, err := ReadSurvivor(dir, nil, nil); err != nil || len(rec.Lost) > 0 || rec.State.Schema("zz") == nil {
		t.Errorf("%s: reading an intact directory: %+v, %v", where, rec, err)
	}
}

// lastIndex returns the last log index in dir.
func lastIndex(t *testing.T, dir string) uint64 {
	t.Helper()
	st, err := openLog(dir, nil, newLogger(nil))
	if err != nil {
		t.Fatal(err)
	}
	last, err := st.logs.LastIndex()
	if err = errors.Join(err, st.close()); err != nil {
		t.Fatal(err)
	}
	return last
}

// threeVoters returns three voters, their directories and a restart function.
func threeVoters(t *testing.T) (nodes map[string]*Node, dirs map[string]string, start func(id string) *Node) {
	dirs, peers, first := map[string]string{}, map[string]string{}, map[string]net.Listener{}
	for _, id := range []string{"a", "b", "c"} {
		first[id] = memnet.Listen()
		dirs[id], peers[id] = t.TempDir(), first[id].Addr().String()
	}
	start = func(id string) *Node {
		l := first[id]
		if delete(first, id); l == nil {
			l = memnet.ListenAt(peers[id])
		}
		return open(t, Config{ID: id, Dir: dirs[id], Listener: l, Peers: peers, Timeout: 200 * time.Millisecond})
	}
	return map[string]*Node{"a": start("a"), "b": start("b"), "c": start("c")}, dirs, start
}

// TestCatchUpAfterCorruption checks that a voter with a corrupt log replicates it from its peers
// and votes again.
func TestCatchUpAfterCorruption(t *testing.T) { testutil.VirtualTime(t, testCatchUpAfterCorruption) }

func testCatchUpAfterCorruption(t *testing.T) {
	nodes, dirs, start := threeVoters(t)
	leader := waitLeader(t, nodes)
	boot, err := proto.Marshal(&pb.Command{Version: 1, Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c"}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Apply(t.Context(), boot); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		set(t, leader, fmt.Sprint("x", i))
	}
	hurt := "a"
	if leader.id == "a" {
		hurt = "b"
	}
	if err := nodes[hurt].WaitIndex(t.Context(), leader.State().Index); err != nil {
		t.Fatal(err)
	}
	nodes[hurt].Close()
	names, _ := usedBytes(t, filepath.Join(dirs[hurt], logDir))
	log, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	flip(t, names[0], bytes.Index(log, []byte("x10")), 3) // corrupt an entry, because a flipped bit in padding goes undetected
	n := start(hurt)
	nodes[hurt] = n
	if aside, _ := filepath.Glob(filepath.Join(dirs[hurt], "damaged-*")); len(aside) == 0 {
		t.Error("the corruption was not detected")
	}
	leader = waitLeader(t, nodes)
	set(t, leader, "later")
	waitFor(t, hurt+" is refilled", func() bool { return !n.CatchingUp() && n.State().Schema("later") != nil })
	if got, want := schemas(n), schemas(leader); strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("refilled with %v, want %v", got, want)
	}
	leader.Close()
	delete(nodes, leader.id)
	// Electing a new leader now requires the repaired node's vote.
	set(t, waitLeader(t, nodes), "without the old leader")
}

func waitLeader(t *testing.T, nodes map[string]*Node) (leader *Node) {
	t.Helper()
	waitFor(t, "a leader", func() bool {
		for _, leader = range nodes {
			if leader.IsLeader() && leader.Barrier(t.Context()) == nil {
				return true
			}
		}
		return false
	})
	return leader
}

func FuzzEntrySum(f *testing.F) {
	f.Add(uint64(3), []byte("data"), []byte(nil))
	f.Add(uint64(3), []byte("data"), entrySum(&raft.Log{Index: 3, Data: []byte("data")}))
	f.Fuzz(func(t *testing.T, index uint64, data, ext []byte) {
		l := &raft.Log{Index: index, Data: data, Extensions: ext}
		good := bytes.Equal(ext, entrySum(l))
		if err := checkEntry(index, l); (err == nil) != good {
			t.Errorf("%v for %x", err, ext)
		}
	})
}
