package sqlbind

import (
	"fmt"
	"slices"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A live materialized view with its own retention stores the groups of expired rows in a table that has
// one column for each grouping key, followed by one for the state of each aggregate. The view
//
//	SELECT k, avg(v) FROM t GROUP BY k
//
// is read as
//
//	SELECT k, combine avg(state)
//	FROM (SELECT k, partial avg(v) AS state FROM t GROUP BY k UNION ALL SELECT k, state FROM frozen) GROUP BY k
//
// The first operand of the union, limited to the expiring segments, also produces the frozen rows.

// rollup is the bound query of such a view.
type rollup struct {
	query *logical.Query
	body  *logical.SelectBody
	base  *logical.Relation
	where []plan.Expr
	keys  []plan.Expr
	aggs  []*logical.AggExpr
}

// rollupClauses are the clauses that work on merged groups as they do on the original ones.
const rollupClauses = logical.ClauseGrouping | logical.ClauseHaving | logical.ClauseOrderBy | logical.ClauseLimit | logical.ClauseOffset |
	logical.ClauseWindow | logical.ClauseQualify | logical.ClauseDistinct | logical.ClauseDistinctOn

func cannotFreeze(reason string) *sqlerr.Error {
	return sqlerr.New(sqlerr.FeatureNotSupported, "a live materialized view with its own retention %s", reason)
}

// rollup binds the query of a view, and checks that its groups can be stored.
func (b *binder) rollup(sel *pg.SelectStmt) (*rollup, error) {
	b.opt.ExactFloatSums = false // every session must compute the states as the one that stored them did
	q, err := b.pinnedQuery(sel)
	if err != nil {
		return nil, err
	}
	body := q.SelectWith(rollupClauses)
	if body == nil || len(body.From.Items) != 1 || len(body.GroupBy) == 0 {
		return nil, cannotFreeze("must be a plain GROUP BY query on one table")
	}
	item, ok := body.From.Items[0].(*logical.RelItem)
	if !ok || item.Rel.Table == nil || item.Rel.Table.Table == nil || item.Rel.Table.Offline != nil {
		return nil, cannotFreeze("must directly read one table, which cannot be a hybrid table")
	}
	nested := false
	logical.EachQueryExpr(q, func(e plan.Expr) {
		_, isSubquery := e.(*logical.SubqueryExpr)
		nested = nested || isSubquery
	})
	if nested {
		return nil, cannotFreeze("cannot have a subquery")
	}
	r := &rollup{query: q, body: body, base: item.Rel, where: slices.Clone(body.From.Where), keys: body.GroupBy, aggs: body.Aggregates()}
	for _, e := range append(r.inputs(), r.keys...) {
		if !norm.Reproducible(e) {
			return nil, cannotFreeze("cannot depend on the session or the current time").WithDetail("The value of %s can change.", plan.ExprString(e)).
				WithHint("To group a timestamptz, use time_bucket, date_trunc or AT TIME ZONE.")
		}
	}
	return r, nil
}

// inputs returns the expressions, other than the keys, that are evaluated for each row of the base table.
func (r *rollup) inputs() []plan.Expr {
	out := slices.Clone(r.where)
	for _, a := range r.aggs {
		a.Call.EachExpr(func(e plan.Expr) { out = append(out, e) })
	}
	return out
}

// partial returns the query that computes the keys and states from the base table.
func (r *rollup) partial() *logical.Query {
	body := &logical.SelectBody{From: r.body.From, Grouped: true, GroupBy: slices.Clone(r.keys)}
	for i, k := range r.keys {
		body.Targets = append(body.Targets, logical.Target{Name: fmt.Sprint("key_", i+1), Expr: k})
	}
	for i, a := range r.aggs {
		state := *a
		state.Call.Spec, state.Typ = a.Call.Spec.Partial(), schema.Bytea
		body.Targets = append(body.Targets, logical.Target{Name: fmt.Sprint("aggregate_state_", i+1), Expr: &state})
	}
	q := &logical.Query{Body: body}
	for _, t := range body.Targets {
		q.Cols = append(q.Cols, logical.OutputColumn{Name: t.Name, Typ: t.Expr.Type()})
	}
	return q
}

// freeze binds the query that returns new rows for the table of frozen groups. Its keys are named after
// the view's columns, by which table options and erasure refer to them.
func (b *binder) freeze(sel *pg.SelectStmt, f *plan.Freeze) (*Result, error) {
	defer b.useViewSettings(b.opt.View)()
	r, err := b.rollup(sel)
	if err != nil {
		return nil, err
	}
	if r.base.AsOf != "" {
		return nil, cannotFreeze("cannot read a snapshot")
	}
	q := r.partial()
	body := q.Body.(*logical.SelectBody)
	for i, k := range r.keys {
		at := slices.IndexFunc(r.body.Targets, func(t logical.Target) bool { return plan.SameExpr(t.Expr, k) })
		if at < 0 || at >= len(f.Names) {
			return nil, cannotFreeze("must have every GROUP BY expression in its select list")
		}
		body.Targets[i].Name, q.Cols[i].Name = f.Names[at], f.Names[at]
		if f.Names[at] == f.TimeColumn {
			if err := r.checkTimeKey(k, f); err != nil {
				return nil, err
			}
		}
	}
	if f.Into == nil {
		return b.result(q), nil
	}
	names := column.New(schema.Text, len(f.Segments))
	for _, name := range f.Segments {
		names.AppendString(name)
	}
	segment, _ := r.base.PseudoColumn("_segment")
	body.From.Where = append(body.From.Where, &plan.In{Arg: r.base.Ref(segment, -1), List: names})
	if err := checkFrozenColumns(f.Into, q); err != nil {
		return nil, err
	}
	return b.result(q), b.limitToRetention(body, f.Into, 0)
}

// checkTimeKey rejects a time column that is NULL for some rows, whose groups could not be stored, and a
// retention that ends before the last rows of a group have expired from the base table.
func (r *rollup) checkTimeKey(key plan.Expr, f *plan.Freeze) error {
	base, nullable := r.base.Table.Table, false
	f.BucketWidth = 0
	logical.WalkDeep(key, func(e plan.Expr) {
		f.BucketWidth += bucketWidth(e)
		if v, ok := e.(*logical.ColumnVar); ok {
			nullable = nullable || slices.ContainsFunc(base.Schema.Fields, func(c schema.Field) bool {
				return c.ID == r.base.ColumnID(v.Col) && !c.NotNull && c.Name != base.Config.TimeColumn
			})
		}
	})
	switch least := base.Config.Retention + f.BucketWidth; {
	case nullable && logical.IsStrictIn(key, logical.RelSet{r.base: true}):
		return cannotFreeze(fmt.Sprintf("cannot have the time column %q, which can be NULL", f.TimeColumn)).
			WithHint("Compute it from the table's time column or from NOT NULL columns, or use coalesce.")
	case f.Retention < least:
		return sqlerr.New(sqlerr.InvalidParameter, "the view's retention must cover the table's retention plus one time bucket").
			WithHint("Use a retention of at least %d hours.", (least+time.Hour-1)/time.Hour)
	}
	return nil
}

const day = 24 * time.Hour

// unitWidths has the longest duration of each unit of date_trunc.
var unitWidths = map[string]time.Duration{
	"minute": time.Minute, "hour": time.Hour, "day": day, "week": 7 * day, "month": 31 * day, "quarter": 92 * day, "year": 366 * day,
}

// bucketWidth returns by how much one node of a time key can round a time down: a cast to date, the unit of
// date_trunc or the interval of time_bucket. It returns 0 for other nodes.
func bucketWidth(e plan.Expr) time.Duration {
	switch e := e.(type) {
	case *plan.Cast:
		if e.Typ == schema.Date {
			return day
		}
	case *plan.Const:
		if iv := e.Value.Iv; e.Type().ID == schema.TypeInterval {
			return (time.Duration(31*iv.Months+iv.Days)*day + time.Duration(iv.Micros)*time.Microsecond).Abs()
		}
		return unitWidths[strings.ToLower(string(e.Value.B))]
	}
	return 0
}

// checkFrozenColumns fails if the table of frozen groups has been altered through the REST API.
func checkFrozenColumns(t *schema.Table, partial *logical.Query) error {
	if !slices.EqualFunc(t.Schema.Fields, partial.Cols, func(f schema.Field, c logical.OutputColumn) bool { return f.Type == c.Typ }) {
		return sqlerr.New(sqlerr.ObjectNotInState, "the columns of table %q do not match the query of its materialized view", t.Name)
	}
	return nil
}

// limitToRetention filters out the groups of body that are past the retention period of the table frozen.
// The rows of a group can be in several segments of that table, which do not expire together, so such a
// group could be incomplete. So could a group before completeFromMicros; see plan.View.
func (b *binder) limitToRetention(body *logical.SelectBody, frozen *schema.Table, completeFromMicros int64) error {
	at := frozen.Schema.Index(frozen.Config.TimeColumn)
	if frozen.Config.Retention == 0 || at < 0 || at >= len(body.GroupBy) {
		return nil
	}
	// The limit is rounded up to a minute, so that servers can reuse cached results.
	limit := fmt.Sprintf("pg_catalog.date_trunc('minute', pg_catalog.statement_timestamp() AT TIME ZONE 'UTC') - interval '%d minutes'",
		int64(frozen.Config.Retention.Minutes())-1)
	if completeFromMicros != 0 {
		limit = fmt.Sprintf("greatest(%s, timestamp '%s')", limit, time.UnixMicro(completeFromMicros).UTC().Format(time.DateTime))
	}
	if body.GroupBy[at].Type().ID == schema.TypeTimestampTZ {
		limit = "(" + limit + ") AT TIME ZONE 'UTC'"
	}
	parsed, err := sql.Parse("SELECT WHERE $1 >= "+limit+" OR $1 IS NULL", false)
	if err != nil {
		return err
	}
	return b.within(&parsed[0], plan.EmptyCatalog{}, "retention", func(sel *pg.SelectStmt) error {
		b.args = body.GroupBy[at : at+1]
		x := &exprBinder{binder: b, sc: &scope{}, clause: "WHERE"}
		cond, err := x.condition(sel.WhereClause, "WHERE")
		body.From.Where = append(body.From.Where, cond)
		return err
	})
}

// withFrozenGroups binds the query of a view, and merges the rows of v.Frozen into its groups.
func (b *binder) withFrozenGroups(sel *pg.SelectStmt, v *plan.View) (*logical.Query, error) {
	exact := b.opt.ExactFloatSums
	defer b.useViewSettings(v.Settings)()
	r, err := b.rollup(sel)
	if err != nil {
		return nil, err
	}
	if exact && slices.ContainsFunc(r.aggs, func(a *logical.AggExpr) bool { return a.Call.Spec.FloatSum() }) {
		return nil, cannotFreeze("stores rounded sums, so it cannot be read with float_sum = exact")
	}
	live := r.partial()
	if err := checkFrozenColumns(v.Frozen, live); err != nil {
		return nil, err
	}
	union := &logical.SetBody{Kind: plan.SetUnion, All: true, Left: live, Right: b.scanFrozen(r, v, live.Cols)}
	groups := logical.NewQueryRelation(v.Name, &logical.Query{Body: union, Cols: slices.Clone(live.Cols)})
	r.body.From, r.body.GroupBy = &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: groups}}}, nil
	for i := range r.keys {
		r.body.GroupBy = append(r.body.GroupBy, groups.Ref(i, -1))
	}
	r.body.RewriteOutput(func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr { return r.overGroups(x, groups) })
	})
	return r.query, b.limitToRetention(r.body, v.Frozen, v.CompleteFromMicros)
}

