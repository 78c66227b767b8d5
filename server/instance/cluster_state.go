package instance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

// TableLocked reports whether a table is disabled because its encryption key is unavailable.
func TableLocked(t *clusterview.Table) bool {
	return t.Disabled().GetCode() == clusterstate.TableLocked
}

// Each table is polled separately, so PollMultiplier grows by one for every tablesPerPollStep
// tables. maxPollMultiplier caps it, because an idle stream partition that is polled too rarely
// would be reported as unresponsive.
const (
	tablesPerPollStep = 2000
	maxPollMultiplier = 5
)

// PollMultiplier returns the factor by which to lengthen polling intervals. It grows with the
// number of tables, to limit the total cost of polling.
func PollMultiplier(st *clusterview.State) time.Duration {
	return time.Duration(min(1+len(st.Tables)/tablesPerPollStep, maxPollMultiplier))
}

// IsDropped reports whether a table is missing from the latest cluster state, which must be synced.
func (e *Env) IsDropped(tableID uint32) bool { return e.View.State().Tables[tableID] == nil }

// Serves reports whether the cluster state lists this server as serving seg.
func (e *Env) Serves(seg *pb.Segment) bool { return slices.Contains(seg.Serving, e.Instance.Id) }

// ServedByPeer reports whether the cluster state lists another server as serving seg.
func (e *Env) ServedByPeer(seg *pb.Segment) bool {
	return slices.ContainsFunc(seg.Serving, func(id string) bool { return id != e.Instance.Id })
}

// ServedByReadyPeer is like ServedByPeer, but ignores servers that are starting. They stay listed for
// their segments, even if they have lost their disk.
func (e *Env) ServedByReadyPeer(seg *pb.Segment) bool {
	instances := e.View.State().Instances
	return slices.ContainsFunc(seg.Serving, func(id string) bool { return id != e.Instance.Id && !instances[id].GetStarting() })
}

// ViewLag limits the wait for the view to reflect this server's own proposal.
const ViewLag = 5 * time.Second

// AwaitStatus waits until the view shows that a segment has reached status or was deleted, so that
// the finished step is not scheduled again.
func (e *Env) AwaitStatus(ctx context.Context, seg *pb.Segment, status pb.SegmentStatus) error {
	if !e.awaitSegment(ctx, seg, func(now *pb.Segment) bool { return now == nil || now.Status >= status }) {
		return fmt.Errorf("timed out waiting for segment %s to reach status %s in the cluster state", seg.Name, status)
	}
	return nil
}

// AwaitFile waits until the view shows that seg is committed with the checksum crc, or deleted.
func (e *Env) AwaitFile(ctx context.Context, seg *pb.Segment, crc uint32) error {
	if !e.awaitSegment(ctx, seg, func(now *pb.Segment) bool {
		return now == nil || now.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && now.Crc == crc
	}) {
		return fmt.Errorf("timed out waiting for the file of segment %s to be committed in the cluster state", seg.Name)
	}
	return nil
}

// awaitSegment reports whether the view's version of a segment, which is nil once the segment is
// deleted, satisfies done within ViewLag.
func (e *Env) awaitSegment(ctx context.Context, seg *pb.Segment, done func(*pb.Segment) bool) bool {
	wctx, cancel := context.WithTimeout(ctx, ViewLag)
	defer cancel()
	changed, stop := e.View.Subscribe()
	defer stop()
	for !done(e.View.State().Segment(seg.TableId, seg.Name)) {
		select {
		case <-changed:
		case <-wctx.Done():
			return false
		}
	}
	return true
}

// ProposeTimeout limits one proposal to the controller.
const ProposeTimeout = 3 * time.Second

// Assigned reports whether this server is one of the replicas of seg.
func (e *Env) Assigned(seg *pb.Segment) bool {
	return slices.Contains(seg.Replicas, e.Instance.Id)
}

// latestStateTimeout limits the wait for the view to catch up with the controllers.
const latestStateTimeout = time.Second

// LatestState returns a state with every commit so far. If the controllers do not respond in time,
// it returns the latest state that this server has seen, and current is false.
func (e *Env) LatestState(ctx context.Context) (st *clusterview.State, current bool) {
	ctx, cancel := context.WithTimeout(ctx, latestStateTimeout)
	defer cancel()
	index, err := e.Controller.LatestIndex(ctx)
	if err == nil {
		_, err = e.View.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index })
	}
	return e.View.State(), err == nil
}
