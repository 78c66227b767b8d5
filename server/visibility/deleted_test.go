package visibility

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// The first segment ends after three of five rows, and rows 1 and 3 are deleted. Both must stay
// hidden, whether the server's cluster view or its consumer learns of the segment's end first.
func TestDeletedRowsAcrossSegmentEnd(t *testing.T) {
	def := &schema.Table{
		ID:     1,
		Name:   "t",
		Config: &schema.TableConfig{},
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}},
	}
	consuming := func(name string, first uint64, rows int) segment.Segment {
		live, err := mutable.New(mutable.Config{Name: name, Table: def, Partition: clusterstate.WritePartition, FirstSeq: first})
		if err != nil {
			t.Fatal(err)
		}
		values := column.New(schema.Int64, rows)
		values.Resize(rows)
		if err := errors.Join(live.Append(&column.Batch{N: rows, Cols: []*column.Vector{values}}), live.Commit(mutable.Commit{})); err != nil {
			t.Fatal(err)
		}
		return live.Snapshot()
	}
	recorded := func(name string, first, rows uint64, status pb.SegmentStatus, deleted ...uint32) *pb.Segment {
		return &pb.Segment{Name: name, TableId: 1, Partition: clusterstate.WritePartition, Sequence: first, FirstSeq: first, Rows: rows, Status: status,
			DeleteBitmaps: []*pb.DeleteBitmap{deleteBitmap(t, 1, roaring.BitmapOf(deleted...))}}
	}
	const open, ended = pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_ENDED
	for _, tc := range []struct {
		name  string
		state []*pb.Segment
		seg   segment.Segment
		want  []uint32 // nil if the segment must be reported as missing
	}{
		{"state first", []*pb.Segment{recorded("a", 0, 3, ended, 1), recorded("b", 3, 0, open, 0)}, consuming("a", 0, 5), []uint32{0, 2, 4}},
		{"consumer first", []*pb.Segment{recorded("a", 0, 0, open, 1, 3)}, consuming("b", 3, 2), []uint32{1}},
		{"next segment unknown", []*pb.Segment{recorded("a", 0, 3, ended, 1)}, consuming("a", 0, 5), nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			changes := []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Name: "t", Type: "OFFLINE"}}}}
			for _, seg := range tc.state {
				changes = append(changes, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
			}
			df := &deletedFilter{env: instancetest.NewEnv(t, "server", changes...), segments: segstore.NewSet()}
			f := &plan.Fragment{Leaf: &plan.Leaf{Table: def}, Fence: plan.Fence{Index: 1, DeleteIndex: 1}}
			segs, err := df.maskDeleted(t.Context(), nil, f, []segment.Segment{tc.seg})
			var missing *segstore.MissingError
			switch {
			case tc.want == nil && errors.As(err, &missing):
			case tc.want == nil || err != nil:
				t.Fatalf("got error %v, want the rows %v", err, tc.want)
			default:
				if got := segment.VisibleDocs(segs[0]); got == nil || !slices.Equal(got.ToArray(), tc.want) {
					t.Errorf("rows %v are visible, want %v", got, tc.want)
				}
			}
		})
	}
}

func TestMasksOfAllSegmentsAreBounded(t *testing.T) {
	env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
	defer set.Close()
	set.Masks.SetCapacity(20 << 10) // enough for two masks
	// The cache pays for the first two masks, and the fragment can pay for one more.
	df, memory, rows := &deletedFilter{env: env, segments: set}, resource.NewAccount(10<<10), roaring.New()
	for row := uint32(0); row < segment.BlockRows; row += 2 {
		rows.Add(row)
	}
	for i, name := range []string{"a", "b", "c", "d"} {
		live := instancetest.Consuming(t, env, set, name, 0)
		instancetest.Append(t, live, make([]int64, segment.BlockRows)...)
		_, err := df.maskCommitted(t.Context(), memory, "", live.Snapshot(), []*pb.DeleteBitmap{deleteBitmap(t, 1, rows)})
		if exceeded := sqlerr.Code(err) == sqlerr.OutOfMemory; exceeded != (i == 3) {
			t.Errorf("mask %s: got the error %v", name, err)
		}
	}
	if set.Get("a").CachedMask(nil, 1) != nil || set.Get("d").CachedMask(nil, 1) == nil {
		t.Error("the newest mask has not replaced the oldest one")
	}
}

// A fragment keeps the masks that later snapshots push out of the cache, so their memory must not be free.
func TestMasksOfManySnapshotsAreCharged(t *testing.T) {
	env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
	defer set.Close()
	df, live := &deletedFilter{env: env, segments: set}, instancetest.Consuming(t, env, set, "s", 0)
	instancetest.Append(t, live, make([]int64, 10)...)
	var sets []*pb.DeleteBitmap
	for row := range uint32(6) {
		sets = append(sets, deleteBitmap(t, uint64(row+1), roaring.BitmapOf(row)))
		memory := resource.NewAccount(1 << 20)
		if _, err := df.maskCommitted(t.Context(), memory, "", live.Snapshot(), sets); err != nil || memory.Used() > 0 != (row >= 4) {
			t.Errorf("snapshot %d was charged %d bytes, error: %v", row+1, memory.Used(), err)
		}
	}
}

