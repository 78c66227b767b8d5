package tables

import (
	"cmp"
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// checkNewRows rejects a command whose writes would add records for a user who exceeds the status.RecordLimit.
func (mgr *Manager) checkNewRows(ctx context.Context, cmd *pb.Command) error {
	for _, part := range partsOf(cmd) {
		writes := part.GetCommitWrites()
		if writes == nil || state.FromStream(writes) { // streams are paused instead
			continue
		}
		exceeded := mgr.checkWrites(mgr.Cluster.State(), writes)
		if exceeded == nil {
			continue
		}
		// The retry of an applied commit must not be reported as a failure.
		if err := mgr.Cluster.CatchUp(ctx); err != nil {
			return err
		}
		st := mgr.Cluster.State()
		if _, done := st.Applied(cmd.Key); !done && !st.IsRepeated(writes) {
			return exceeded
		}
	}
	return nil
}

// checkWrites rejects a commit that exceeds the record limit of a table's owner or of its author, or a table's limit on delete bitmaps.
func (mgr *Manager) checkWrites(st *state.State, writes *pb.CommitWrites) error {
	blocks, bitmapBytes := 0, int64(0)
	for _, w := range writes.Tables {
		blocks += len(w.Blocks)
		for _, d := range w.Deletes {
			bitmapBytes += int64(len(d.Rows))
		}
	}
	for _, w := range writes.Tables {
		var err error
		if len(w.Blocks) > 0 || w.Rollback > 0 {
			err = cmp.Or(mgr.Records.CheckBlocks(st, st.Table(w.TableId), blocks), mgr.Records.CheckUser(st, writes.Info.GetAuthor()))
		}
		if err == nil && len(w.Deletes) > 0 {
			err = mgr.Records.CheckDeletes(st, st.Table(w.TableId), bitmapBytes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNewSegments rejects DDL that opens segments for an owner who exceeds the status.RecordLimit. A change of a
// table's columns does so even without new rows.
func (mgr *Manager) checkNewSegments(before *state.State, changes []*pb.Change) error {
	checked := map[uint32]bool{}
	for _, c := range changes {
		if seg := c.GetSegment(); seg != nil && !checked[seg.TableId] && before.Segment(seg.Name) == nil {
			checked[seg.TableId] = true
			if err := mgr.Records.CheckOwner(before, before.Table(seg.TableId)); err != nil {
				return err
			}
		}
	}
	return nil
}
