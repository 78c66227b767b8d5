package sqlbind

import (
	"cmp"
	"errors"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// maxNested limits the nesting depth of views and functions.
const maxNested = 64

// within binds a separately parsed statement, such as a view definition, against catalog c. Errors
// are prefixed with the description in what. Their position is cleared, because it would not refer
// to the client's query.
func (b *binder) within(stmt *sql.Statement, c plan.Catalog, what string, bind func(sel *pg.SelectStmt) error) error {
	if b.nested++; b.nested > maxNested {
		return sqlerr.New(sqlerr.StatementTooComplex, "%s expands to more than %d nested views and functions", what, maxNested)
	}
	old, opt, args, asOf := b.stmt, b.opt, b.args, b.asOf
	defer func() { b.stmt, b.opt, b.args, b.asOf, b.nested = old, opt, args, asOf, b.nested-1 }()
	dialect, rules, observer := b.Dialect, b.PinotRules, b.Observer
	defer func() { b.Dialect, b.PinotRules, b.Observer = dialect, rules, observer }()
	b.Observer = observeExcerpts(observer, stmt)
	b.asOf = cmp.Or(stmt.DefaultSnapshot(), b.asOf)
	b.stmt, b.opt.Catalog, b.opt.SearchPath, b.args = stmt, c, nil, nil
	// The bodies of views and functions expect integer arithmetic to return integers, as in
	// PostgreSQL. In Pinot's dialect, that requires the Multistage option.
	b.PinotRules.Multistage = true
	err := bind(stmt.Node.GetSelectStmt())
	var e *sqlerr.Error
	if errors.As(err, &e) {
		inner := *e
		inner.Position, inner.Message = 0, what+": "+e.Message
		return &inner
	}
	return err
}

// observeExcerpts returns the observer for the literals of stmt, given the one for the enclosing statement. It
// is nil unless stmt has text of that statement, such as the arguments of DIFF.
func observeExcerpts(outer plan.LiteralObserver, stmt *sql.Statement) plan.LiteralObserver {
	if outer == nil || !stmt.HasExcerpts() {
		return nil
	}
	return func(ctx *fn.Context, text string, t schema.Type, location int) error {
		return outer(ctx, text, t, stmt.Origin(location))
	}
}

// withinFunction calls bind for the body or a parameter default of the function f. Privileges are
// checked as the calling user, even inside a view, and plan.Guard further limits them to those that
// the function's owner also has.
func (b *binder) withinFunction(f *plan.Function, parse plan.LazyStatement, bind func(sel *pg.SelectStmt) error) error {
	if b.opt.Guard == nil {
		b.unchecked = append(b.unchecked, plan.UncheckedCall{Function: f.OID, OffPath: f.OffPath, Within: slices.Clone(b.definitions)})
	} else if err := b.opt.Guard.Function(f, b.definitions); err != nil {
		return err
	}
	stmt, err := parse()
	if err != nil {
		return err
	}
	defer func(outer uint32) { b.inView = outer }(b.inView)
	b.inView = 0
	defer b.enter(f.OID)()
	return b.within(stmt, f.Catalog, "function "+f.Name, bind)
}

// view expands a view to a derived table.
func (b *binder) view(v *plan.View) (*logical.Relation, error) {
	defer func(outer uint32) { b.inView = outer }(b.inView)
	if b.inView = v.OID; v.Invoker {
		b.inView = 0
	}
	defer b.enter(v.OID)()
	var q *logical.Query
	scans, restricted := len(b.scannedTables), len(b.restricted)
	err := b.within(v.Stmt, v.Catalog, "view "+v.Name, func(sel *pg.SelectStmt) (err error) {
		q, err = b.viewQuery(sel, v)
		return err
	})
	if err == nil {
		err = b.protectView(v, q, b.scannedTables[scans:], b.restricted[restricted:])
	}
	if err != nil {
		return nil, err
	}
	rel := logical.NewQueryRelation(v.Name, q)
	if visible := rel.Visible(); 0 < len(v.Names) && len(v.Names) < len(visible) {
		for _, i := range visible[len(v.Names):] {
			rel.Cols[i].Hidden = true
		}
	}
	return rel, rel.Rename(v.Names)
}

// viewQuery binds sel, the query of v.
func (b *binder) viewQuery(sel *pg.SelectStmt, v *plan.View) (*logical.Query, error) {
	if v.Frozen != nil {
		return b.withFrozenGroups(sel, v)
	}
	if v.Materialized {
		defer b.useViewSettings(v.Settings)()
		return b.pinnedQuery(sel)
	}
	if v.Barrier {
		// Pinot's functions, casts and NULL handling would change which rows the view hides.
		b.Dialect, b.PinotRules = fn.Postgres, plan.PinotRules{}
	}
	return b.typedQuery(sel)
}

// typedQuery binds a query and resolves the unknown types of its columns.
func (b *binder) typedQuery(sel *pg.SelectStmt) (*logical.Query, error) {
	q, err := b.query(sel, nil)
	if err == nil {
		err = b.ResolveUnknownColumns(q, -1)
	}
	return q, err
}