// keyIndex returns the position of e among the keys, or -1.
func (r *rollup) keyIndex(e plan.Expr) int {
	return slices.IndexFunc(r.keys, func(k plan.Expr) bool { return plan.SameExpr(k, e) })
}

// overGroups makes a key or an aggregate read groups, a relation of keys and states. It returns any other
// expression unchanged.
func (r *rollup) overGroups(e plan.Expr, groups *logical.Relation) plan.Expr {
	if i := r.keyIndex(e); i >= 0 {
		return groups.Ref(i, -1)
	}
	i := slices.IndexFunc(r.aggs, func(a *logical.AggExpr) bool { return plan.SameExpr(a, e) })
	if i < 0 {
		return e
	}
	a := r.aggs[i]
	call := plan.AggCall{Spec: a.Call.Spec.Combine(), Args: []plan.Expr{groups.Ref(len(r.keys)+i, -1)}}
	for _, t := range a.Call.Spec.Args {
		call.Args = append(call.Args, &plan.Const{Value: column.NullValue(t)})
	}
	return &logical.AggExpr{Call: call, Typ: a.Typ, Loc: a.Loc}
}

// frozenGroups is the scan of a view's frozen groups. Column i of rel holds key i.
type frozenGroups struct {
	*rollup
	rel *logical.Relation
}

