package gc

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// PruneDeleted removes the tombstones of deleted segments once their servers have processed the
// deletion. before is the state that the previous call returned, or nil.
func (c *Collector) PruneDeleted(ctx context.Context, before *state.State) (*state.State, error) {
	st := c.Cluster.State()
	if before == nil {
		return st, nil
	}
	observed := c.Liveness.Observe(ctx)
	names := acknowledgedDeletions(before, st, observed, c.Placement.HealthOf(st, observed).Gone)
	for len(names) > 0 {
		n := min(len(names), maxSegmentsPerCommand)
		if _, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PurgeSegments{
			PurgeSegments: &pb.PurgeSegmentsRequest{Segments: names[:n]},
		}}); err != nil {
			return before, err
		}
		names = names[n:]
	}
	return st, nil
}

// acknowledgedDeletions returns the segments that were already deleted in before, an earlier
// cluster state, and whose remaining servers have all applied that state.
func acknowledgedDeletions(before, now *state.State, observed map[string]members.Observation, gone func(id string) bool) (names []string) {
	stillThere := map[string]bool{}
	for seg := range now.Deleted() {
		stillThere[seg.Name] = true
	}
	for seg := range before.Deleted() {
		seen := stillThere[seg.Name]
		for _, id := range seg.Replicas {
			if o := observed[id]; now.Instance(id) != nil && !gone(id) {
				seen = seen && o.Alive && o.Heartbeat.GetAppliedIndex() >= before.Index
			}
		}
		if seen {
			names = append(names, seg.Name)
		}
	}
	return names
}

// maxSegmentsPerCommand keeps deletion commands small.
const maxSegmentsPerCommand = 1000

// snapshotRetention returns how long a table's replaced, truncated or deleted segments are retained
// so that snapshots can still read them.
func snapshotRetention(st *state.State, tab *pb.Table) time.Duration {
	if def, err := clusterstate.DecodeTable(tab); err == nil && def.Config.SnapshotRetention != nil {
		return *def.Config.SnapshotRetention
	}
	return settings.Duration(st, settings.SnapshotRetention, settings.DefaultSnapshotRetention)
}

const (
	forgetKeysTimeout      = 20 * time.Second
	forgetKeysPollInterval = 500 * time.Millisecond
)

// ForgetDeletedKeys drops the segments that an operator has deleted from an upsert or dedup table, and waits until the
// servers have seen that. Until then, the keys in those segments can hide new rows. deleted is the log index of the
// deletion. The result is false after an error or a timeout, in which case the leader drops the segments later.
func (c *Collector) ForgetDeletedKeys(ctx context.Context, tableID uint32, deleted uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, forgetKeysTimeout)
	defer cancel()
	st, servers := c.Cluster.State(), map[string]bool{}
	if !st.HasKeyIndex(tableID) {
		return true
	}
	// A request that matched no segment has expired no snapshots, so segments that were retired earlier can stay.
	deleted = min(deleted, st.History(tableID).GetFromIndex())
	for ; ; st = c.Cluster.State() {
		dropped := true
		for seg := range st.RetiredSegments() {
			if seg.TableId == tableID && seg.RetiredIndex <= deleted {
				dropped = false
				for _, id := range seg.Replicas {
					servers[id] = true
				}
			}
		}
		if dropped {
			break
		}
		if !retry.Sleep(ctx, forgetKeysPollInterval) || c.DropRetired(ctx) != nil {
			return false
		}
	}
	for len(servers) > 0 && retry.Sleep(ctx, forgetKeysPollInterval) {
		observed := c.Liveness.Observe(ctx)
		maps.DeleteFunc(servers, func(id string, _ bool) bool { return observed[id].Heartbeat.GetAppliedIndex() >= st.Index })
	}
	return len(servers) == 0
}

// purgedRetention is how long files with purged rows are retained for running queries.
const purgedRetention = time.Minute

// DropRetired drops the segments that were replaced, truncated or deleted longer ago
// than the table's snapshot retention period, unless the rebuild of a later segment or of a key index may need them.
// In a table with a key index, it does not wait for that period if the segment's snapshots have already expired.
func (c *Collector) DropRetired(ctx context.Context) error {
	st := c.Cluster.State()
	// oldest maps a table ID to a cutoff in Unix microseconds. Segments that were retired up to
	// that time are past the table's snapshot retention.
	oldest := map[uint32]int64{}
	needed := map[uint32]map[uint32]uint64{} // rebuildNeeds by table ID
	expired := map[uint32]uint64{}           // the log index of the oldest snapshot, by table ID
	byTable := map[uint32][]string{}
	late := newLateRowCheck(st, c.Liveness.Observe(ctx))
	for seg := range st.RetiredSegments() {
		if _, known := oldest[seg.TableId]; !known {
			keep := snapshotRetention(st, st.Table(seg.TableId))
			if st.Purging(seg.TableId) { // a purge invalidates older snapshots
				keep = min(keep, purgedRetention)
			} else {
				needed[seg.TableId] = rebuildNeeds(st, st.Table(seg.TableId))
				if st.HasKeyIndex(seg.TableId) {
					expired[seg.TableId] = st.History(seg.TableId).GetFromIndex()
				}
			}
			oldest[seg.TableId] = c.Now().Add(-keep).UnixMicro()
		}
		unreadable := seg.RetiredMicros <= oldest[seg.TableId] || seg.RetiredIndex <= expired[seg.TableId]
		if unreadable && seg.Sequence >= needed[seg.TableId][seg.Partition] && !late.needs(seg) {
			byTable[seg.TableId] = append(byTable[seg.TableId], seg.Name)
		}
	}
	for id, names := range byTable {
		for part := range slices.Chunk(names, maxSegmentsPerCommand) {
			cmd := &pb.DeleteSegments{TableId: id, Segments: part, Reason: clusterstate.ReasonRetired}
			if _, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
				return err
			}
		}
		c.Log.Info("dropped segments that had been replaced", "table", st.Table(id).GetName(), "segments", len(names))
	}
	return nil
}

// rebuildNeeds maps a partition to the sequence of its last sealed segment that is not in the deep store.
// That segment may have inherited values from the rows of all earlier ones, and rebuilding it would read
// those rows again. The map is empty for a table whose rows are independent.
func rebuildNeeds(st *state.State, tab *pb.Table) map[uint32]uint64 {
	if def, err := clusterstate.DecodeTable(tab); err != nil || !def.MergesRows() {
		return nil
	}
	last := map[uint32]uint64{}
	for seg := range st.PendingSegments(tab.Id) {
		if clusterstate.Visible(seg) && (seg.Status == pb.SegmentStatus_SEGMENT_ENDED || seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED) {
			last[seg.Partition] = seg.Sequence
		}
	}
	return last
}
