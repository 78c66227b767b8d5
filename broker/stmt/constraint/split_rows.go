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

// A write to a PERIOD table splits the stored rows that it partly covers. Their remainders are never
// written, so Rules.Check does not see them.

// openEndAsNull returns the input of generation expression x. If x uses both bounds of a period, it
// sees an open end as NULL. Otherwise the length of an open period would be an error.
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

// SplitChecks returns the CHECK constraints of t that a row can violate when its period is shortened.
func SplitChecks(t *schema.Table) (checks []schema.Check) {
	x := t.Temporal()
	if x == nil || x.ValidTo == "" {
		return nil
	}
	isBound := func(i int) bool {
		return t.Schema.Fields[i].Name == x.ValidFrom || t.Schema.Fields[i].Name == x.ValidTo
	}
	changes := func(i int) bool { return isBound(i) || storedexpr.ComputedOnRead(x, &t.Schema.Fields[i]) }
	for _, c := range t.Schema.Checks {
		fields := storedexpr.ReferencedFields(t.Schema, c.Expression)
		// The common CHECK (start < end) holds for every period.
		trivial := len(fields) == 2 && isBound(fields[0]) && isBound(fields[1]) && comparesColumns(c.Expression)
		if !trivial && slices.ContainsFunc(fields, changes) {
			checks = append(checks, c)
		}
	}
	return checks
}

func comparesColumns(expression string) bool {
	n, _ := new(sql.Builder).Expression(expression) // CompileCheck reports the error
	return n.GetAExpr().GetLexpr().GetColumnRef() != nil && n.GetAExpr().GetRexpr().GetColumnRef() != nil
}

// CheckSplitRows fails if a row of t violates one of checks, given the transaction's writes.
func CheckSplitRows(env *stmt.Env, r *stmt.Execution, t *schema.Table, checks []schema.Check) error {
	if _, err := RulesOf(r.Ctx, env, t); err != nil { // authorizes the side effects of the checks
		return err
	}
	var b sql.Builder
	var cases []*pg.Node
	for i, c := range checks {
		holds, err := b.Expression(c.Expression)
		if err != nil {
			return err
		}
		cases = append(cases, sql.Not(holds), sql.Int(int64(i)))
	}
	pending := sql.TimePoint{Kind: sql.PointPending, Node: sql.String("infinity")}
	times := sql.Times{System: &sql.TimeClause{From: pending, Current: true}, Valid: &sql.TimeClause{Kind: sql.TimeAll}}
	violated := sql.Case(cases...)
	parsed := syntax.Unguarded(b.Statement(sql.Select{
		Columns: []*pg.Node{violated}, From: sql.From(b.WithTimes(env.TableRef(t, ""), times)),
		Where: []*pg.Node{sql.IsNotNull(violated)}, Limit: sql.Int(1),
	}.Node()))
	q, err := env.PlanIn(r.Ctx, parsed, nil, true, env.Catalog())
	if err != nil {
		return err
	}
	outer := r.Runner
	defer func() { r.Runner = outer }()
	r.Runner = env.OpenRunnerAt(r, false, "", nil)
	return env.ForEachBatch(r, &stmt.Prepared{Parsed: parsed, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}, nil, func(found *column.Batch) error {
		name := checks[found.Cols[0].Value(0).I].Name
		return sqlerr.New(sqlerr.CheckViolation, "new row for relation %q violates check constraint %q", catalog.BaseName(t.Name), name).
			WithDetail("The failing row is the remainder of a row whose period was split.").On(ErrorFields(t, "", name))
	})
}
