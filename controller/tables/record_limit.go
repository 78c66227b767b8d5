package tables

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// checkNewRows rejects a command whose writes would add records for a user who exceeds the status.RecordLimit.
func (mgr *Manager) checkNewRows(ctx context.Context, cmd *pb.Command) error {
	for _, part := range partsOf(cmd) {
		writes := part.GetCommitWrites()
		if writes == nil || state.FromStream(writes) { // streams are paused instead
			continue
		}
		exceeded := cmp.Or(mgr.awaitTruncatedBuilds(ctx, writes), mgr.checkWrites(mgr.Cluster.State(), writes))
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

const (
	// maxTruncatedBacklog is the number of a table's truncated segments, beyond two for each bucket, that may await their build.
	maxTruncatedBacklog = 64
	// A TRUNCATE waits for up to maxTruncateWait, which is well below the time that a broker waits for a commit.
	maxTruncateWait, truncatePoll = 10 * time.Second, 100 * time.Millisecond
)

// awaitTruncatedBuilds delays a commit that truncates a table while servers are behind with the segments of earlier
// truncations, which snapshots can still read. It returns a 507 error if they stay behind. Each truncation ends a segment
// in every bucket, far faster than servers can build them, and the record limit does not cover administrators' tables.
func (mgr *Manager) awaitTruncatedBuilds(ctx context.Context, writes *pb.CommitWrites) error {
	start := time.Now()
	for _, w := range writes.Tables {
		for w.Truncate && hasTruncatedBacklog(mgr.Cluster.State(), w.TableId) {
			if time.Since(start) >= maxTruncateWait || !retry.Sleep(ctx, truncatePoll) {
				return api.Errorf(http.StatusInsufficientStorage, "cannot truncate table %q because servers are still storing the rows "+
					"that earlier truncations removed: retry later", mgr.Cluster.State().Table(w.TableId).GetName())
			}
		}
	}
	return nil
}

func hasTruncatedBacklog(st *state.State, table uint32) bool {
	retired := 0
	for seg := range st.PendingSegments(table) {
		if seg.RetiredMicros != 0 {
			retired++
		}
	}
	return retired > maxTruncatedBacklog && retired > maxTruncatedBacklog+2*int(clusterstate.Buckets(st.Table(table)))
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