// scanFrozen returns the query that reads v.Frozen under the policies and masks of the base table. The
// scan of the base table checks the privileges.
func (b *binder) scanFrozen(r *rollup, v *plan.View, cols []logical.OutputColumn) *logical.Query {
	rel := logical.NewTableRelation(&plan.Relation{Table: v.Frozen, OID: v.OID, Name: v.Name}, v.Name)
	rel.AsOf = r.base.AsOf
	item := &logical.RelItem{Rel: rel}
	body := &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{item}}}
	for _, i := range rel.Visible() {
		body.Targets = append(body.Targets, logical.Target{Name: cols[i].Name, Expr: rel.Ref(i, -1)})
	}
	if i := slices.IndexFunc(b.restricted, func(ri restrictedItem) bool { return ri.item.Rel == r.base }); i >= 0 {
		b.restrict(item, &plan.Restriction{Rows: b.restricted[i].Rows, Masks: b.restricted[i].Masks})
		b.restricted[len(b.restricted)-1].frozen = &frozenGroups{r, rel}
	}
	return &logical.Query{Body: body, Cols: slices.Clone(cols)}
}

// overKeys converts a policy or mask on the base table to an expression on the frozen groups. It fails
// unless the keys determine the value of e.
func (f *frozenGroups) overKeys(e plan.Expr) (out plan.Expr, err error) {
	out = logical.SubstituteExpr(e, func(x plan.Expr) plan.Expr {
		if i := f.keyIndex(x); i >= 0 {
			return f.rel.Ref(i, -1)
		}
		if v, ok := x.(*logical.ColumnVar); ok && v.Rel == f.base {
			err = f.denied("A policy or mask needs column %s, by which the view does not group.", v)
		}
		return x
	})
	return out, err
}

