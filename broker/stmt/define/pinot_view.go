package define

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// refreshPinotView refreshes a Pinot materialized view, which is a storage table with its query in its config.
func refreshPinotView(ctx context.Context, env *stmt.Env, ex *stmt.Execution, store *schema.Table, none bool) error {
	// Only administrators can define the query, which runs with their privileges.
	if err := cmp.Or(env.Authz.Require(access.Administer), env.Authz.CheckDDL()); err != nil {
		return err
	}
	outer, pinot := ex.FnCtx, *ex.FnCtx
	pinot.Dialect, ex.FnCtx = fn.Pinot, &pinot
	defer func() { ex.FnCtx = outer }()
	source, err := pinotViewSource(ex.FnCtx, env, store)
	if err != nil {
		return err
	}
	return env.Txn.Atomically(ctx, func() error { return replaceRows(ctx, env, ex, store.ID, store, source, none) })
}

// pinotViewSource prepares the query of a Pinot materialized view so that it returns the columns of store.
func pinotViewSource(ctx *fn.Context, env *stmt.Env, store *schema.Table) (*stmt.Prepared, error) {
	list, err := plan.ParseStored(store.Config.Tasks[schema.TaskMaterializedView][schema.ViewQuery], true)
	if err != nil {
		return nil, err
	}
	if list = sql.WithTrailingOptions(list); len(list) != 1 {
		return nil, sqlerr.New(sqlerr.SyntaxError, "materialized view %q must be defined by one query", store.Name)
	}
	opt := plan.Options{Catalog: env.Catalog().In([]string{schema.PublicSchema}), Dialect: fn.Pinot, Statistics: env.Statistics}
	if opt.Pinot, err = pinotRules(list[0].Options); err != nil {
		return nil, err
	}
	opt.Guard = env.Authz.ViewGuard(ctx, &list[0], 0) // other users can own the views and functions that the query uses
	q, err := env.Compile(ctx, &list[0], opt)
	if err == nil {
		err = checkSourcesKnown(env, store, q.Root)
	}
	if err != nil {
		return nil, err
	}
	if q.Root, err = projectByName(typecheck.New(ctx, &opt, func(*plan.Call) error { return nil }), q.Root, store); err != nil {
		return nil, err
	}
	q.Columns, q.Restartable = q.Root.Columns(), false
	return &stmt.Prepared{Parsed: &list[0], Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion()}, nil
}

// checkSourcesKnown fails if query reads a table that was not found in the text of the view. The view would
// not follow that table's policies, encryption key and changes.
func checkSourcesKnown(env *stmt.Env, store *schema.Table, query plan.Node) (err error) {
	known := env.Catalog().RefreshSources(catalog.OID(store.ID))
	plan.EachLeaf(query, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		read, _ := env.Catalog().ProtectedStorage(l.Table.ID)
		if !slices.ContainsFunc(known, func(o access.Object) bool { return o.ID == read.ID }) {
			err = sqlerr.New(sqlerr.FeatureNotSupported,
				"materialized view %q cannot read table %q through a function or a WITH query of the same name", store.Name, l.Table.Name)
		}
	})
	return err
}

// pinotRules reads the query options of a view. Null handling is off by default, as in Pinot.
func pinotRules(options map[string]string) (plan.PinotRules, error) {
	rules := plan.PinotRules{Defaults: true}
	for name, value := range options {
		switch on, err := strconv.ParseBool(value); {
		case err == nil && strings.EqualFold(name, "enableNullHandling"):
			rules.Defaults = !on
		case err == nil && strings.EqualFold(name, "useMultistageEngine"):
			rules.Multistage = on
		default:
			return rules, sqlerr.Unsupported(fmt.Sprintf("the query option %s=%s in a materialized view", name, value))
		}
	}
	return rules, nil
}

// projectByName arranges the output of query as the columns of store. The other columns get their defaults.
func projectByName(types *typecheck.Checker, query plan.Node, store *schema.Table) (plan.Node, error) {
	fields := store.Schema.Fields
	out := &plan.Project{Input: query, Exprs: make([]plan.Expr, len(fields))}
	for i, c := range query.Columns() {
		at := store.Schema.Index(c.Name)
		switch {
		case at < 0:
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "materialized view %q has no column %q, which its query returns", store.Name, c.Name)
		case out.Exprs[at] != nil:
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", c.Name)
		}
		out.Exprs[at] = &plan.ColRef{Index: i, Name: c.Name, Typ: c.Type}
	}
	for i := range fields {
		var err error
		if e := out.Exprs[i]; e == nil {
			missing := &plan.Const{}
			missing.Value, err = constraint.DefaultValue(types.Ctx, &fields[i])
			out.Exprs[i] = missing
		} else if e.Type() == schema.Timestamp || fields[i].Type == schema.Timestamp {
			// Pinot's timestamps are milliseconds. Other types get the casts of INSERT, which detect an overflow.
			out.Exprs[i], err = types.PinotOperand(e, fields[i].Type, -1)
		}
		if err != nil {
			return nil, err
		}
		out.Out = append(out.Out, plan.OutCol{Name: fields[i].Name, Type: out.Exprs[i].Type()})
	}
	return out, nil
}
