package dml

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// mergePlan is a prepared MERGE. One query left-joins the source to the target, and computes the
// matching WHEN clause and its values for each row.
type mergePlan struct {
	table *schema.Table
	// catalogIndex is the Raft log index of the catalog at planning time. The commit uses it to
	// detect a foreign key that was added later.
	catalogIndex uint64
	// query joins the source to the target. It returns the target row's position (_segment, _row),
	// the number of the WHEN clause that applies, and the column values of every clause.
	query   *stmt.Prepared
	clauses []mergeClause
	// oldReferences is the index of the query's first output from selectOldReferences.
	oldReferences int
}

// mergeClause is the action of a WHEN clause.
type mergeClause struct {
	old  bool        // the action updates or deletes the target row
	rows *insertPlan // builds the row to write, or nil
	op   schema.Op   // in a temporal table, whether the written row is a new version or a tombstone
}

// PrepareMerge prepares MERGE.
func PrepareMerge(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.MergeStmt) error {
	if len(n.ReturningClause.GetExprs()) > 0 {
		return sqlerr.Unsupported("MERGE with RETURNING")
	}
	if err := rejectSnapshotTarget(p.Parsed, n.Relation, "MERGE"); err != nil {
		return err
	}
	known := env.Txn.CatalogIndex()
	needs := map[pg.CmdType]access.Privileges{pg.CmdType_CMD_INSERT: access.Insert, pg.CmdType_CMD_UPDATE: access.Update, pg.CmdType_CMD_DELETE: access.Delete}
	var need access.Privileges
	for _, w := range n.MergeWhenClauses {
		need |= needs[w.GetMergeWhenClause().CommandType]
	}
	t, err := ResolveTarget(ctx, env, p, n.Relation, cmp.Or(need, access.Select), nil)
	if err != nil {
		return err
	}
	if need.Has(access.Insert) && t.Model() == schema.ModelUpsert {
		// An inserted row supersedes the stored row with its key, even if ON did not match that row.
		if t, err = ResolveTarget(ctx, env, p, n.Relation, need|access.Update, nil); err != nil {
			return err
		}
	}
	if err := checkMerge(t); err != nil {
		return err
	}
	m, name := &mergePlan{table: t, catalogIndex: known}, syntax.AliasOrName(n.Relation)
	types := slices.Clone(p.DeclaredTypes)
	var which []*pg.Node
	var values [][]*pg.Node
	exhausted := map[pg.MergeMatchKind]bool{}
	for i, w := range n.MergeWhenClauses {
		const bytesPerColumn = 2 << 10 // a clause expands to a CASE expression for each column of the table
		if err := cmp.Or(env.Planning.Canceled(), env.Planning.Memory.Reserve(bytesPerColumn*int64(len(t.Schema.Fields)))); err != nil {
			return err
		}
		c := qualifyWithSource(w.GetMergeWhenClause(), n.SourceRelation, t.Schema)
		if exhausted[c.MatchKind] {
			return sqlerr.New(sqlerr.SyntaxError, "unreachable WHEN clause specified after unconditional WHEN clause")
		}
		exhausted[c.MatchKind] = c.Condition == nil
		cond, err := whenCondition(c, syntax.InternalColumn(name, m.presenceColumn()))
		if err != nil {
			return err
		}
		which = append(which, cond, sql.Int(int64(i+1)))
		list, err := m.clause(ctx, env, p, name, c, &types)
		if err != nil {
			return err
		}
		values = append(values, list)
	}
	var targets []*insertPlan
	for _, c := range m.clauses {
		targets = append(targets, c.rows)
	}
	sel := m.selectChanges(n, sql.Case(which...), values)
	if m.query, err = planSource(ctx, env, p, sel, types, nil, targets...); err != nil {
		return err
	}
	hasCondition := func(w *pg.Node) bool { return w.GetMergeWhenClause().Condition != nil }
	if m.query.Query.Volatile && slices.ContainsFunc(n.MergeWhenClauses, hasCondition) {
		// Every output repeats the conditions. The copies of a volatile condition would disagree, and the row
		// would get NULL in some columns, so a subquery chooses the clause once.
		const alias = "~when"
		chosen := sql.Select{Columns: []*pg.Node{sql.As(sql.Case(which...), alias)}}.As(alias)
		chosen.GetRangeSubselect().Lateral = true
		sel = m.selectChanges(n, syntax.InternalColumn(alias, alias), values)
		sel.FromClause = append(sel.FromClause, chosen)
		if m.query, err = planSource(ctx, env, p, sel, m.query.ParamTypes, nil, targets...); err != nil {
			return err
		}
	}
	p.ParamTypes, p.Statement = m.query.ParamTypes, m
	return nil
}