func (f *frozenGroups) denied(detail string, v *logical.ColumnVar) error {
	return sqlerr.New(sqlerr.InsufficientPrivilege,
		"permission denied for materialized view %s: the policies of table %s cannot be applied to the groups of its expired rows",
		f.rel.Name, f.base.Table.Qualifier()).WithDetail(detail, f.base.Cols[v.Col].Name)
}

// maskedFrozenColumn is maskedColumn for frozen groups. A key is computed again from masked keys. A
// state cannot be, so no aggregate or filter may read a masked column.
func (b *binder) maskedFrozenColumn(ri restrictedItem, col int) (out plan.Expr, err error) {
	f := ri.frozen
	masked := func(e plan.Expr) *logical.ColumnVar {
		if v, ok := e.(*logical.ColumnVar); ok && ri.Masks[f.base.ColumnID(v.Col)] != nil {
			return v
		}
		return nil
	}
	for _, e := range f.inputs() {
		logical.WalkDeep(e, func(x plan.Expr) {
			if v := masked(x); v != nil {
				err = f.denied("The view aggregates or filters by the masked column %s.", v)
			}
		})
	}
	if err != nil || col >= len(f.keys) {
		return f.rel.Ref(col, -1), err
	}
	base := restrictedItem{item: &logical.RelItem{Rel: f.base}, Restriction: ri.Restriction}
	out = plan.Rewrite(f.keys[col], func(x plan.Expr) plan.Expr {
		if v := masked(x); v != nil && err == nil {
			x, err = b.maskedColumn(base, v.Col)
		}
		return x
	})
	if err != nil {
		return nil, err
	}
	return f.overKeys(out)
}
