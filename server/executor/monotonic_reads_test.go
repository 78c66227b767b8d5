package executor

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/writelog"
)

type fakeConsumers struct {
	Consumers
	atEnd func() bool
}

func (c fakeConsumers) AtEnd(uint32, uint32, time.Time) bool { return c.atEnd() }

// This replica has 150 rows, but the broker has already seen 170 from another replica. The query
// must wait for the missing rows, unless the stream no longer has them.
func TestAcquireBelowWatermark(t *testing.T) {
	for _, tc := range []struct {
		name     string
		atEnd    bool
		arriving int    // rows that arrive while the query checks for the end of the stream
		want     uint64 // rows that the query should see; 0 if it should fail with a MissingError
	}{
		{"rows arrive with the end of the stream", true, 20, 170},
		{"stream has lost the rows", true, 0, 150},
		{"replica lags", false, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env, set := instancetest.NewEnv(t, "a", instancetest.Table("")), segstore.NewSet()
				live := instancetest.Consuming(t, env, set, "s", 0)
				instancetest.Append(t, live, make([]int64, 150)...)
				consumers := fakeConsumers{atEnd: func() bool {
					instancetest.Append(t, live, make([]int64, tc.arriving)...)
					tc.arriving = 0
					return tc.atEnd
				}}
				s := New(env, set, nil, writelog.NewStore(env, nil), consumers, nil, Config{})
				began := time.Now()
				segs, watermarks, err := s.acquireMonotonic(t.Context(), &plan.Fragment{
					Leaf:     &plan.Leaf{Table: &schema.Table{ID: instancetest.TableID}},
					Segments: []string{"s"}, Consuming: []string{"s"}, ReadWatermarks: []plan.SnapshotMark{{Seq: 170}},
				})
				defer segstore.ReleaseAll(segs)
				waited := time.Since(began)
				if tc.want == 0 {
					var missing *segstore.MissingError
					if !errors.As(err, &missing) || !slices.Equal(missing.Segments, []string{"s"}) || waited != watermarkWait {
						t.Errorf("got %v after %v, want segment s to be missing after %v", err, waited, watermarkWait)
					}
					return
				}
				if waited != 0 {
					t.Errorf("waited %v at the end of the stream", waited)
				}
				if err != nil || watermarks[0].Rows != tc.want || uint64(segs[0].NumDocs()) != tc.want {
					t.Errorf("got %+v, %v; want %d rows", watermarks, err, tc.want)
				}
			})
		})
	}
}

type describedSegment struct {
	segment.Segment
	meta segment.Metadata
}

func (s *describedSegment) Metadata() *segment.Metadata { return &s.meta }

func TestLoadedRowsAreNotPartOfAStreamPartition(t *testing.T) {
	loaded := &describedSegment{meta: segment.Metadata{NumDocs: 1000}}
	consumed := &describedSegment{meta: segment.Metadata{Streamed: true, NumDocs: 100}}
	if got := partitionEnds([]segment.Segment{loaded, consumed}, []plan.SnapshotMark{{Partition: 0}}); got[0].Rows != 100 {
		t.Errorf("partition 0 ends at %d, want 100", got[0].Rows)
	}
}