// selectChanges returns the syntax of m.query. clause computes the number of the WHEN clause that applies, and
// values holds the expressions of each clause.
func (m *mergePlan) selectChanges(n *pg.MergeStmt, clause *pg.Node, values [][]*pg.Node) *pg.SelectStmt {
	name := syntax.AliasOrName(n.Relation)
	sel := &pg.SelectStmt{WithClause: n.WithClause, TargetList: append(selectPosition(name), syntax.ResTarget(clause))}
	if m.table.Model() == schema.ModelTemporal {
		// Select placeholders for the segment and row number. A temporal table is append-only, so
		// its rows are never deleted by position.
		sel.TargetList[0], sel.TargetList[1] = syntax.ResTarget(sql.Int(0)), syntax.ResTarget(sql.Int(0))
	}
	for i, list := range values {
		for _, v := range list {
			sel.TargetList = append(sel.TargetList, syntax.ResTarget(sql.Case(sql.Equal(clause, sql.Int(int64(i+1))), v)))
		}
	}
	m.oldReferences = len(sel.TargetList)
	sel.TargetList = append(sel.TargetList, selectOldReferences(m.table, name)...)
	sel.FromClause = sql.LeftJoin(n.SourceRelation, n.Relation, n.JoinCondition)
	return sel
}

// qualifyWithSource rewrites a WHEN NOT MATCHED clause so that column names which also exist in the target
// are qualified with the source's alias. Such a clause has no target row, so the names can only
// mean the source.
func qualifyWithSource(c *pg.MergeWhenClause, source *pg.Node, table *schema.Schema) *pg.MergeWhenClause {
	name := aliasOf(source)
	if c.MatchKind != pg.MergeMatchKind_MERGE_WHEN_NOT_MATCHED_BY_TARGET || name == "" {
		return c
	}
	both := func(column string) bool { return table.Index(column) >= 0 }
	out := &pg.MergeWhenClause{MatchKind: c.MatchKind, CommandType: c.CommandType, Override: c.Override, TargetList: c.TargetList}
	if c.Condition != nil {
		out.Condition = sqltree.Qualify(c.Condition, name, both)
	}
	for _, v := range c.Values {
		out.Values = append(out.Values, sqltree.Qualify(v, name, both))
	}
	return out
}

// aliasOf returns the alias or table name of a FROM item, or "" for a join.
func aliasOf(n *pg.Node) string {
	switch f := n.Node.(type) {
	case *pg.Node_RangeVar:
		return syntax.AliasOrName(f.RangeVar)
	case *pg.Node_RangeSubselect:
		return f.RangeSubselect.Alias.GetAliasname()
	case *pg.Node_RangeFunction:
		return f.RangeFunction.Alias.GetAliasname()
	}
	return ""
}

// presenceColumn returns the name of a target column that is never NULL in a stored row. After the left
// join, it is NULL exactly for the source rows without a match.
func (m *mergePlan) presenceColumn() string {
	if m.table.Model() == schema.ModelTemporal {
		return "_valid_from"
	}
	return "_row"
}

// whenCondition returns the full condition of a WHEN clause, including the MATCHED or NOT MATCHED test.
// present is an expression that is NULL if the source row has no match.
func whenCondition(c *pg.MergeWhenClause, present *pg.Node) (*pg.Node, error) {
	switch c.MatchKind {
	case pg.MergeMatchKind_MERGE_WHEN_NOT_MATCHED_BY_TARGET:
		return sql.And(sql.IsNull(present), c.Condition), nil
	case pg.MergeMatchKind_MERGE_WHEN_NOT_MATCHED_BY_SOURCE:
		return nil, sqlerr.Unsupported("WHEN NOT MATCHED BY SOURCE").WithHint("Use DELETE … WHERE NOT EXISTS instead.")
	}
	return sql.And(sql.IsNotNull(present), c.Condition), nil
}