// If the current masks of all segments fit in the cache, the masks that they have replaced must not keep them out.
func TestCurrentMasksReplaceOutdatedOnes(t *testing.T) {
	env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
	defer set.Close()
	set.Masks.SetCapacity(20 << 10) // enough for about 70 masks
	df := &deletedFilter{env: env, segments: set}
	var segs []segment.Segment
	for i := range 30 {
		live := instancetest.Consuming(t, env, set, fmt.Sprint("s", i), 0)
		instancetest.Append(t, live, make([]int64, 10)...)
		segs = append(segs, live.Snapshot())
	}
	var sets []*pb.DeleteBitmap
	query := func() (masks []*segstore.DeleteMask) {
		for _, seg := range segs {
			m, err := df.deleteMask(t.Context(), nil, "", seg, sets)
			if err != nil {
				t.Fatal(err)
			}
			masks = append(masks, m)
		}
		return masks
	}
	for row := range uint32(6) {
		sets = append(sets, deleteBitmap(t, uint64(row+1), roaring.BitmapOf(row)))
		if !slices.Equal(query(), query()) {
			t.Errorf("the second query after DELETE %d has built masks again", row+1)
		}
	}
}

func TestDroppedHandleCachesNoMask(t *testing.T) {
	env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
	defer set.Close()
	instancetest.Consuming(t, env, set, "s", 0)
	h := set.Get("s")
	h.Drop()
	h.CacheMask(&segstore.DeleteMask{Index: 1, Deleted: roaring.New()})
	if h.CachedMask(nil, 1) != nil {
		t.Error("the cache keeps a dropped handle alive")
	}
}

// Queries at random snapshots extend each other's cached masks. The result must not depend on that, whether the
// segment is consuming, or a file whose rows are in another order.
func TestCachedMasksMatchTheDeletes(t *testing.T) {
	const name, firstSeq, rows, deletes = "s", 1000, 2*segment.BlockRows + 5, 40
	for seed := range testutil.Scale[uint64](3, 18) {
		rng := rand.New(rand.NewPCG(seed, 0))
		env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
		df := &deletedFilter{env: env, segments: set}
		// Each row has a unique value. Sorting reverses the blocks, or shuffles all rows.
		values := make([]int64, rows)
		for row, v := range rng.Perm(rows) {
			if seed%2 == 0 {
				v = rows - 1 - row
			}
			values[row] = int64(v)
		}
		live := instancetest.Consuming(t, env, set, name, firstSeq)
		instancetest.Append(t, live, values...)
		seg, isFile := segment.Segment(live.Snapshot()), seed%3 > 0
		if isFile {
			file := sortedFile(t, env, seg)
			seg = file
			set.Get(name).SetFile(file)
		}

		var sets []*pb.DeleteBitmap
		for i := range deletes {
			sets = append(sets, deleteBitmap(t, uint64(i+1), randomRows(rng, rows)))
		}
		for range 60 {
			visible, own := sets[:1+rng.IntN(deletes)], roaring.New()
			if n := rng.IntN(2 * deletes); n > 0 && n <= len(visible) { // the controller has merged the oldest bitmaps
				visible = append([]*pb.DeleteBitmap{deleteBitmap(t, uint64(n), unionOf(t, visible[:n]))}, visible[n:]...)
			}
			got, err := df.maskCommitted(t.Context(), nil, "", seg, visible)
			if err == nil && rng.IntN(3) == 0 {
				own = randomRows(rng, rows)
				got, err = maskExtra(got, []plan.DeletedRows{{Rows: deleteBitmap(t, 0, own).Rows}})
			}
			if err != nil {
				t.Fatal(err)
			}
			want := roaring.Flip(roaring.New(), 0, rows)
			for _, doc := range roaring.Or(unionOf(t, visible), own).ToArray() {
				if isFile {
					doc = uint32(values[doc])
				}
				want.Remove(doc)
			}
			if docs := segment.VisibleDocs(got); !docs.Equals(want) {
				t.Fatalf("seed %d: wrong visibility of the documents %v", seed, roaring.Xor(docs, want))
			}
		}

		// Once a mask is cached, its bitmaps are not decoded again.
		if _, err := df.maskCommitted(t.Context(), nil, "", seg, sets); err != nil {
			t.Fatal(err)
		}
		next := []*pb.DeleteBitmap{{Index: deletes, Rows: []byte("unreadable")}, deleteBitmap(t, deletes+1, roaring.BitmapOf(0))}
		if _, err := df.maskCommitted(t.Context(), nil, "", seg, next); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		set.Close()
	}
}

func sortedFile(t *testing.T, env *instance.Env, rows segment.Segment) *immutable.Segment {
	t.Helper()
	def := *env.View.State().Tables[instancetest.TableID].Def
	config := *def.Config
	def.Config, config.Indexing.SortedColumn = &config, "n"
	meta := *rows.Metadata()
	meta.Streamed = true
	fs := vfs.NewMem()
	if _, err := build.Segment(t.Context(), fs, "/s", rows, build.Config{Table: &def, Meta: &meta}); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(fs, "/s", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// randomRows returns a few rows below n, often at the boundary of a block.
func randomRows(rng *rand.Rand, n uint32) *roaring.Bitmap {
	rows := roaring.New()
	for range 1 + rng.IntN(2) {
		row := rng.Uint32N(n)
		if rng.IntN(2) == 0 {
			row = n - 1 - (1+rng.Uint32N(2))*segment.BlockRows + rng.Uint32N(2)
		}
		rows.Add(row)
	}
	return rows
}

func deleteBitmap(t *testing.T, index uint64, rows *roaring.Bitmap) *pb.DeleteBitmap {
	t.Helper()
	raw, err := rows.ToBytes()
	if err != nil {
		t.Fatal(err)
	}
	return &pb.DeleteBitmap{Index: index, Count: rows.GetCardinality(), Rows: raw}
}

func unionOf(t *testing.T, sets []*pb.DeleteBitmap) *roaring.Bitmap {
	t.Helper()
	rows, err := clusterstate.UnionDeleteBitmaps(sets)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}
