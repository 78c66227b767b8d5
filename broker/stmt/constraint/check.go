package constraint

import (
	"cmp"
	"context"
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// RowCheck is a CHECK constraint.
type RowCheck struct {
	name string
	RowExpr
}

// CompileCheck compiles a CHECK constraint.
func CompileCheck(ctx context.Context, env *stmt.Env, t *schema.Table, c schema.Check) (*RowCheck, error) {
	x, err := CompileRowExpr(ctx, env, t, c.Expression, "a CHECK constraint")
	if err != nil {
		return nil, err
	}
	if typ := x.Expr.Type(); typ != schema.Bool {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of CHECK must be type boolean, not type %s", typ)
	}
	return &RowCheck{name: c.Name, RowExpr: *x}, nil
}

// CompileFilter compiles a statement's condition on the rows that it is about to write to t. Unlike a stored
// expression, the condition is subject to the session's search path and privileges.
func CompileFilter(ctx context.Context, env *stmt.Env, t *schema.Table, text string) (*RowCheck, error) {
	parsed, rows, err := selectFromRows(t, text)
	if err != nil {
		return nil, err
	}
	opt := plan.Options{
		Catalog: plan.Overlay{Base: env.PlanCatalog(), Relations: map[string]*plan.Relation{rowsName: rows}},
		Dialect: fn.Postgres, SearchPath: env.Settings.SearchPath(),
	}
	if guard := env.Authz.Guard(ctx, parsed); guard != nil {
		opt.Guard = ownRowsGuard{guard, rows}
	}
	q, err := env.Compile(ctx, parsed, opt)
	if err != nil {
		return nil, err
	}
	x, err := bindRowExpr(ctx, env, q, text, "a WHERE condition of COPY")
	if err != nil {
		return nil, err
	}
	if typ := x.Expr.Type(); typ != schema.Bool {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of WHERE must be type boolean, not type %s", typ)
	}
	return &RowCheck{RowExpr: *x}, nil
}

// ownRowsGuard lets a statement read the rows that it supplies itself.
type ownRowsGuard struct {
	plan.Guard
	rows *plan.Relation
}

// Relation implements plan.Guard.
func (g ownRowsGuard) Relation(r *plan.Relation, use plan.Use) (*plan.Restriction, error) {
	if r.Table == g.rows.Table {
		return nil, nil
	}
	return g.Guard.Relation(r, use)
}

// Check rejects rows that violate a row policy or a CHECK constraint.
func (r *Rules) Check(ctx *fn.Context, t *schema.Table, rows *column.Batch) error {
	if r == nil {
		return nil
	}
	if r.policy != nil {
		if err := checkPolicy(ctx, r.policy, t, rows); err != nil {
			return err
		}
	}
	for i := range r.checks {
		c := &r.checks[i]
		v, err := c.eval(ctx, rows)
		if err != nil {
			return err
		}
		for row := range rows.N {
			if x := v.Value(row); !x.Null && x.I == 0 {
				return sqlerr.New(sqlerr.CheckViolation, "new row for relation %q violates check constraint %q", catalog.BaseName(t.Name), c.name).
					WithDetail("Failing row contains (%s).", rowText(ctx, rows, row)).On(ErrorFields(t, "", c.name))
			}
		}
	}
	return nil
}

// rowText formats a row as in the details of PostgreSQL's constraint errors.
func rowText(ctx *fn.Context, rows *column.Batch, row int) string {
	parts := make([]string, len(rows.Cols))
	for i, c := range rows.Cols {
		switch {
		case c.IsNull(row):
			parts[i] = "null"
		case c.Elems != nil && fn.TextBytes(c, row, row+1) > stmt.OutputBatchBytes:
			parts[i] = "{...}" // elide an array that is too large to format without reserving memory
		default:
			parts[i] = syntax.Clip(textio.FormatValue(ctx, c.Value(row)))
		}
	}
	return strings.Join(parts, ", ")
}

// RulesWithPolicies is like RulesForWriter, and adds the WITH CHECK conditions of the session's row
// policies.
func RulesWithPolicies(ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table, command access.Privileges) (*Rules, error) {
	if p.Parsed.Unguarded { // as in PostgreSQL, a referential action needs only the privileges of the table's owner
		return RulesOf(ctx, env, t)
	}
	shared, err := RulesForWriter(ctx, env, t)
	o, ok := env.Catalog().Protected(catalog.OID(t.ID))
	if err != nil || !ok || env.Txn.Temps.Of(t) != nil {
		return shared, err
	}
	x := &plan.Restriction{}
	x.Rows, err = env.Authz.RowRules(env.Authz.Privileges().Rows(o, command), t, func(p *access.Policy) string { return cmp.Or(p.Check, p.Using) })
	if err != nil || x.Rows == nil {
		return shared, err
	}
	own := Rules{}
	if shared != nil {
		own = *shared
	}
	own.policy, err = env.CompileRule(ctx, &plan.Relation{Table: t, OID: catalog.OID(t.ID)}, x, 0, plan.Options{Guard: env.Authz.Guard(ctx, p.Parsed)})
	return &own, err
}

// checkPolicy rejects rows that do not satisfy the row policies.
func checkPolicy(ctx *fn.Context, policy *compiler.Query, t *schema.Table, rows *column.Batch) error {
	binding := *ctx
	binding.Memory = ctx.Memory.OpenScratch() // the constants of all batches must not add up
	defer binding.Memory.Close()
	root, err := policy.Bind(&binding, nil)
	if err != nil {
		return err
	}
	x, err := rowExprOf(root, "a policy check expression", "it contains a subquery", t.Schema.IndexID)
	if err != nil {
		return err
	}
	v, err := x.eval(ctx, rows)
	for row := 0; err == nil && row < rows.N; row++ {
		if x := v.Value(row); x.Null || x.I == 0 {
			err = sqlerr.New(sqlerr.InsufficientPrivilege, "new row violates row-level security policy for table %q", catalog.BaseName(t.Name))
		}
	}
	return err
}
