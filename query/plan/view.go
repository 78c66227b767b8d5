package plan

import (
	"cmp"
	"errors"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// View is a relation that a query defines. It is planned as a subquery.
type View struct {
	Schema, Name string
	OID          uint32
	// Stmt is the view's query. Catalog resolves its names as of the view's creation.
	Stmt    *sql.Statement
	Catalog Catalog
	// Names overrides the column names of the query.
	Names []string
	// Barrier and Invoker are the options security_barrier and security_invoker.
	Barrier, Invoker bool
}

// Function is a user-defined SQL function. The binder inlines its body.
type Function struct {
	Schema, Name string
	OID          uint32
	Args         []FunctionArg
	Returns      schema.Type
	// Set is true for a set-returning function. Its columns are Cols or, if Cols is empty, one
	// column named after the function.
	Set     bool
	Cols    []OutCol
	Stmt    *sql.Statement
	Catalog Catalog
}

// FunctionArg is a parameter of a Function.
type FunctionArg struct {
	Name string // "" for an unnamed parameter
	Type schema.Type
	// Default is "SELECT default_value", or nil for a required parameter.
	Default *sql.Statement
}

// maxNested limits the nesting depth of views and functions.
const maxNested = 64

// within binds a separately parsed statement, such as a view definition, against catalog c. Errors
// are prefixed with what and lose their position, which would not refer to the client's query.
func (b *binder) within(stmt *sql.Statement, c Catalog, what string, bind func(sel *pg.SelectStmt) error) error {
	if b.nested++; b.nested > maxNested {
		return sqlerr.New(sqlerr.StatementTooComplex, "%s expands to more than %d nested views and functions", what, maxNested)
	}
	old, opt, args, asOf := b.stmt, b.opt, b.args, b.asOf
	defer func() { b.stmt, b.opt, b.args, b.asOf, b.nested = old, opt, args, asOf, b.nested-1 }()
	dialect, rules := b.dialect, b.pinotRules
	defer func() { b.dialect, b.pinotRules = dialect, rules }()
	b.asOf = cmp.Or(stmt.SnapshotOf(-1), b.asOf)
	b.stmt, b.opt.Catalog, b.opt.SearchPath, b.args = stmt, c, nil, nil
	b.pinotRules.Multistage = true // definitions assume PostgreSQL's arithmetic
	err := bind(stmt.Node.GetSelectStmt())
	var e *sqlerr.Error
	if errors.As(err, &e) {
		inner := *e
		inner.Position, inner.Message = 0, what+": "+e.Message
		return &inner
	}
	return err
}

// withinFunction is within for the body or a default of a function. It runs with the caller's
// privileges, even inside a view. The guard limits them to those of the function's owner.
func (b *binder) withinFunction(f *Function, stmt *sql.Statement, bind func(sel *pg.SelectStmt) error) error {
	if b.opt.Guard != nil {
		if err := b.opt.Guard.Function(f, b.definitions); err != nil {
			return err
		}
	}
	defer func(outer uint32) { b.inView = outer }(b.inView)
	b.inView = 0
	defer b.enter(f.OID)()
	return b.within(stmt, f.Catalog, "function "+f.Name, bind)
}

// view expands a view to a derived table.
func (b *binder) view(v *View) (*relation, error) {
	defer func(outer uint32) { b.inView = outer }(b.inView)
	if b.inView = v.OID; v.Invoker {
		b.inView = 0
	}
	defer b.enter(v.OID)()
	var q *query
	err := b.within(v.Stmt, v.Catalog, "view "+v.Name, func(sel *pg.SelectStmt) (err error) {
		if q, err = b.query(sel, nil); err == nil {
			err = b.resolveUnknownColumns(q, -1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if v.Barrier && b.opt.Guard != nil {
		barrier, err := b.opt.Guard.Barrier(v)
		if err != nil {
			return nil, err
		}
		if barrier {
			b.barriers = append(b.barriers, q)
		}
	}
	rel := newQueryRelation(v.Name, q)
	return rel, rel.rename(v.Names)
}
