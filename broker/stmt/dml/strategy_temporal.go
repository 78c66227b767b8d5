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
		return sqlerr.New(sqlerr.SyntaxError, "the only time clause allowed in %s is FOR PORTION OF VALID_TIME", u.verb).At(times.At).WithHint("Use FOR PORTION OF VALID_TIME FROM a TO b to choose the period to change.")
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
func (x *updatePlan) clip(period *sql.TimeClause, name string, values []*pg.Node) {
	valid := x.table.Temporal()
	values[x.table.Schema.Index(valid.ValidFrom)] = sql.Greatest(syntax.InternalColumn(name, valid.ValidFrom), period.From.Node)
	if !valid.Forward {
		values[x.table.Schema.Index(valid.ValidTo)] = sql.Least(syntax.InternalColumn(name, valid.ValidTo), period.To.Node)
	} else if x.op == schema.OpDelete {
		x.op = schema.OpClose
	}
}

// planResumed plans the rows that restore the old values at the end of the FOR PORTION OF period.
// Only a FORWARD temporal table needs them: its rows have no explicit end and stay valid until the
// next version of their key, so the change would otherwise outlast the period. found is the query
// that selects the rows to update or delete.
func (x *updatePlan) planResumed(ctx context.Context, env *stmt.Env, p *stmt.Prepared, period *sql.TimeClause, name string, found *pg.SelectStmt) (err error) {
	valid := x.table.Temporal()
	if !valid.Forward {
		return nil
	}
	sel := &pg.SelectStmt{WithClause: found.WithClause, FromClause: found.FromClause}
	sel.WhereClause = sql.And(found.WhereClause, sql.Op(syntax.InternalColumn(name, "_valid_to"), ">", period.To.Node))
	values, types := make([]*pg.Node, len(x.table.Schema.Fields)), slices.Clone(p.ParamTypes)
	values[x.table.Schema.Index(valid.ValidFrom)] = period.To.Node
	x.resumed = selectRow(x.table, name, sel, values)
	x.resumed.placeOutputs(sel, 0, &types)
	if x.resumed.rules, err = constraint.RulesOf(ctx, env, x.table); err != nil {
		return err
	}
	x.resumed.query, err = planSource(ctx, env, p, sel, types, nil, x.resumed)
	return err
}

// writeResumed appends the rows that restore the old values at the end of the FOR PORTION OF period
// (see planResumed). They follow the rows that k has already received.
func (x *updatePlan) writeResumed(r *stmt.Execution, k *tableWriter, params []column.Value) error {
	// Flush before changing k.op, because all rows of a block have the same operation.
	if err := k.flush(); err != nil {
		return err
	}
	k.op, k.retained = schema.OpPut, nil
	return x.forEachTarget(k.env, r, x.resumed.query, x.resumed, params, func(b *column.Batch) error {
		out, err := x.resumed.buildRows(r.FnCtx, b)
		if err != nil {
			return err
		}
		return k.add(out)
	})
}
