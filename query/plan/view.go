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
	// Stmt is the SELECT; names in it mean what they meant when the view was made, which
	// Catalog knows.
	Stmt    *sql.Statement
	Catalog Catalog
	// Names are those of the columns, whatever the query calls them.
	Names []string
	// Barrier tells that nothing which can fail may meet the rows that it leaves out, Invoker that it reads with the
	// privileges of who asks.
	Barrier, Invoker bool
}

// Function is a function whose body is a query. A call of it is planned as that query,
// with the arguments in the places of the parameters.
type Function struct {
	Schema, Name string
	OID          uint32
	Args         []FunctionArg
	Returns      schema.Type
	// Set tells that it returns rows: as many as the query, of Cols, or of one column
	// named after the function where there are none.
	Set     bool
	Cols    []OutCol
	Stmt    *sql.Statement
	Catalog Catalog
}

// FunctionArg is a parameter of a Function.
type FunctionArg struct {
	Name string // "" for one that is only known by its number
	Type schema.Type
	// Default is SELECT and what the parameter is in calls without it; nil where calls need it.
	Default *sql.Statement
}

// maxNested bounds how deep views and functions may be made of others.
const maxNested = 64

// within binds a query that stands in a text of its own, where names mean what a catalog
// says. Positions in that text say nothing to who asks.
func (b *binder) within(stmt *sql.Statement, c Catalog, what string, bind func(sel *pg.SelectStmt) error) error {
	if b.nested++; b.nested > maxNested {
		return sqlerr.New(sqlerr.StatementTooComplex, "%s expands to more than %d nested views and functions", what, maxNested)
	}
	old, opt, args, asOf := b.stmt, b.opt, b.args, b.asOf
	defer func() { b.stmt, b.opt, b.args, b.asOf, b.nested = old, opt, args, asOf, b.nested-1 }()
	b.asOf = cmp.Or(stmt.SnapshotOf(-1), b.asOf)
	b.stmt, b.opt.Catalog, b.opt.SearchPath, b.args = stmt, c, nil, nil
	b.opt.Pinot.Multistage = true // it was written for the types of PostgreSQL
	err := bind(stmt.Node.GetSelectStmt())
	var e *sqlerr.Error
	if errors.As(err, &e) {
		inner := *e
		inner.Position, inner.Message = 0, what+": "+e.Message
		return &inner
	}
	return err
}

// withinFunction is within for the body or a default of a function, which has the rights of who asks, also in a view.
// The guard limits them to those of the function's owner.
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

// view makes a view a relation.
func (b *binder) view(v *View) (*relation, error) {
	defer func(outer uint32) { b.inView = outer }(b.inView)
	if b.inView = v.OID; v.Invoker {
		b.inView = 0
	}
	defer b.enter(v.OID)()
	var q *query
	err := b.within(v.Stmt, v.Catalog, "view "+v.Name, func(sel *pg.SelectStmt) (err error) {
		if q, err = b.query(sel, nil); err == nil {
			err = b.settleQuery(q, -1)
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
