package scatter

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// execute runs a fragment on a server and charges its cost to the statement's quotas, even if it
// fails or its rows are discarded.
func (r *runner) execute(ctx *fn.Context, srv Server, f *plan.Fragment, emit func(*column.Batch) error) (st stats.Leaf, err error) {
	defer func() { err = explainOutOfMemory(f, err) }()
	defer sqlerr.RecoverAbort(&err) // the caller must record the end of the request
	if far, ok := srv.(*remote); ok {
		srv = &remote{conn: far.conn, c: far.c, inst: far.inst, memory: ctx.Memory}
	} else {
		local := *f
		local.Abandon, f = ctx.Memory.Evict, &local
	}
	quota := r.opt.Charge
	if quota == nil || f.Leaf == nil {
		return srv.Execute(ctx, r.opt.QueryID, f, emit)
	}
	place := metering.TableRefOf(f.Leaf.Table)
	charge := func(st *stats.Leaf) {
		quota.Charge(place, resource.Cost{
			resource.CPU:           st.Work.Seconds(),
			resource.Values:        float64(st.EntriesScannedInFilter + st.EntriesScannedPostFilter),
			resource.ResponseBytes: float64(st.ResultBytes),
		})
	}
	if far, ok := srv.(*remote); ok {
		return far.executeCharged(ctx, r.opt.QueryID, f, emit, charge)
	}
	st, err = srv.Execute(ctx, r.opt.QueryID, f, emit)
	charge(&st)
	return st, err
}

const (
	// cancelTimeout is how long a server may take to stop a canceled fragment and report its cost.
	cancelTimeout = 10 * time.Second
	// cancelBackoff is the initial delay between attempts to cancel a fragment that the server has
	// not yet registered.
	cancelBackoff = 10 * time.Millisecond
)

// fragmentSeq gives a unique ID to each fragment that is charged to a quota, so that such fragments
// can be canceled individually.
var fragmentSeq atomic.Uint64

// executeCharged is like Execute, but calls charge once with the fragment's cost. The cost arrives
// in the last message, which closing the stream would lose. If the caller gives up, the stream
// therefore stays open in the background while a Cancel RPC stops the fragment, and charge may run
// after the return.
func (r *remote) executeCharged(
	ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error, charge func(*stats.Leaf),
) (stats.Leaf, error) {
	req, err := r.request(ctx, queryID+"/"+strconv.FormatUint(fragmentSeq.Add(1), 10), f)
	if err != nil {
		return stats.Leaf{}, err
	}
	open, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	batches, left := make(chan *column.Batch), make(chan struct{})
	var st stats.Leaf
	var failed error
	safego.Go(nil, func() (err error) {
		st, err = r.receive(open, req, f.OnStart, func(b *column.Batch) error {
			select {
			case batches <- b:
			case <-left:
			}
			return nil
		})
		charge(&st)
		return err
	}, func(err error) {
		failed = err
		hangUp()
	})
	defer func() {
		close(left)
		if open.Err() == nil {
			safego.BestEffort(nil, func() { r.cancelFragment(open, hangUp, req.QueryId) })
		}
	}()
	for err == nil {
		select {
		case b := <-batches:
			err = emit(b)
		case <-ctx.Done():
			err = ctx.Err()
		case <-open.Done():
			return st, failed
		}
	}
	return stats.Leaf{}, err
}

// cancelFragment sends Cancel until the server finds the fragment. It calls hangUp when the stream
// ends, which cancels ctx, or after cancelTimeout.
func (r *remote) cancelFragment(ctx context.Context, hangUp func(), id string) {
	defer hangUp()
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	backoff := retry.Backoff{Min: cancelBackoff, Max: cancelTimeout}
	for {
		res, err := r.c.Cancel(ctx, &pb.CancelRequest{QueryId: id})
		if err != nil {
			return
		}
		pause := backoff.Next()
		if res.Found {
			pause = cancelTimeout
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}
