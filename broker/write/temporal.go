package write

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// withOp appends the hidden operation column, set to OpPut, to temporal rows that lack it.
func withOp(t *schema.Table, rows *column.Batch) *column.Batch {
	if t.Model() != schema.ModelTemporal || len(rows.Cols) > len(t.Visible().Schema.Fields) {
		return rows
	}
	op := column.NewConst(column.IntValue(schema.Int32, int64(schema.OpPut)), rows.N)
	return &column.Batch{N: rows.N, Cols: append(slices.Clip(rows.Cols), op)}
}

// Head implements txn.CommitIndex.
func (w *Writer) Head() uint64 { return w.view.State().Head() }

// Log implements txn.CommitLog.
func (w *Writer) Log() commitlog.Log {
	return commitlog.Log{State: w.view.State(), Controller: w.ctl, Cache: w.CommitCache}
}

// Commits implements txn.CommitLog.
func (w *Writer) Commits(ctx context.Context) iter.Seq2[*pb.Commit, error] { return w.Log().All(ctx) }

// AwaitCommit implements txn.CommitLog.
func (w *Writer) AwaitCommit(ctx context.Context, number uint64) (*clusterview.State, error) {
	ctx, cancel := context.WithTimeout(ctx, visibilityTimeout)
	defer cancel()
	return w.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Head() >= number })
}

// TableAtCommit implements txn.CommitLog.
func (w *Writer) TableAtCommit(id uint32, commit uint64) (*schema.Table, error) {
	t := w.view.State().Tables[id]
	if t == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %d was concurrently dropped", id)
	}
	return t.DefAtCommit(commit)
}

// Horizons implements txn.HistoryPruner.
func (w *Writer) Horizons(t *schema.Table) (now, due *pb.Horizon) {
	st := w.view.State()
	known := st.Tables[t.ID]
	if known == nil {
		return nil, nil
	}
	return known.Horizon(), clusterstate.DueHorizon(t, time.Now(), st)
}

// KnownSince implements txn.HistoryPruner.
func (w *Writer) KnownSince(table uint32) (commit uint64, micros int64) {
	st := w.view.State()
	t := st.Tables[table]
	if t == nil || t.Horizon().GetCommit() == 0 {
		return 0, 0
	}
	commit = t.Horizon().Commit
	return commit, st.CommitMicros(commit)
}

// Erasures implements txn.HistoryPruner.
func (w *Writer) Erasures(tag *clusterstate.Tag) (all []uint64) {
	for id, t := range w.view.State().Tables {
		if tag.Covers(id) {
			all = append(all, t.Erasures(tag.Commit)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Objects implements txn.HistoryPruner.
func (w *Writer) Objects() iter.Seq[*pb.SQLObject] { return w.view.State().ObjectsAndTags() }

// AwaitErasure implements txn.HistoryPruner. It waits until the table has no running purge job. It
// does not wait for a paused job: the caller's attempt to start a new purge then fails with an
// error that names the paused job.
func (w *Writer) AwaitErasure(ctx context.Context, table uint32) error {
	_, err := w.view.WaitFor(ctx, func(st *clusterview.State) bool {
		for _, j := range st.Jobs {
			if j.Kind == "purge" && j.TableId == table && j.Status == pb.JobStatus_JOB_RUNNING {
				return false
			}
		}
		return true
	})
	return err
}

// Erased implements txn.HistoryPruner.
func (w *Writer) Erased(ctx context.Context, job uint64) (rows uint64, err error) {
	var progress struct {
		Phase string `json:"phase"`
		Rows  uint64 `json:"rowsPurged"`
	}
	st, err := w.view.WaitFor(ctx, func(st *clusterview.State) bool {
		j := st.Jobs[job]
		known := j != nil && json.Unmarshal(j.Progress, &progress) == nil
		return j == nil || j.FinishedMicros > 0 || known && progress.Phase == "DELETING"
	})
	switch j := st.Jobs[job]; {
	case err != nil:
		return 0, sqlerr.New(sqlerr.TransactionUnknown, "stopped waiting for the erasure, which continues: %w", err).WithHint("Watch the job in system.jobs.")
	case j.GetStatus() == pb.JobStatus_JOB_FAILED || j.GetStatus() == pb.JobStatus_JOB_CANCELLED:
		return 0, sqlerr.New(sqlerr.ObjectNotInState, "could not erase all rows: %s", j.Error).WithHint("Retry the statement.")
	}
	return progress.Rows, nil
}
