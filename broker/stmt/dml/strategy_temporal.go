package dml

import (
	"context"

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
		return
	}
	up.resumeAt = period.To.Node
	if up.op == schema.OpDelete {
		up.op = schema.OpClose
	}
}

// selectResumed adds the outputs for the rows that restore the old values at the end of the FOR PORTION OF
// period, followed by whether the stored row needs one. Only a FORWARD temporal table needs them: its rows have
// no explicit end and stay valid until the next version of their key, so the change would otherwise outlast the
// period. A separate query could select other rows, for example because of a volatile condition.
func (up *updatePlan) selectResumed(ctx context.Context, env *stmt.Env, name string, sel *pg.SelectStmt, types *[]schema.Type) (err error) {
	own, values := &pg.SelectStmt{}, make([]*pg.Node, len(up.table.Schema.Fields))
	values[up.table.Schema.Index(up.table.Temporal().ValidFrom)] = up.resumeAt
	up.resumed = selectRow(up.table, name, own, values)
	up.resumed.placeOutputs(own, len(sel.TargetList), types)
	outlasts := sql.Op(syntax.InternalColumn(name, "_valid_to"), ">", up.resumeAt)
	sel.TargetList = append(append(sel.TargetList, own.TargetList...), syntax.ResTarget(outlasts))
	up.resumed.rules, err = constraint.RulesOf(ctx, env, up.table)
	return err
}

// writeResumed passes the rows that selectResumed has planned for the rows in found to w.
func (up *updatePlan) writeResumed(ex *stmt.Execution, w *tableWriter, found *column.Batch) error {
	outlasts := found.Cols[len(found.Cols)-1]
	if found = found.Where(func(i int) bool { return !outlasts.IsNull(i) && outlasts.Value(i).I != 0 }); found.N == 0 {
		return nil
	}
	rows, err := up.resumed.buildRows(ex.FnCtx, found)
	if err != nil {
		return err
	}
	return w.add(rows)
}
