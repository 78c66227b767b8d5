package lifecycle

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestSlowBuildLeavesTheSharedSlot(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		seg := &pb.Segment{Name: "t__0__0__20260101T000000.000Z", TableId: instancetest.TableID, Rows: 1000}
		env := instancetest.NewEnv(t, "a", instancetest.Table(""), &pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
		s := &Service{env: env, segments: &segstore.Set{}, buildSlots: make(chan struct{}, 1), slowSlots: make(chan struct{}, 1)}
		check := func(seg *pb.Segment, takes time.Duration, wantSlow bool, want error) {
			t.Helper()
			var slow bool
			err := s.runBuild(t.Context(), s.buildSlots, env.View.State().Tables[seg.TableId], seg, func(ctx context.Context, _ build.StarTreeCompiler) error {
				slow = len(s.slowSlots) > 0
				retry.Sleep(ctx, takes)
				return ctx.Err()
			})
			if slow != wantSlow || !errors.Is(err, want) {
				t.Errorf("a build of %v: got the slow slot: %t, and the error %v; want %t and %v", takes, slow, err, wantSlow, want)
			}
		}
		check(seg, 2*minBuildTime, false, nil)
		s.segments.Memory.Held.Store(1 << 30)
		check(seg, 2*minBuildTime, false, errBuildInterrupted)
		if queue := s.slow.queue(env.View.State().Tables[seg.TableId], metrics.StepReindex); queue != metrics.StepReindex {
			t.Errorf("the table's reindexes use the queue %q", queue)
		}
		check(&pb.Segment{Name: seg.Name, TableId: seg.TableId, Rows: 1}, time.Second, true, nil)
		check(seg, 2*minBuildTime, true, nil)
		check(seg, time.Second, true, nil)
		check(seg, time.Second, false, nil)
		check(&pb.Segment{Name: "deleted", TableId: seg.TableId}, time.Second, false, errBuildInterrupted)
	})
}
