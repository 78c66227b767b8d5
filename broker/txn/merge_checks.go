package txn

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// MergedRows describes the blocks with Change.Merged that a commit adds to one table.
type MergedRows struct {
	Table      uint32
	Bytes      int64
	Drift      uint64 // see rowblock.SumDrift
	Rows       uint64
	Tombstones uint64 // see pb.WriteBlock
	// Contended is true if concurrent commits have invalidated an earlier check of these rows.
	Contended bool
}

// MergeCheck is the result of a successful call of Txn.CheckMerges.
type MergeCheck struct {
	// Drift is the condition under which the check still holds at the commit, or nil if it always does.
	Drift *pb.DriftLimit
	// Release must be called after the commit.
	Release func()
}

var errSumsDrifted = &api.Error{Code: clusterstate.CodeSumsDrifted}

// maxMergeChecks is how often a commit checks its merged rows before it fails with 40001.
const maxMergeChecks = 10

// checkAndSend sends a commit once its merged rows have passed CheckMerges. It checks them again if concurrent commits
// may have used up the room that the check has found.
func (tx *Txn) checkAndSend(ctx context.Context, s *WriteSet) error {
	wait := retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for checks := 1; ; checks++ {
		err := tx.checkAndSendOnce(ctx, s, checks > 1)
		if !errors.Is(err, errSumsDrifted) || checks == maxMergeChecks || !retry.Sleep(ctx, wait.Next()) {
			return err
		}
	}
}

func (tx *Txn) checkAndSendOnce(ctx context.Context, s *WriteSet, contended bool) error {
	var limits []*pb.DriftLimit
	merged := s.mergedRows()
	for _, table := range slices.Sorted(maps.Keys(merged)) { // a fixed order prevents deadlocks
		rows := merged[table]
		rows.Contended = contended
		check, err := tx.CheckMerges(ctx, s, rows)
		if err != nil {
			return unsentError{err}
		}
		defer check.Release()
		if check.Drift != nil {
			limits = append(limits, check.Drift)
		}
	}
	return tx.sendCommitWithRebases(ctx, s, limits)
}

// mergedRows sums up the blocks with Change.Merged by table ID.
func (s *WriteSet) mergedRows() map[uint32]MergedRows {
	byTable := map[uint32]MergedRows{}
	for i := range s.changes {
		if c := &s.changes[i]; c.Merged {
			sum := byTable[c.Table]
			byTable[c.Table] = MergedRows{
				Table: c.Table, Bytes: sum.Bytes + int64(c.Block.Bytes), Drift: sum.Drift + c.Block.SumDrift,
				Rows: sum.Rows + c.Block.Rows, Tombstones: sum.Tombstones + c.Block.Tombstones,
			}
		}
	}
	return byTable
}
