package clusterview

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestWaitForNewSchemas(t *testing.T) {
	segment := func(status pb.SegmentStatus) *pb.Change {
		change := segmentChange(1, "s", 0, false)
		change.GetSegment().Status, change.GetSegment().SchemaVersion = status, 1
		return change
	}
	const endDelay = time.Second
	for name, tc := range map[string]struct {
		versionBefore uint32
		next          *pb.Change // applied after endDelay
		want          time.Duration
	}{
		"schema unchanged": {2, segment(pb.SegmentStatus_SEGMENT_ENDED), 0},
		"segment ends":     {1, segment(pb.SegmentStatus_SEGMENT_ENDED), endDelay},
		"table dropped":    {1, tableChange(1, "t", true), endDelay},
		"segment stays":    {1, segment(pb.SegmentStatus_SEGMENT_CONSUMING), newSchemaTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := New("broker", quiet())
				apply := func(ev *pb.WatchEvent) {
					if err := v.receive(&receiver{}, ev); err != nil {
						t.Error(err)
					}
				}
				table := tableChange(1, "t", false)
				table.GetTable().SchemaVersion = tc.versionBefore
				apply(snapshot(1, "c1", true, table, segment(pb.SegmentStatus_SEGMENT_CONSUMING)))
				before := v.State()
				apply(step(2, tableChange(1, "t", false)))
				defer time.AfterFunc(endDelay, func() { apply(step(3, tc.next)) }).Stop()

				start := time.Now()
				v.WaitForNewSchemas(t.Context(), before)
				if got := time.Since(start); got != tc.want {
					t.Errorf("waited %v, want %v", got, tc.want)
				}
			})
		})
	}
}
