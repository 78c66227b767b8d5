package dml

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// bitmapStrategy marks old rows in delete bitmaps and appends their replacements. Its queries return
// _segment and _row as their first columns.
type bitmapStrategy struct{ table *schema.Table }

func (bitmapStrategy) checkWritable(tx *txn.Txn, verb string) error { return tx.CheckNoSnapshot(verb) }

func (bitmapStrategy) checkUpdate(parsed *sql.Statement, u updateClauses) error {
	return rejectSnapshotTarget(parsed, u.target, u.verb)
}

func (s bitmapStrategy) assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error) {
	values := make([]*pg.Node, len(s.table.Schema.Fields))
	if len(set) == 0 {
		return values, nil
	}
	cols, err := syntax.ColumnsOf(parsed, s.table, set)
	if err != nil {
		return nil, err
	}
	for i, c := range cols {
		if values[c], err = assigned(set, i); err != nil {
			return nil, err
		}
	}
	return values, checkAllAssignable(s.table, values)
}

func (bitmapStrategy) tombstone() ([]*pg.Node, schema.Op, error) { return nil, schema.OpPut, nil }

func (s bitmapStrategy) prepareConflict(ctx context.Context, env *stmt.Env, p *stmt.Prepared, ins *insertPlan, n *pg.InsertStmt) (conflictHandler, error) {
	if n.OnConflictClause == nil {
		return prepareImplicitUpsert(ctx, env, p, ins, n.Relation)
	}
	return prepareConflict(ctx, env, p, s.table, n.Relation, n.OnConflictClause, nil)
}

func (bitmapStrategy) newApplier(ex *stmt.Execution, w *tableWriter) applier {
	w.deleted = &txn.RowSet{}
	return bitmapApplier{ex, w}
}

// bitmapApplier collects the positions of old rows in w.deleted.
type bitmapApplier struct {
	ex *stmt.Execution
	w  *tableWriter
}

func (a bitmapApplier) begin(verb string, set []string) {
	if verb != "DELETE" {
		a.w.collectKeys(a.ex, set)
	}
}

func (a bitmapApplier) retire(up *updatePlan, b *column.Batch) *column.Batch {
	if up.except != nil {
		b = b.Where(func(i int) bool { return !up.except.has(up.table.ID, b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) })
	}
	if up.transform != nil {
		b = up.transform(a.ex.FnCtx, b)
	}
	return a.w.deleted.Add(a.w.env.Txn.View.ClaimRows(up.table, b))
}

func (a bitmapApplier) retireMatched(m *mergePlan, b *column.Batch, clause []int) error {
	for i, c := range clause {
		if c == 0 || !m.clauses[c-1].old {
			continue
		}
		if !a.w.deleted.AddRow(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) {
			return errMergedTwice
		}
		a.w.deleted.N++
	}
	return nil
}

func (a bitmapApplier) writeMerged(_ mergeClause, rows *column.Batch) error { return a.w.add(rows) }
func (a bitmapApplier) validate() error                                     { return a.w.checkKeys(a.ex) }
func (a bitmapApplier) commit() error                                       { return a.w.finish() }
func (a bitmapApplier) close()                                              { a.w.close() }