// clause plans the action of a WHEN clause, and returns the expressions that the query must compute
// for it.
func (m *mergePlan) clause(ctx context.Context, env *stmt.Env, p *stmt.Prepared, name string, c *pg.MergeWhenClause, types *[]schema.Type) ([]*pg.Node, error) {
	up, sel := &updatePlan{verb: "UPDATE", table: m.table}, &pg.SelectStmt{}
	switch c.CommandType {
	case pg.CmdType_CMD_NOTHING:
		m.clauses = append(m.clauses, mergeClause{})
		return nil, nil
	case pg.CmdType_CMD_UPDATE, pg.CmdType_CMD_DELETE:
		if c.CommandType == pg.CmdType_CMD_DELETE {
			up.verb = "DELETE"
		}
		values, err := up.assign(p.Parsed, c.TargetList)
		if err != nil {
			return nil, err
		}
		if err := cmp.Or(checkAllAssignable(m.table, values), up.checkMergeable(env)); err != nil {
			return nil, err
		}
		if values == nil {
			m.clauses = append(m.clauses, mergeClause{old: true})
			return nil, nil
		}
		up.rows = selectRow(m.table, name, sel, values)
	default:
		cols, err := syntax.ColumnsOf(p.Parsed, m.table, c.TargetList)
		if err != nil {
			return nil, err
		}
		if err := checkCount(len(c.Values), len(cols), len(c.TargetList) > 0 && len(c.Values) > 0, -1); err != nil {
			return nil, err
		}
		up.rows = &insertPlan{table: m.table, from: make([]int, len(m.table.Schema.Fields))}
		for i := range up.rows.from {
			at := slices.Index(cols[:len(c.Values)], i)
			if up.rows.from[i] = -1; at >= 0 && c.Values[at].GetSetToDefault() == nil {
				up.rows.from[i] = len(sel.TargetList)
			}
			if err := up.rows.identity(i, c.Override); err != nil {
				return nil, err
			}
			if up.rows.from[i] >= 0 {
				sel.TargetList = append(sel.TargetList, syntax.ResTarget(c.Values[at]))
			}
		}
	}
	// Find the index of this clause's first output column. It follows the segment, the row number,
	// the clause number and the values of the earlier clauses.
	first := 3
	for _, before := range m.clauses {
		for _, from := range before.rows.sources() {
			if from >= 0 {
				first++
			}
		}
	}
	up.rows.placeOutputs(sel, first, types)
	does := mergeClause{old: c.CommandType != pg.CmdType_CMD_INSERT, rows: up.rows, op: up.op}
	if c.CommandType != pg.CmdType_CMD_DELETE {
		var err error
		if up.rows.rules, err = constraint.RulesForWriter(ctx, env, m.table); err != nil {
			return nil, err
		}
	}
	m.clauses = append(m.clauses, does)
	values := make([]*pg.Node, len(sel.TargetList))
	for i, n := range sel.TargetList {
		values[i] = n.GetResTarget().Val
	}
	return values, nil
}

// Execute implements stmt.Statement.
func (m *mergePlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := strategyOf(m.table).checkWritable(env.Txn, "MERGE"); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	return env.Retry(ex, p, []uint32{m.table.ID}, func(w stmt.Statement) error { return w.(*mergePlan).once(env, ex, params) })
}

func (m *mergePlan) once(env *stmt.Env, ex *stmt.Execution, params []column.Value) error {
	w := newTableWriter(ex.Ctx, ex.Memory, env, m.table)
	w.catalogIndex = m.catalogIndex
	a := strategyOf(m.table).newApplier(ex, w)
	defer a.close()
	a.begin("MERGE", nil)
	n, err := m.collect(ex, a, w, params)
	if err == nil {
		err = a.validate()
	}
	if err != nil {
		return err
	}
	ex.Tag = "MERGE " + strconv.FormatInt(n, 10)
	return a.commit()
}

var errMergedTwice = sqlerr.New(sqlerr.CardinalityViolation, "MERGE command cannot affect row a second time").
	WithHint("Ensure that not more than one source row matches any one target row.")

// clausesOf returns the 1-based clause number of each row, or 0 if no clause applies.
func clausesOf(b *column.Batch) []int {
	clause := make([]int, b.N)
	for i := range clause {
		if x := b.Cols[2].Value(i); !x.Null {
			clause[i] = int(x.I)
		}
	}
	return clause
}

// collect runs the query that joins source and target, passes the resulting changes to the applier
// a, and returns the number of affected rows.
func (m *mergePlan) collect(ex *stmt.Execution, a applier, w *tableWriter, params []column.Value) (n int64, err error) {
	err = w.env.ForEachBatch(ex, m.query, params, func(b *column.Batch) error {
		clause := clausesOf(b)
		if err := a.retireMatched(m, b, clause); err != nil {
			return err
		}
		for c, action := range m.clauses {
			of := b.Where(func(i int) bool { return clause[i] == c+1 })
			if action.old || action.rows != nil {
				n += int64(of.N)
			}
			if action.rows == nil || of.N == 0 {
				continue
			}
			rows, err := action.rows.buildRows(ex.FnCtx, of)
			if err != nil {
				return err
			}
			if action.old {
				w.refs.NoteUpdated(of.Cols[m.oldReferences:], rows)
			}
			if err := a.writeMerged(action, rows); err != nil {
				return err
			}
		}
		return nil
	})
	return n, err
}
