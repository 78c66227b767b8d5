package controller

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// maxWaiting limits the reasons that waitingFor returns.
const maxWaiting = 10

// waitingFor lists what blocks the commit of an open load.
func (mgr *loadsService) waitingFor(ctx context.Context, l *pb.Load) []string {
	st := mgr.Cluster.State()
	out := unloaded(st, l, mgr.Liveness.observed(ctx))
	if st.WaitsForEnd(l) {
		out = append([]string{"a consuming segment has not been sealed yet"}, out...)
	}
	return out[:min(len(out), maxWaiting)]
}

// finishRereads commits reread loads once servers have all their segments. It aborts a load whose
// original segments were replaced meanwhile, which would duplicate rows.
func (mgr *loadsService) finishRereads(ctx context.Context) error {
	st := mgr.Cluster.State()
	var observed map[string]observation
	for l := range st.Loads() {
		if l.Mode != pb.LoadMode_LOAD_REREAD || l.Status != pb.LoadStatus_LOAD_OPEN || st.WaitsForEnd(l) {
			continue
		}
		if observed == nil {
			observed = mgr.Liveness.observed(ctx)
		}
		if len(unloaded(st, l, observed)) > 0 {
			continue
		}
		_, err := mgr.commitLoad(ctx, l, l.Segments, 0)
		if errors.Is(err, api.ErrConflict) {
			_, err = mgr.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
