package minion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/match"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
	"github.com/alluviumdb/alluvium/server/expiry"
)

// expire rewrites the segments of a temporal table without its expired history.
func expire(ctx context.Context, w *Work) error {
	return w.removeTemporalRows(ctx, func(st *clusterview.State, t *clusterview.Table, segs []segment.Segment) ([]*roaring.Bitmap, error) {
		return w.expiredRows(ctx, st, t, segs)
	})
}

// expiredRows returns the expired rows of each segment. It indexes all keys, which can be far larger than the segment files.
func (w *Work) expiredRows(ctx context.Context, st *clusterview.State, t *clusterview.Table, segs []segment.Segment) ([]*roaring.Bitmap, error) {
	var offHeap *offheap.Memory
	if w.m.cfg.Keys == nil { // its files are not encrypted
		offHeap = offheap.NewMemory(mergeLimit()/4, w.dir)
	}
	memory := w.openAccount(ctx, mergeLimit())
	defer memory.Close()
	return expiry.Expired(ctx, st, t, t.Horizon(), segs, offHeap, memory.Reserve)
}

// erase rewrites the segments of a temporal table without the keys that ERASE selects.
func erase(ctx context.Context, w *Work) error {
	var how struct {
		Where   string            `json:"where"`
		Now     int64             `json:"nowMicros"`
		Columns map[string]uint32 `json:"columns"`
		clusterstate.BucketEnds
	}
	if err := json.Unmarshal(w.Attempt.Settings, &how); err != nil {
		return fmt.Errorf("invalid task settings: %w", err)
	}
	return w.removeTemporalRows(ctx, func(st *clusterview.State, t *clusterview.Table, segs []segment.Segment) ([]*roaring.Bitmap, error) {
		cond, err := match.Compile(ctx, t.Def, how.Where, how.Now)
		if err == nil {
			err = cond.CheckColumns(how.Columns)
		}
		if err != nil {
			return nil, fmt.Errorf("predicate: %w", err)
		}
		return expiry.Erased(ctx, st, t, cond, how.BucketEnds, segs)
	})
}

// removeTemporalRows rewrites the input segments without the documents that choose returns, and
// reports the digests as the subtask's result. The segments must belong to one bucket.
func (w *Work) removeTemporalRows(
	ctx context.Context, choose func(*clusterview.State, *clusterview.Table, []segment.Segment) ([]*roaring.Bitmap, error),
) error {
	st, t, err := w.current(ctx)
	if err != nil {
		return err
	}
	pieces, err := w.openMergeInputs(ctx, w.Attempt.Replaces)
	defer release(pieces)
	if err != nil {
		return err
	}
	segs := make([]segment.Segment, len(pieces))
	for i, p := range pieces {
		segs[i] = p.Segment
	}
	gone, err := choose(st, t, segs)
	if err != nil {
		return err
	}
	memory, err := w.reserveSeqs(ctx, pieces)
	if err != nil {
		return err
	}
	defer memory.Close()
	end := uint64(0)
	for _, seg := range w.Attempt.Replaces {
		end = max(end, seg.FirstSeq+clusterstate.SeqCount(seg))
	}
	if err := expiry.VerifyBeforeRemoval(ctx, w.Attempt.Table, w.commits(ctx, memory, st, 0, st.Head()), end, segs, gone); err != nil {
		return verificationError(err)
	}
	told, err := expiry.Digests(ctx, t, end, segs, gone)
	if err != nil {
		return err
	}
	memory.Release(memory.Used())
	told.Holds = expiry.Holds(st, t)
	if err := w.rewriteWithout(ctx, pieces, gone); err != nil {
		return err
	}
	return w.Result(told)
}

// reserveSeqs returns an account that holds the memory for verifying inputs. The caller must close it.
func (w *Work) reserveSeqs(ctx context.Context, inputs []build.MergeInput) (*resource.Account, error) {
	var total int64
	for _, in := range inputs {
		n, err := expiry.SeqBytes(in.Segment)
		if err != nil {
			return nil, err
		}
		total += n
	}
	memory := w.openAccount(ctx, 0)
	if err := memory.Reserve(total); err != nil {
		memory.Close()
		return nil, fmt.Errorf("could not load the row numbers of %d segments: %w", len(inputs), err)
	}
	return memory, nil
}

// commits iterates over the commits in (after, last]. It keeps the archives that fit in memory.
func (w *Work) commits(ctx context.Context, memory *resource.Account, st *clusterview.State, after, last uint64) iter.Seq2[*pb.Commit, error] {
	records := map[uint64][]byte{} // compressed; a rewrite iterates once per bucket
	runs := slices.DeleteFunc(slices.Clone(st.OldCommits()), func(r *pb.CommitRun) bool { return r.Last <= after })
	all := clusterstate.AllCommits(runs, st.Commits(after), func(r *pb.CommitRun) ([]byte, error) {
		if records[r.First] != nil {
			return records[r.First], nil
		}
		res, err := w.m.cfg.Controller.ReadCommits(ctx, &pb.CommitRecordsRequest{ProtocolVersion: api.ProtocolVersion, First: r.First})
		if n := int64(len(res.GetData())); !memory.UnderPressure(n) && memory.TryReserve(n) {
			records[r.First] = res.GetData()
		}
		return res.GetData(), err
	})
	return func(yield func(*pb.Commit, error) bool) {
		all(func(c *pb.Commit, err error) bool {
			return err == nil && c.Number <= after || c.GetNumber() <= last && yield(c, err)
		})
	}
}

// verificationError marks an error about tampered rows, so that the subtask is not retried.
func verificationError(err error) error {
	if errors.As(err, new(*expiry.MismatchError)) || errors.As(err, new(*expiry.MisplacedRowError)) {
		return fmt.Errorf("%s: %w", clusterstate.RemovalRejected, err)
	}
	return err
}

// stateSyncTimeout limits the wait for the cluster view to catch up with the subtask.
const stateSyncTimeout = 20 * time.Second

// current returns a cluster state at least as recent as the subtask attempt, and the subtask's
// table.
func (w *Work) current(ctx context.Context) (*clusterview.State, *clusterview.Table, error) {
	ctx, cancel := context.WithTimeout(ctx, stateSyncTimeout)
	defer cancel()
	st, err := w.m.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= w.Attempt.Load })
	if err != nil {
		return nil, nil, fmt.Errorf("this minion could not catch up with the cluster state (log index %d): %w", w.Attempt.Load, err)
	}
	t := st.Tables[w.Attempt.Table.Id]
	if t == nil || t.Def == nil {
		return nil, nil, fmt.Errorf("table %q is not known to this minion", w.Attempt.Table.Name)
	}
	return st, t, nil
}
