package controller

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// maxWaiting bounds the reasons that are told of a load.
const maxWaiting = 10

// waitingFor says what keeps an open load from being committed.
func (c *Controller) waitingFor(ctx context.Context, l *pb.Load) []string {
	st := c.State()
	out := unloaded(st, l, c.observed(ctx))
	if st.WaitsForEnd(l) {
		out = append([]string{"a consuming segment has not been sealed yet"}, out...)
	}
	return out[:min(len(out), maxWaiting)]
}

// finishRereads makes the segments of partitions that were read again visible, once
// servers have all of them. One whose originals went meanwhile is given up: its
// rows would be there twice.
func (c *Controller) finishRereads(ctx context.Context) error {
	st := c.State()
	var observed map[string]observation
	for l := range st.Loads() {
		if l.Mode != pb.LoadMode_LOAD_REREAD || l.Status != pb.LoadStatus_LOAD_OPEN || st.WaitsForEnd(l) {
			continue
		}
		if observed == nil {
			observed = c.observed(ctx)
		}
		if len(unloaded(st, l, observed)) > 0 {
			continue
		}
		_, err := c.commitLoad(ctx, l, l.Segments, 0)
		if errors.Is(err, api.ErrConflict) {
			_, err = c.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
