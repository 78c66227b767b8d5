package loads

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// maxWaiting limits the reasons that WaitingFor returns.
const maxWaiting = 10

// WaitingFor lists what blocks the commit of an open load.
func (mgr *Manager) WaitingFor(ctx context.Context, l *pb.Load) []string {
	st := mgr.Cluster.State()
	out := mgr.Unloaded(ctx, st, l)
	if st.WaitsForEnd(l) {
		out = append([]string{"a consuming segment has not been sealed yet"}, out...)
	}
	return out[:min(len(out), maxWaiting)]
}

// FinishRereads commits the loads that re-ingest part of a stream, once servers have all of their
// segments. It aborts such a load if the segments that it was to replace have been replaced in the
// meantime, because committing it would duplicate rows.
func (mgr *Manager) FinishRereads(ctx context.Context) error {
	st := mgr.Cluster.State()
	for l := range st.Loads() {
		if l.Mode != pb.LoadMode_LOAD_REREAD || l.Status != pb.LoadStatus_LOAD_OPEN || st.WaitsForEnd(l) {
			continue
		}
		if len(mgr.Unloaded(ctx, st, l)) > 0 {
			continue
		}
		_, err := mgr.Commit(ctx, l, l.Segments, 0)
		if errors.Is(err, api.ErrConflict) {
			_, err = mgr.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
