package visibility

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// A row that is newer than the snapshot is hidden, and does not supersede an older row either.
func TestUpsertRowsAtSnapshot(t *testing.T) {
	env, set := instancetest.NewEnv(t, "a", instancetest.Table(`,"upsertConfig":{"mode":"FULL"}`)), segstore.NewSet()
	keys := pkindex.NewSet(env, set, nil)
	defer keys.Close()
	live := instancetest.Consuming(t, env, set, "s", 0)
	instancetest.Append(t, live, 7, 8, 7, 8)
	leaf := &plan.Leaf{Table: env.View.State().Tables[instancetest.TableID].Def}
	early, _ := NewFilters(env, set, keys, nil).For(leaf)
	segs := []segment.Segment{live.Snapshot()}
	scanAt := func(seq uint64) (Scan, error) {
		f := &plan.Fragment{Leaf: leaf, Consuming: []string{"s"}, Snapshot: []plan.SnapshotMark{{Seq: seq}}}
		return early.Apply(t.Context(), Scan{Fragment: f, Leaf: leaf, Segments: segs})
	}

	keys.MaxIndexLagRows = 3
	var missing *segstore.MissingError
	if _, err := scanAt(4); !errors.As(err, &missing) {
		t.Errorf("with a lagging index: got %v, want a MissingError", err)
	}
	keys.MaxIndexLagRows = 4
	visible := map[uint64][]uint32{2: {0, 1}, 3: {1, 2}, 4: {2, 3}}
	// Read the older snapshots both before and after a newer one has advanced the index.
	for _, seq := range []uint64{2, 3, 4, 3, 2} {
		want := visible[seq]
		scan, err := scanAt(seq)
		if err != nil {
			t.Fatal(err)
		}
		if got := segment.VisibleDocs(scan.Segments[0]).ToArray(); !slices.Equal(got, want) {
			t.Errorf("snapshot at %d: got rows %v, want %v", seq, got, want)
		}
	}
	if segment.VisibleDocs(segs[0]) != nil {
		t.Error("the input was modified")
	}
}
