package gc

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// horizonStep is the minimum interval between automatic advances of a temporal table's retention
// horizon, the point before which history is discarded. Advances are throttled because each adds a
// commit. Tables with a short retention period use a shorter interval.
const horizonStep = 24 * time.Hour

// AdvanceHorizons expires old history of temporal tables by advancing their retention horizons
// according to their RETAIN clauses.
func (c *Collector) AdvanceHorizons(ctx context.Context) error {
	st := c.Cluster.State()
	if tasks.Stopped(st, schema.TaskExpireHistory) {
		return nil
	}
	var errs []error
	for tab := range st.Tables() {
		if !tab.Temporal || tab.Pending != nil || tab.Disabled != nil {
			continue
		}
		to, err := dueHorizon(st, tab, c.Now())
		if err == nil && to != nil {
			w := &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: tab.Id, Horizon: to}}, Info: &pb.CommitInfo{Message: "RETAIN"}}
			_, err = c.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_CommitWrites{CommitWrites: w}})
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// dueHorizon returns a temporal table's next retention horizon, the point before which history is
// discarded. It returns nil if it is not yet time to advance the horizon.
func dueHorizon(st *state.State, tab *pb.Table, now time.Time) (*pb.Horizon, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	to, old := clusterstate.DueHorizon(def, now, st.CommitLog()), tab.Horizon
	if to == nil {
		return nil, nil
	}
	next := clusterstate.NextHorizon(old, to, tab.Id, st.Objects())
	switch {
	case next == nil:
		return nil, nil
	case old != nil && now.Sub(time.UnixMicro(st.CommitLog().PastCommit(old.Number).Micros)) < min(horizonStep, shortestRetention(def.Temporal())/20):
		return nil, nil
	case !to.HasValid && keepsPins(old, next) && !st.CommitLog().Changed(tab, old.GetCommit(), to.Commit):
		// Nothing would expire: there is no valid-time cutoff, no tag or legal hold was released,
		// and the table did not change between the old and the new horizon.
		return nil, nil
	}
	return to, nil
}

// keepsPins reports whether next has all the pins of old. A pin exempts part of a table's history
// from expiry, because a tag or a legal hold refers to it.
func keepsPins(old, next *pb.Horizon) bool {
	for _, p := range old.GetPins() {
		if !slices.ContainsFunc(next.Pins, func(n *pb.Pin) bool { return proto.Equal(n, p) }) {
			return false
		}
	}
	return true
}

// shortestRetention returns the shorter of the system-time and valid-time retention periods.
func shortestRetention(t *schema.Temporal) time.Duration {
	least, now := time.Duration(1<<62), time.Unix(0, 0)
	for _, p := range []schema.Period{t.RetainSystem, t.RetainValid} {
		if !p.Forever() {
			least = min(least, now.Sub(p.Before(now)))
		}
	}
	return least
}

// SealExpiredHistory seals the consuming segments of temporal tables that contain expired row
// versions, because the task that removes those versions reads only sealed segments.
func (c *Collector) SealExpiredHistory(ctx context.Context, st *state.State) error {
	var errs []error
	for tab := range st.Tables() {
		needsSeal := func(seg *pb.Segment) bool {
			set := st.CommitLog().PastCommit(tab.Horizon.Number).Index
			return seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && !slices.ContainsFunc(seg.CommitJobs, func(asked uint64) bool { return asked > set })
		}
		if _, awaited := tasks.PendingExpiry(st, tab); slices.ContainsFunc(awaited, needsSeal) {
			_, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_CommitSegments{CommitSegments: &pb.CommitSegments{TableId: tab.Id}}})
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
