package dml

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// Drivers send a batch as a pipeline of executions of one INSERT … VALUES. In a transaction, these
// run as one multi-row INSERT, so that they share their key lookups and add one change to the write
// set. If the multi-row statement fails, it has written nothing and is split, until the failing
// execution runs alone and reports its own error.
//
// INVARIANT: if the multi-row statement succeeds, the executions would have succeeded one by one,
// with the same results. canBatch admits only such statements.

// maxBatchRows limits the rows of a batch.
const maxBatchRows = 8192

// canBatch reports whether no execution of the statement can observe an earlier one, other than by a
// conflict on a unique key.
func (ins *insertPlan) canBatch(env *stmt.Env, n *pg.InsertStmt) bool {
	t := ins.table
	if ins.values == nil || t.Model().Versioned() || env.Txn.Temps.Of(t) != nil || ins.rules.HasPolicy() || ins.rules.ReadsSequences() ||
		slices.ContainsFunc(t.Schema.ForeignKeys, func(f schema.ForeignKey) bool { return f.Table == "" }) {
		return false
	}
	observes := func(p *stmt.Prepared) bool { return p != nil && (p.Query.ReadsTables() || p.Query.Volatile) }
	// RETURNING and DO UPDATE run once for the whole batch, so they cannot have parameters.
	hasParams := func(x *pg.Node) bool { return len(sqltree.Params(x)) > 0 }
	if observes(ins.values.exprs) || ins.returning != nil && (observes(ins.returning.query) || slices.ContainsFunc(n.ReturningClause.Exprs, hasParams)) {
		return false
	}
	c, _ := ins.conflict.(*onConflict)
	switch {
	case c == nil || c.update == nil:
		return true
	case len(t.Schema.UniqueIndexes) > 0 || c.update.rows.rules.HasPolicy() || c.update.query.Query.Volatile || len(c.update.query.Query.Repeated) > 0:
		return false
	case c.implicit != nil:
		return len(t.Keys()) == 1
	}
	return !hasParams(&pg.Node{Node: &pg.Node_OnConflictClause{OnConflictClause: n.OnConflictClause}}) && c.keepsKeys(t, n.OnConflictClause.TargetList)
}

// keepsKeys reports whether DO UPDATE leaves all unique keys unchanged. Sink connectors assign every
// column from EXCLUDED, which changes nothing for the columns of the conflict target.
func (c *onConflict) keepsKeys(t *schema.Table, set []*pg.Node) bool {
	for _, name := range c.update.set {
		inKey := func(u schema.Unique) bool { return slices.Contains(u.Columns, name) }
		copies := func(n *pg.Node) bool { return n.GetResTarget().GetName() == name && copiesExcluded(n.GetResTarget()) }
		if slices.ContainsFunc(t.Keys(), inKey) && !(inKey(c.keys[0]) && slices.ContainsFunc(set, copies)) {
			return false
		}
	}
	return true
}

// runBatch runs the statement together with its next executions in the client's pipeline. done is
// false if the statement has to run alone.
func (ins *insertPlan) runBatch(env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) (done bool, _ error) {
	pipeline := ex.Pipeline
	if !ins.batchable || pipeline == nil || pipeline.Prepared.Value() != p || !env.Txn.IsOpen() {
		return false, nil
	}
	limit := maxBatchRows / len(ins.values.rows)
	if pipeline.Size > 0 {
		limit = min(limit, pipeline.Size)
	}
	executions := append([][]column.Value{params}, pipeline.Following(limit-1)...)
	for n := len(executions); n > 1; n /= 2 {
		origins, err := ins.run(env, ex, executions[:n]...)
		if err == nil {
			pipeline.Size = 2 * max(n, pipeline.Size/2)
			for _, b := range ex.Batches {
				pipeline.OutcomeBytes += txn.BatchSize(b)
			}
			pipeline.Outcomes = ins.outcomes(n, origins, ex.Batches)
			pipeline.Deliver(ex)
			return true, nil
		}
		if ex.Ctx.Err() != nil {
			return true, err
		}
		pipeline.Size = max(n/2, 2)
	}
	return false, nil
}

// outcomes divides the written rows of a batch, and the result of RETURNING, among its n executions.
func (ins *insertPlan) outcomes(n int, origins []origin, returned []*column.Batch) []stmt.Outcome {
	width, counts := len(ins.values.rows), make([]int, n)
	for _, o := range origins {
		counts[o.input/width]++
	}
	for i := 1; i < len(returned); i++ {
		returned[0].Extend(returned[i])
	}
	out, from := make([]stmt.Outcome, n), 0
	for i, count := range counts {
		if origins == nil {
			count = width
		}
		if out[i].Tag = insertTag(int64(count)); count > 0 && ins.returning != nil {
			out[i].Rows = []*column.Batch{returned[0].Slice(from, from+count)}
		}
		from += count
	}
	return out
}
