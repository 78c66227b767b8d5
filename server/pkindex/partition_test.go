package pkindex_test

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func newPartition(t *testing.T) (*pkindex.Partition, *mutable.Segment) {
	env, segments := instancetest.NewEnv(t, "a", instancetest.Table(`,"upsertConfig":{"mode":"FULL"}`)), segstore.NewSet()
	s := pkindex.NewSet(env, segments, nil)
	t.Cleanup(s.Close)
	instancetest.Append(t, instancetest.Consuming(t, env, segments, "first", 0), 1, 2, 1)
	live := instancetest.Consuming(t, env, segments, "second", 3)
	instancetest.Append(t, live, 2, 3)
	return s.ForPartition(env.View.State().Tables[instancetest.TableID].Def, 0), live
}

func TestRowsAreIndexedInOrder(t *testing.T) {
	part, live := newPartition(t)
	check := func(when string, want uint64) {
		t.Helper()
		if got := part.Index().Next(); got != want {
			t.Fatalf("%s: indexed %d rows, want %d", when, got, want)
		}
	}
	part.TryAdvance(live)
	check("without the first segment", 0)
	if err := part.CatchUp(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	part.LockIndex()
	part.TryAdvance(live)
	part.UnlockIndex()
	check("while locked", 3)
	part.TryAdvance(live)
	part.RewindTo(5)
	check("after a consumer resumed at the end", 5)
	part.RewindTo(4)
	check("after a consumer rewound", 0)
}

// While a partition moves here, the segment with rows 3 to 9 is on other servers, and missing from the view.
func TestHiddenSegmentIsNoGap(t *testing.T) {
	f := func(replica string, want uint64) {
		t.Helper()
		last := &pb.Segment{TableId: instancetest.TableID, Name: "last", Sequence: 2, FirstSeq: 10, Replicas: []string{replica},
			Status: pb.SegmentStatus_SEGMENT_CONSUMING}
		env := instancetest.NewEnv(t, "a", instancetest.Table(`,"upsertConfig":{"mode":"FULL"}`), &pb.Change{Entity: &pb.Change_Segment{Segment: last}})
		segments := segstore.NewSet()
		s := pkindex.NewSet(env, segments, nil)
		t.Cleanup(s.Close)
		instancetest.Append(t, instancetest.Consuming(t, env, segments, "first", 0), 1, 2, 1)
		part := s.ForPartition(env.View.State().Tables[instancetest.TableID].Def, 0)
		if err := part.CatchUp(t.Context(), 10); err != nil || part.Index().Next() != want {
			t.Errorf("with the last segment on server %s, the index is at row %d, want %d (%v)", replica, part.Index().Next(), want, err)
		}
	}
	f("b", 3)
	f("a", 10)
}

// Handle.Keys must be nil for a table without a primary-key index. Storing a nil *Partition there
// would make the interface non-nil.
func TestAppendOnlyTableHasNoIndex(t *testing.T) {
	env, segments := instancetest.NewEnv(t, "a", instancetest.Table("")), segstore.NewSet()
	instancetest.Consuming(t, env, segments, "s", 9)
	h := segments.Get("s")
	part := pkindex.NewSet(env, segments, nil).Attach(h, env.View.State().Tables[instancetest.TableID].Def)
	if part != nil || !h.Indexed(&pb.Segment{FirstSeq: 9}) {
		t.Error("the segment waits for a primary-key index")
	}
}

// The controllers drop a deleted segment once a server reports that it has recorded the late rows. A replica
// that has yet to reread its consuming segment does not know all of them.
func TestLaggingReplicaReportsNoLateRows(t *testing.T) {
	consuming := &pb.Segment{TableId: instancetest.TableID, Name: "last", Sequence: 1, FirstSeq: 10, Replicas: []string{"a"},
		Status: pb.SegmentStatus_SEGMENT_CONSUMING}
	env := instancetest.NewEnv(t, "a", instancetest.Table(`,"upsertConfig":{"mode":"FULL"}`), &pb.Change{Entity: &pb.Change_Segment{Segment: consuming}})
	env.Starting.Store(false)
	segments := segstore.NewSet()
	s := pkindex.NewSet(env, segments, nil)
	t.Cleanup(s.Close)
	instancetest.Consuming(t, env, segments, "last", 10)
	if err := s.ForPartition(env.View.State().Tables[instancetest.TableID].Def, 0).CatchUp(t.Context(), 10); err != nil {
		t.Fatal(err)
	}
	for _, behind := range []bool{true, false} {
		segments.Get("last").Behind.Store(behind)
		s.Reconcile(env.View.State(), map[instance.PartitionID]uint64{{Table: instancetest.TableID}: 0}, false)
		if got := s.SampleKeys(time.Now())[0].LateRowsRecorded; (got == 0) != behind {
			t.Errorf("behind is %t, and the late rows before row %d count as recorded", behind, got)
		}
	}
}
