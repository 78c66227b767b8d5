package scatter

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/metering"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// execute runs a fragment on a server, and charges the quotas of the statement with what it has cost there, however
// it ends and whether or not its rows are used.
func (r *runner) execute(ctx context.Context, srv Server, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	tab := r.opt.Tab
	if tab == nil || f.Leaf == nil {
		return srv.Execute(ctx, r.opt.QueryID, f, emit)
	}
	place := metering.PlaceOf(f.Leaf.Table)
	charge := func(st *stats.Leaf) {
		tab.Charge(place, resource.Cost{
			resource.CPU:      st.Work.Seconds(),
			resource.Values:   float64(st.EntriesScannedInFilter + st.EntriesScannedPostFilter),
			resource.Answered: float64(st.AnswerBytes),
		})
	}
	if far, ok := srv.(*remote); ok {
		return far.executeCharged(ctx, r.opt.QueryID, f, emit, charge)
	}
	st, err := srv.Execute(ctx, r.opt.QueryID, f, emit)
	charge(&st)
	return st, err
}

const (
	// settleTime is how long a server has to end a fragment that is not wanted any more, and to tell its cost.
	settleTime = 10 * time.Second
	// recallPause lies between attempts to end a fragment that the server does not know yet.
	recallPause = 10 * time.Millisecond
)

// charged numbers the fragments that can be ended one by one.
var charged atomic.Uint64

// executeCharged is Execute for a fragment whose cost must be known. A stream that is closed brings nothing more, so
// one whose rows are not wanted stays open: the server is asked to end the fragment, and its last message is waited
// for in the background. charge is called once, after the return in that case.
func (r *remote) executeCharged(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error, charge func(*stats.Leaf)) (stats.Leaf, error) {
	req, err := r.request(queryID+"/"+strconv.FormatUint(charged.Add(1), 10), f)
	if err != nil {
		return stats.Leaf{}, err
	}
	open, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	batches, left := make(chan *column.Batch), make(chan struct{})
	var st stats.Leaf
	var failed error
	safego.Go(nil, func() (err error) {
		st, err = r.receive(open, req, func(b *column.Batch) error {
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
			safego.BestEffort(nil, func() { r.recall(open, hangUp, req.QueryId) })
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

// recall has the server end a fragment, and hangs up unless its stream ends, and with it ctx, within settleTime.
func (r *remote) recall(ctx context.Context, hangUp func(), id string) {
	defer hangUp()
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for pause := recallPause; ; pause *= 2 {
		res, err := r.c.Cancel(ctx, &pb.CancelRequest{QueryId: id})
		if err != nil {
			return
		}
		if res.Found {
			pause = settleTime
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}
