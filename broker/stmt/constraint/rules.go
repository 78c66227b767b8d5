// Package constraint enforces the rules of a table on batches of rows: assignment casts, NOT NULL,
// defaults, generated columns, CHECK, unique keys and foreign keys. Package dml applies it to new
// rows, and package define to existing ones.
package constraint

import (
	"context"
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Rules are the compiled defaults, generated columns, CHECK constraints and unique indexes of a
// table. They are immutable and shared by sessions. A nil *Rules has no rules.
type Rules struct {
	catalog  uint64                  // catalog version at compile time
	settings literalSettings         // at compile time
	bytes    int64                   // estimated memory
	defaults map[int]*compiler.Query // DEFAULT expressions, by column index
	checks   []RowCheck
	// Generated holds the expressions of the generated columns, by column index.
	Generated map[int]*RowExpr
	keys      map[string]*IndexKey // unique indexes by name
	// policy is the row-level security WITH CHECK condition for one session, or nil. Rules with a
	// policy are not shared between sessions.
	policy *compiler.Query
	// deniedDefaults holds the errors of the defaults that one session may not evaluate, by column index. Such
	// rules are not shared either.
	deniedDefaults map[int]error
}

// RowExpr is an expression over a row.
type RowExpr struct {
	Expr   plan.Expr
	Fields []int // the table field for each input of Expr
	// Mutable names a function of the expression that is not immutable, or is "". Only CompileRowExpr
	// sets it.
	Mutable string

	calls []plan.UncheckedCall // calls such as nextval, which authorizeOwner must authorize
}

// eval evaluates the expression for a batch that contains all of the table's columns, in schema
// order.
func (x *RowExpr) eval(ctx *fn.Context, rows *column.Batch) (*column.Vector, error) {
	return x.evalSelected(ctx, rows, nil)
}

// evalSelected is like eval, but rows outside a non-nil sel are undefined and raise no errors.
func (x *RowExpr) evalSelected(ctx *fn.Context, rows *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	in := &column.Batch{N: rows.N, Cols: make([]*column.Vector, len(x.Fields))}
	for k, f := range x.Fields {
		in.Cols[k] = rows.Cols[f]
	}
	p, err := eval.Compile(x.Expr, nil)
	if err != nil {
		return nil, err
	}
	v, err := p.Eval(ctx, in, sel)
	return v, stmt.MarkRowError(err)
}

// literalSettings are the settings that can change the meaning of a regclass, date or time literal.
type literalSettings struct {
	searchPath, zone string
	styles           pgtype.Styles
}

// RulesOf returns the cached or newly compiled rules of a table, or nil if it has none.
func RulesOf(ctx context.Context, env *stmt.Env, t *schema.Table) (*Rules, error) {
	if !hasRules(t.Schema) {
		return nil, nil
	}
	version, p := env.Catalog().Version(), env.Settings.Parsed()
	current := literalSettings{p.SearchPath, p.Zone, p.Styles}
	r, _ := env.Constraints.Get(t).(*Rules)
	if r != nil && r.catalog == version && r.settings == current {
		env.PlannedBytes += r.bytes
		return r.authorizeOwner(env, t)
	}
	r, err := CompileRules(ctx, env, t)
	if err != nil {
		return nil, err
	}
	r.catalog, r.settings = version, current
	// The key keeps the definition alive, even after the table has been changed or dropped.
	env.Constraints.PutIfSmall(t, r, r.bytes+t.Bytes()+int64(len(current.searchPath)))
	return r.authorizeOwner(env, t)
}

func hasRules(s *schema.Schema) bool {
	for i := range s.Fields {
		if s.Fields[i].Computed != "" {
			return true
		}
	}
	return len(s.Checks)+len(s.UniqueIndexes) > 0
}

// CompileRules compiles the stored expressions of a table, bypassing the cache.
func CompileRules(ctx context.Context, env *stmt.Env, t *schema.Table) (*Rules, error) {
	// The statement keeps the definition that each expression is planned against, so they must share one.
	t = numberColumns(t)
	r := &Rules{defaults: map[int]*compiler.Query{}}
	// Each expression is planned separately, so the limits of planning must also apply to their sum.
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	ctx = planning.Context
	held, before := resource.Reservation{Account: planning.Memory}, env.PlannedBytes
	reserve := func(next string) error { return held.Set(env.PlannedBytes - before + sql.ParseBytes(next)) }
	for i := range t.Schema.Fields {
		f := &t.Schema.Fields[i]
		if f.Computed == "" {
			continue
		}
		if err := reserve(f.Computed); err != nil {
			return nil, err
		}
		if ddl.Generated(f) {
			if err := r.readGenerated(ctx, env, t, i); err != nil {
				return nil, err
			}
			continue
		}
		parsed, err := selectExpression(f.Computed, nil)
		if err != nil {
			return nil, err
		}
		q, err := env.AnalyzeQuery(ctx, parsed, catalogFor(env, t))
		if err == nil {
			_, err = onlyExpression(q.Root)
		}
		if err == nil {
			err = CheckAssignable(f, q.Columns[0].Type, -1)
		}
		if err != nil {
			return nil, InColumn(err, f)
		}
		r.defaults[i] = q
	}
	for _, c := range t.Schema.Checks {
		if err := reserve(c.Expression); err != nil {
			return nil, err
		}
		k, err := CompileCheck(ctx, env, t, c)
		if err != nil {
			return nil, err
		}
		r.checks = append(r.checks, *k)
	}
	for i := range t.Schema.UniqueIndexes {
		if err := reserve(strings.Join(t.Schema.UniqueIndexes[i].Parts, ",") + t.Schema.UniqueIndexes[i].Where); err != nil {
			return nil, err
		}
		k, err := CompileIndexKey(ctx, env, t, &t.Schema.UniqueIndexes[i])
		if err != nil {
			return nil, err
		}
		if r.keys == nil {
			r.keys = map[string]*IndexKey{}
		}
		r.keys[t.Schema.UniqueIndexes[i].Name] = k
	}
	r.bytes = env.PlannedBytes - before
	return r, nil
}

// catalogFor resolves the function names in the stored expressions of t, in the same way for all sessions.
func catalogFor(env *stmt.Env, t *schema.Table) plan.Catalog {
	return env.Catalog().In(catalog.ExpressionPath(t))
}

// selectExpression returns a query whose only output is a stored expression.
func selectExpression(text string, from []*pg.Node) (*sql.Statement, error) {
	var b sql.Builder
	x, err := b.Expression(text)
	if err != nil {
		return nil, err
	}
	return b.Statement(sql.Select{Columns: []*pg.Node{x}, From: from}.Node()), nil
}

// readGenerated compiles the expression of the generated column at index i.
func (r *Rules) readGenerated(ctx context.Context, env *stmt.Env, t *schema.Table, i int) error {
	f := &t.Schema.Fields[i]
	x, err := CompileRowExpr(ctx, env, t, f.Computed, "a generated column")
	if err == nil {
		err = CheckAssignable(f, x.Expr.Type(), -1)
	}
	if err == nil && norm.DependsOnSession(&plan.Cast{Arg: x.Expr, Typ: f.Type}) {
		err = sqlerr.New("42P17", "generation expression is not immutable").WithDetail("The expression depends on session settings, such as the time zone.")
	}
	if err != nil {
		return InColumn(err, f)
	}
	if r.Generated == nil {
		r.Generated = map[int]*RowExpr{}
	}
	r.Generated[i] = x
	return nil
}

// Generate computes the generated columns of rows whose other columns are ready.
func (r *Rules) Generate(ctx *fn.Context, t *schema.Table, rows *NewRows) error {
	if r == nil {
		return nil
	}
	for i, x := range r.Generated {
		v, err := x.eval(ctx, openEndAsNull(t, x, &rows.Batch))
		if err == nil && slices.Contains(rows.Cols, v) {
			// The expression is a bare column reference. Copy the vector, because two columns that
			// share one would each append to it.
			own := column.NewCharged(ctx.Memory, v.Type, v.N)
			own.Extend(v)
			v = own.Detached()
		}
		if err == nil {
			v, err = Coerce(ctx, t, &t.Schema.Fields[i], v)
		}
		if err == nil {
			err = rows.SetComputed(ctx, i, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// onlyExpression returns the single output of a query without FROM.
func onlyExpression(n plan.Node) (plan.Expr, error) {
	if p, ok := n.(*plan.Project); ok && len(p.Exprs) == 1 {
		v, one := p.Input.(*plan.Values)
		_, subquery := p.Exprs[0].(*plan.Subquery)
		if one && len(v.Rows) == 1 && !subquery {
			return p.Exprs[0], nil
		}
	}
	return nil, sqlerr.Unsupported("a DEFAULT that is not a simple expression")
}

// CompileRowExpr compiles an expression over the columns of t. what describes the expression in
// errors.
func CompileRowExpr(ctx context.Context, env *stmt.Env, t *schema.Table, text, what string) (*RowExpr, error) {
	q, err := AnalyzeExpression(ctx, env, t, text)
	if err != nil {
		return nil, err
	}
	return bindRowExpr(ctx, env, q, text, what)
}

// bindRowExpr extracts the expression from q, the plan of a result of selectFromRows.
func bindRowExpr(ctx context.Context, env *stmt.Env, q *compiler.Query, text, what string) (*RowExpr, error) {
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	root, err := q.Bind(planning, nil)
	if err != nil {
		return nil, err
	}
	x, err := rowExprOf(root, what, text, func(id uint32) int { return int(id) - 1 })
	if err != nil {
		return nil, err
	}
	x.Mutable = storedexpr.MutableFunction(q.Root)
	x.calls = q.Unchecked
	return x, nil
}

// AnalyzeExpression plans SELECT text FROM t, where text is a stored expression. It checks no privileges.
func AnalyzeExpression(ctx context.Context, env *stmt.Env, t *schema.Table, text string) (*compiler.Query, error) {
	return analyzeExpression(ctx, env, t, text, nil)
}

// RewriteLiterals returns text, an expression over the columns of t, with literals that mean the same in
// every session. See LiteralRewriter.
func RewriteLiterals(ctx context.Context, env *stmt.Env, t *schema.Table, text string) (string, error) {
	if !MayHaveLiterals(text) {
		return text, nil
	}
	literals := NewLiteralRewriter(env)
	if _, err := analyzeExpression(ctx, env, t, text, literals.Observe); err != nil {
		return "", err
	}
	e, err := plan.ParseStoredExpression(text, false) // assigns the same locations as selectFromRows
	if err != nil {
		return "", err
	}
	return e.Apply(literals.Edits()), nil
}

func analyzeExpression(ctx context.Context, env *stmt.Env, t *schema.Table, text string, observe plan.LiteralObserver) (*compiler.Query, error) {
	parsed, rows, err := selectFromRows(t, text)
	if err != nil {
		return nil, err
	}
	names := plan.Overlay{Base: catalogFor(env, t), Relations: map[string]*plan.Relation{rowsName: rows}}
	return env.Compile(ctx, parsed, plan.Options{Catalog: names, Dialect: fn.Postgres, Literals: observe})
}

// rowsName is the name of the relation that selectFromRows reads.
const rowsName = "t"

// selectFromRows returns the query SELECT text FROM rows, where rows has the columns of t.
func selectFromRows(t *schema.Table, text string) (_ *sql.Statement, rows *plan.Relation, err error) {
	parsed, err := selectExpression(text, sql.From(sql.Table("", rowsName, "")))
	if err != nil {
		return nil, nil, err
	}
	return parsed, &plan.Relation{Table: numberColumns(t)}, nil
}

// numberColumns returns t, or a copy of it, in which the ID of each column is its position plus one. The columns
// of a new table have no IDs yet, and dropped columns leave gaps.
func numberColumns(t *schema.Table) *schema.Table {
	inOrder := true
	for i := range t.Schema.Fields {
		inOrder = inOrder && t.Schema.Fields[i].ID == uint32(i+1)
	}
	if inOrder {
		return t
	}
	numbered, own := *t, *t.Schema
	numbered.Schema, own.Fields = &own, slices.Clone(own.Fields)
	for i := range own.Fields {
		own.Fields[i].ID = uint32(i + 1)
	}
	return &numbered
}

// rowExprOf extracts the expression from the plan of SELECT expr FROM table. It fails unless the
// plan is a plain scan with one output. place maps a column ID to the column's index in the schema.
func rowExprOf(root plan.Node, what, text string, place func(id uint32) int) (*RowExpr, error) {
	leaf, ok := root.(*plan.Leaf)
	if !ok || leaf.Aggregate || len(leaf.Joins) > 0 || len(leaf.Output) != 1 {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "%s cannot depend on data outside the current row: %s", what, text)
	}
	out := &RowExpr{Expr: leaf.Output[0]}
	for i := range leaf.Cols {
		if leaf.Cols[i].Pseudo != "" {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "%s cannot reference system column %s", what, leaf.Cols[i].Name)
		}
		out.Fields = append(out.Fields, place(leaf.Cols[i].ID))
	}
	return out, nil
}

// EvalDefault evaluates the default expression of field i for n rows. ok is false if the field has
// none.
func (r *Rules) EvalDefault(ctx *fn.Context, i, n int) (v *column.Vector, ok bool, err error) {
	if r == nil || r.defaults[i] == nil {
		return nil, false, nil
	}
	if err := r.deniedDefaults[i]; err != nil {
		return nil, true, err
	}
	root, err := r.defaults[i].Bind(ctx, nil)
	if err != nil {
		return nil, true, err
	}
	e, err := onlyExpression(root)
	if err != nil {
		return nil, true, err
	}
	p, err := eval.Compile(e, nil)
	if err != nil {
		return nil, true, err
	}
	v, err = p.Eval(ctx, &column.Batch{N: n}, nil)
	return v, true, err
}

// ReadsSequences reports whether a default reads the value that a sequence last returned, and so depends
// on the defaults that were evaluated before it.
func (r *Rules) ReadsSequences() bool {
	if r == nil {
		return false
	}
	reads := func(e plan.Expr) bool {
		call, ok := e.(*plan.Call)
		return ok && (call.Fn.Name == "currval" || call.Fn.Name == "lastval")
	}
	for _, q := range r.defaults {
		if e, err := onlyExpression(q.Root); err != nil || plan.Contains(e, reads) {
			return true
		}
	}
	return false
}

// ConstantDefault evaluates the default of column f of table t, and converts it as an assignment
// would, except that it allows NULL. ok is false if the value can differ between the rows of one
// statement.
func ConstantDefault(env *stmt.Env, ex *stmt.Execution, t *schema.Table, f schema.Field) (v column.Value, ok bool, err error) {
	switch {
	case f.Identity != "":
		return v, false, nil
	case f.Computed == "":
		if v, err = DefaultValue(ex.FnCtx, &f); err != nil {
			return v, false, err
		}
	default:
		alone := &schema.Table{ID: t.ID, Name: t.Name, Schema: &schema.Schema{Fields: []schema.Field{f}}}
		r, err := CompileRules(ex.Ctx, env, alone)
		if err == nil {
			err = env.Authz.CheckTableCalls(t, r.defaults[0].Unchecked)
		}
		if err != nil {
			return v, false, err
		}
		root, err := r.defaults[0].Bind(ex.FnCtx, nil) // evaluates all calls that are not volatile
		if err != nil {
			return v, false, err
		}
		e, err := onlyExpression(root)
		c, ok := e.(*plan.Const)
		if !ok {
			return v, false, err
		}
		v = c.Value
	}
	f.NotNull = false
	out, err := Coerce(ex.FnCtx, t, &f, column.NewConst(v, 1).Flatten())
	if err != nil {
		return v, false, err
	}
	// Segments cannot hold a wide numeric as it is, so the write path must handle it.
	return out.Value(0), !out.Wide() && (out.Elems == nil || !out.Elems.Wide()), nil
}

// authorizeOwner authorizes the calls in a table's stored expressions for its owner. It runs on every call
// of RulesOf, because the expressions are planned once for all sessions, without privilege checks.
func (r *Rules) authorizeOwner(env *stmt.Env, t *schema.Table) (*Rules, error) {
	return r.authorize(func(calls []plan.UncheckedCall) error { return env.Authz.CheckTableCalls(t, calls) })
}

// authorize applies check to the calls of the rules. The calls of a default matter only if a row takes that default,
// so the result may be a copy of r with further deniedDefaults.
func (r *Rules) authorize(check func([]plan.UncheckedCall) error) (*Rules, error) {
	if err := check(r.rowCalls()); err != nil {
		return nil, err
	}
	denied := map[int]error{}
	for i, q := range r.defaults {
		if err := check(q.Unchecked); err != nil {
			denied[i] = err
		}
	}
	if len(denied) == 0 {
		return r, nil
	}
	own := *r
	maps.Copy(denied, r.deniedDefaults)
	own.deniedDefaults = denied
	return &own, nil
}

// rowCalls returns the unchecked calls of the expressions that are evaluated for every new row.
func (r *Rules) rowCalls() (calls []plan.UncheckedCall) {
	for i := range r.checks {
		calls = append(calls, r.checks[i].calls...)
	}
	for _, x := range r.Generated {
		calls = append(calls, x.calls...)
	}
	for _, k := range r.keys {
		for i := range k.parts {
			calls = append(calls, k.parts[i].calls...)
		}
		if k.where != nil {
			calls = append(calls, k.where.calls...)
		}
	}
	return calls
}

// RulesForWriter is like RulesOf, but the session must also be allowed to execute the functions of the rules.
func RulesForWriter(ctx context.Context, env *stmt.Env, t *schema.Table) (*Rules, error) {
	shared, err := RulesOf(ctx, env, t)
	if shared == nil || err != nil {
		return nil, err
	}
	return shared.authorize(env.Authz.CheckExecute)
}

// HasPolicy reports whether new rows must pass a row-level security condition.
func (r *Rules) HasPolicy() bool { return r != nil && r.policy != nil }
