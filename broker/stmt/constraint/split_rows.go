package constraint

import (
	"math"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// In a temporal table with explicit periods (PERIOD), a write splits the stored rows that it partly
// overlaps. The remaining pieces of these rows are never written, so Rules.Check does not see them.

// openEndAsNull returns the input rows for the generated column expression x. If x uses both bounds
// of the valid-time period, an infinite end is replaced with NULL. Otherwise an expression such as
// end - start would fail for open-ended periods.
func openEndAsNull(t *schema.Table, x *RowExpr, rows *column.Batch) *column.Batch {
	period := t.Temporal()
	if period == nil {
		return rows
	}
	end := t.Schema.Index(period.ValidTo)
	if !slices.Contains(x.Fields, end) || !slices.Contains(x.Fields, t.Schema.Index(period.ValidFrom)) {
		return rows
	}
	in, out := rows.Cols[end], &column.Batch{N: rows.N, Cols: slices.Clone(rows.Cols)}
	out.Cols[end] = column.New(in.Type, rows.N)
	for i := range rows.N {
		if v := in.Value(i); v.I == math.MaxInt64 || v.I == math.MaxInt32 && in.Type == schema.Date {
			out.Cols[end].AppendNull()
		} else {
			out.Cols[end].Append(v)
		}
	}
	return out
}

// SplitChecks returns the CHECK constraints of the temporal table t that a stored row can come to
// violate when an overlapping write shortens its valid-time period.
func SplitChecks(t *schema.Table) (checks []schema.Check) {
	x := t.Temporal()
	if x == nil || x.ValidTo == "" {
		return nil
	}
	isBound := func(i int) bool {
		return t.Schema.Fields[i].Name == x.ValidFrom || t.Schema.Fields[i].Name == x.ValidTo
	}
	known := map[int]bool{} // ComputedOnRead parses the column's expression
	changes := func(i int) bool {
		if _, ok := known[i]; !ok {
			known[i] = isBound(i) || storedexpr.ComputedOnRead(x, &t.Schema.Fields[i])
		}
		return known[i]
	}
	for _, c := range t.Schema.Checks {
		fields := storedexpr.ReferencedFields(t.Schema, c.Expression)
		// Skip the common CHECK (start < end), which shortening a period cannot violate.
		trivial := len(fields) == 2 && isBound(fields[0]) && isBound(fields[1]) && comparesColumns(c.Expression)
		if !trivial && slices.ContainsFunc(fields, changes) {
			checks = append(checks, c)
		}
	}
	return checks
}

func comparesColumns(expression string) bool {
	n, _ := new(sql.Builder).Expression(expression) // a syntax error is reported by CompileCheck
	return n.GetAExpr().GetLexpr().GetColumnRef() != nil && n.GetAExpr().GetRexpr().GetColumnRef() != nil
}

// CheckSplitRows fails if the transaction's writes leave a row of t that violates one of checks. It
// ignores committed violations, which a NOT VALID constraint may have allowed.
func CheckSplitRows(env *stmt.Env, ex *stmt.Execution, t *schema.Table, checks []schema.Check) error {
	if _, err := RulesOf(ex.Ctx, env, t); err != nil { // authorizes the side effects of the checks
		return err
	}
	// Most tables have no violations at all, so try a plain scan first. Only if it finds a
	// violation, run the more expensive query that ignores violations which were already committed.
	if err := findViolation(env, ex, t, checks, false); sqlerr.Code(err) != sqlerr.CheckViolation {
		return err
	}
	return findViolation(env, ex, t, checks, true)
}

// selectViolations returns a query for the rows that violate a check, with or without the pending
// writes. Its columns are the index of the check, the key and the period.
func selectViolations(env *stmt.Env, b *sql.Builder, t *schema.Table, checks []schema.Check, state sql.PointKind) (q sql.Select, _ error) {
	var cases []*pg.Node
	for i, c := range checks {
		holds, err := b.Expression(c.Expression)
		if err != nil {
			return q, err
		}
		cases = append(cases, sql.Not(holds), sql.Int(int64(i)))
	}
	violated, x := sql.Case(cases...), t.Temporal()
	q = sql.Select{Columns: []*pg.Node{violated}, From: fromAllPeriods(env, b, t, "", state), Where: []*pg.Node{sql.IsNotNull(violated)}}
	for _, name := range append(slices.Clone(x.Key), x.ValidFrom, x.ValidTo) {
		q.Columns = append(q.Columns, sql.Column(name))
	}
	return q, nil
}

// findViolation returns the error for a row that violates a check. onlyNew skips committed rows.
func findViolation(env *stmt.Env, ex *stmt.Execution, t *schema.Table, checks []schema.Check, onlyNew bool) error {
	var b sql.Builder
	pending, err := selectViolations(env, &b, t, checks, sql.PointPending)
	if err != nil {
		return err
	}
	rows := pending.Node()
	if onlyNew {
		committed, err := selectViolations(env, &b, t, checks, sql.PointTime)
		if err != nil {
			return err
		}
		rows = sql.Union(false, pending, committed)
		rows.GetSelectStmt().Op = pg.SetOperation_SETOP_EXCEPT
	}
	first := sql.Select{Columns: []*pg.Node{sql.Star()}, From: []*pg.Node{sql.Subquery(rows, "violations")}, Limit: sql.Int(1)}
	return scanUnguarded(env, ex, b.Statement(first.Node()), func(found *column.Batch) error {
		name := checks[found.Cols[0].Value(0).I].Name
		return sqlerr.New(sqlerr.CheckViolation, "new row for relation %q violates check constraint %q", catalog.BaseName(t.Name), name).
			WithDetail("The statement split the period of an existing row, and the remaining part violates the constraint.").On(ErrorFields(t, "", name))
	})
}

// fromAllPeriods returns a FROM clause that reads the temporal table t over all of valid time. It
// includes the transaction's uncommitted writes if state is sql.PointPending.
func fromAllPeriods(env *stmt.Env, b *sql.Builder, t *schema.Table, alias string, state sql.PointKind) []*pg.Node {
	latest := sql.TimePoint{Kind: state, Node: sql.String("infinity")}
	times := sql.Times{System: &sql.TimeClause{From: latest, Current: true}, Valid: &sql.TimeClause{Kind: sql.TimeAll}}
	return sql.From(b.WithTimes(env.TableRef(t, alias), times))
}

// scanUnguarded runs a query on the latest rows, regardless of privileges and row policies.
func scanUnguarded(env *stmt.Env, ex *stmt.Execution, query *sql.Statement, visit func(*column.Batch) error) error {
	parsed := syntax.Unguarded(query)
	q, err := env.PlanIn(ex.Ctx, parsed, nil, true, env.Catalog())
	if err != nil {
		return err
	}
	outer := ex.Runner
	defer func() { ex.Runner = outer }()
	ex.Runner = env.OpenRunnerAt(ex, false, "", nil)
	return env.ForEachBatch(ex, &stmt.Prepared{Parsed: parsed, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}, nil, visit)
}
