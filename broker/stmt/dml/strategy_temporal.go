package dml

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// temporalStrategy changes a temporal table by appending versions. A new version overrides the
// older versions of its key during its valid-time period.
type temporalStrategy struct{ versionedStrategy }

func (s temporalStrategy) tombstone() ([]*pg.Node, schema.Op, error) {
	return make([]*pg.Node, len(s.table.Schema.Fields)), schema.OpDelete, nil
}

func (s temporalStrategy) checkUpdate(parsed *sql.Statement, u updateClauses) error {
	if times := parsed.TimesOf(u.target); times != nil && (!times.Portion || times.System != nil) {
		return sqlerr.New(sqlerr.SyntaxError,
			"the only time clause allowed in %s is FOR PORTION OF VALID_TIME", u.verb).At(times.At).
			WithHint("Use FOR PORTION OF VALID_TIME FROM a TO b to choose the period to change.")
	} else if times != nil && s.table.Temporal().SystemOnly() {
		return sqlerr.New(sqlerr.WrongObjectType, "cannot use FOR PORTION OF because table %q has no valid time", u.target.Relname).At(times.At)
	} else if times != nil && times.Period != "" && times.Period != s.table.Temporal().PeriodName {
		return sqlerr.New(sqlerr.UndefinedObject, "period %q of table %q does not exist", times.Period, u.target.Relname).At(times.At)
	}
	return nil
}

func (s temporalStrategy) assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error) {
	return s.assign(parsed, set, make([]*pg.Node, len(s.table.Schema.Fields)), func(int, int) error { return nil })
}

// clip rewrites values, the expressions of the new versions, so that their valid time is limited to
// the FOR PORTION OF period. name is the table's alias.
func (up *updatePlan) clip(period *sql.TimeClause, name string, values []*pg.Node) {
	valid := up.table.Temporal()
	values[up.table.Schema.Index(valid.ValidFrom)] = sql.Greatest(syntax.InternalColumn(name, valid.ValidFrom), period.From.Node)
	if !valid.Forward {
		values[up.table.Schema.Index(valid.ValidTo)] = sql.Least(syntax.InternalColumn(name, valid.ValidTo), period.To.Node)
	} else if up.op == schema.OpDelete {
		up.op = schema.OpClose
	}
}

// planResumed plans the rows that restore the old values at the end of the FOR PORTION OF period.
// Only a FORWARD temporal table needs them: its rows have no explicit end and stay valid until the
// next version of their key, so the change would otherwise outlast the period. found is the query
// that selects the rows to update or delete.
func (up *updatePlan) planResumed(ctx context.Context, env *stmt.Env, p *stmt.Prepared, period *sql.TimeClause, name string, found *pg.SelectStmt) (err error) {
	valid := up.table.Temporal()
	if !valid.Forward {
		return nil
	}
	sel := &pg.SelectStmt{WithClause: found.WithClause, FromClause: found.FromClause}
	sel.WhereClause = sql.And(found.WhereClause, sql.Op(syntax.InternalColumn(name, "_valid_to"), ">", period.To.Node))
	values, types := make([]*pg.Node, len(up.table.Schema.Fields)), slices.Clone(p.ParamTypes)
	values[up.table.Schema.Index(valid.ValidFrom)] = period.To.Node
	up.resumed = selectRow(up.table, name, sel, values)
	up.resumed.placeOutputs(sel, 0, &types)
	if up.resumed.rules, err = constraint.RulesOf(ctx, env, up.table); err != nil {
		return err
	}
	up.resumed.query, err = planSource(ctx, env, p, sel, types, nil, up.resumed)
	return err
}

// writeResumed appends the rows that restore the old values at the end of the FOR PORTION OF period
// (see planResumed). They follow the rows that w has already received.
func (up *updatePlan) writeResumed(ex *stmt.Execution, w *tableWriter, params []column.Value) error {
	// Flush before changing w.op, because all rows of a block have the same operation.
	if err := w.flush(); err != nil {
		return err
	}
	w.op, w.retained = schema.OpPut, nil
	return up.forEachTarget(w.env, ex, up.resumed.query, up.resumed, params, func(b *column.Batch) error {
		out, err := up.resumed.buildRows(ex.FnCtx, b)
		if err != nil {
			return err
		}
		return w.add(out)
	})
}
