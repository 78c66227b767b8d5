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
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// MergedRows describes the blocks with Change.Merged that a commit adds to one table.
type MergedRows struct {
	Table      uint32
	Bytes      int64
	Drift      uint64 // see rowblock.SumDrift
	Rows       uint64
	Tombstones uint64 // see pb.WriteBlock
	LongValues bool   // see MergesLongValues
	// Contended is true if concurrent commits have invalidated an earlier check of these rows.
	Contended bool
}

// longValueBytes is the size from which a value can make a merged row much larger. Shorter values add less than
// segment.MaxInheritedBytes even if they fill all columns.
const longValueBytes = 16 << 10

// MergesLongValues reports whether rows have a long string or array that later versions of its key can inherit. A commit
// of such rows needs Txn.CheckMerges with any strategy. Other commits, such as most bulk loads, are spared its cost.
func MergesLongValues(t *schema.Table, rows *column.Batch) bool {
	if !t.MergesRows() || !t.Config.Upsert.Partial {
		return false
	}
	for _, v := range rows.Cols {
		if kind := v.Kind(); kind != schema.KindBytes && kind != schema.KindList {
			continue
		}
		for i := range rows.N {
			if v.Value(i).VariableBytes() >= longValueBytes {
				return true
			}
		}
	}
	return false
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
				Rows: sum.Rows + c.Block.Rows, Tombstones: sum.Tombstones + c.Block.Tombstones, LongValues: sum.LongValues || c.LongValues,
			}
		}
	}
	return byTable
}
