package plan

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Overlay is a catalog that adds relations to another catalog, for example the rows that a
// statement has written. Everything else resolves as in Base.
type Overlay struct {
	Base Catalog
	// Relations are found by their exact, unqualified names, and hide relations of Base. Use
	// sql.HiddenName for the names if the client wrote any part of the statement.
	Relations map[string]*Relation
}

// Relation implements Catalog.
func (o Overlay) Relation(ctx context.Context, schemaName, name string, quoted bool) (*Relation, error) {
	if r := o.Relations[name]; r != nil && schemaName == "" {
		return r, nil
	}
	return o.Base.Relation(ctx, schemaName, name, quoted)
}

// RelationNames implements Catalog. The added relations are internal, so they are not suggested.
func (o Overlay) RelationNames() []string { return o.Base.RelationNames() }

// Functions implements Catalog.
func (o Overlay) Functions(schemaName, name string) []*Function {
	return o.Base.Functions(schemaName, name)
}

// EmptyCatalog is a catalog without relations and functions. Test doubles can embed it.
type EmptyCatalog struct{}

// Relation implements Catalog.
func (EmptyCatalog) Relation(context.Context, string, string, bool) (*Relation, error) {
	return nil, nil
}

// RelationNames implements Catalog.
func (EmptyCatalog) RelationNames() []string { return nil }

// Functions implements Catalog.
func (EmptyCatalog) Functions(string, string) []*Function { return nil }

// Virtual is a table whose rows the broker generates on demand.
type Virtual struct {
	Schema string
	Name   string
	OID    uint32
	Cols   []OutCol
	// Scan returns all rows of the table. need lists the columns that the caller reads. The batch
	// has every column, but columns not in need may be empty NULL vectors.
	Scan func(ctx *fn.Context, need []int) (*column.Batch, error)
	// Batches, if set, is used instead of Scan. It returns an iterator that yields nil at the end.
	// If the iterator itself is nil, Scan is used.
	Batches func(ctx *fn.Context, need []int) func() (*column.Batch, error)
	// Where, if set, is used instead of Scan and Batches. It returns a batch iterator like Batches,
	// and also receives the scan's predicate, or nil. It may omit rows that do not satisfy the
	// predicate, but need not.
	Where func(ctx *fn.Context, need []int, filter Expr) (func() (*column.Batch, error), error)
	// Ordered, if set, returns a variant of the table that produces its rows ordered by column col,
	// or nil if that order would require a sort. The column must be unique and not NULL.
	Ordered func(col int, descending bool) *Virtual
	// Numbered is true if the rows have the hidden columns _segment and _row after Cols, which
	// identify each row. Temporary tables set it.
	Numbered bool
	// Replacing is true if the rows have PostgreSQL's system column xmax as a hidden column after
	// Cols. It is set for the written rows that a RETURNING clause reads.
	Replacing bool
	// Find, if set, returns a superset of the rows whose column col has one of the keys, or nil if
	// it cannot look them up. need is as for Scan.
	Find func(ctx *fn.Context, need []int, col int, keys *column.Vector) (*column.Batch, error)
	// Keys returns all string values by which Find can look up rows in column col, or nil. The
	// caller can evaluate a predicate on these values and pass the matches to Find. Keys is set
	// together with Find.
	Keys func(col int) *column.Vector
	// Finds reports whether Find supports a column. It is set together with Find.
	Finds func(col int) bool
	// Rows and Distinct estimate the row count and a column's distinct count. They are set together
	// with Find.
	Rows     func() int
	Distinct func(col int) int
}

// Relation is a resolved name in FROM: a stored table, a virtual table or a view.
type Relation struct {
	Table   *schema.Table
	Offline *schema.Table // OFFLINE part of a hybrid table whose REALTIME part is Table, or nil
	OID     uint32
	RowType uint32 // OID of the row type, or 0
	Virtual *Virtual
	View    *View
	// Schema is the schema in which an unqualified name was found, or "" for public.
	Schema string
	// Columns, if set, restricts Table to the columns that a stored definition, such as a view,
	// references. The columns keep the names that they had when the definition was created.
	Columns []KnownColumn
	// Name, if set, is used instead of the name of Table to qualify columns, as in name.column.
	Name string
	// Of is the definition of the stored table whose rows Virtual holds, such as the written rows
	// that a RETURNING clause reads, or nil. Virtual has the same column order as that table.
	Of *schema.Table
	// ReadErr, if set, is the error that any read of the relation currently fails with.
	ReadErr error
	// Unpopulated is true for a materialized view WITH NO DATA. It has a ReadErr, but is otherwise
	// complete, so that definitions can refer to it (Options.DefinitionOnly).
	Unpopulated bool
}

// KnownColumn is a table column under the name that a stored definition, such as a view, uses for
// it.
type KnownColumn struct {
	ID   uint32
	Name string
}

// Catalog resolves names for the planner. It is implemented by the broker.
type Catalog interface {
	// Relation resolves a table name; schemaName is "" if it is unqualified. A quoted name must
	// match exactly. An unquoted name also matches in lower case, or else the only case-insensitive
	// match. The result is (nil, nil) if there is no such relation.
	Relation(ctx context.Context, schemaName, name string, quoted bool) (*Relation, error)
	// RelationNames lists known names, for "did you mean".
	RelationNames() []string
	// Functions returns the user-defined functions with a name; schemaName is "" for an
	// unqualified one.
	Functions(schemaName, name string) []*Function
}

// Qualifier returns the name that qualifies the columns of a stored or virtual table.
func (r *Relation) Qualifier() string {
	if r.Name != "" {
		return r.Name
	}
	if r.Table != nil {
		_, name := schema.SplitSchema(r.Table.Name)
		return name
	}
	return r.Virtual.Name
}

// View is a relation that a query defines. It is planned as a subquery.
type View struct {
	Schema, Name string
	OID          uint32
	// Stmt is the view's query. Catalog resolves its names as of the view's creation.
	Stmt    *sql.Statement
	Catalog Catalog
	// Names, if set, overrides the column names of the query. Any further columns are hidden.
	Names []string
	// Barrier and Invoker are the options security_barrier and security_invoker.
	Barrier, Invoker bool
	// Materialized is true for the query of a materialized view, and Stored is true if that query is read
	// instead of the view's stored rows. Settings is set for a materialized view.
	Materialized, Stored bool
	Settings             ViewSettings
	// Frozen, if set, is the table in which a live materialized view keeps the groups of expired rows.
	Frozen *schema.Table
	// CompleteFromMicros, if not 0, hides the groups with an earlier time, which a former retention period has cut.
	CompleteFromMicros int64
}

// Function is a user-defined SQL function. The binder inlines its body.
type Function struct {
	Name    string
	OID     uint32
	Args    []FunctionArg
	Returns schema.Type
	// Set is true for a set-returning function. Its columns are Cols or, if Cols is empty, one
	// column named after the function.
	Set     bool
	Cols    []OutCol
	Body    LazyStatement
	Catalog Catalog
	// OffPath is true if an unqualified name has found the function outside the search path.
	OffPath bool
}

// LazyStatement parses stored SQL on demand. A name can have many overloads, and a call needs only one of them.
type LazyStatement func() (*sql.Statement, error)

// FunctionArg is a parameter of a Function.
type FunctionArg struct {
	Name string // "" for an unnamed parameter
	Type schema.Type
	// Default is "SELECT default_value", or nil for a required parameter.
	Default LazyStatement
}

// Definition returns the table definition that describes the relation's columns, or nil if there is
// none.
func (r *Relation) Definition() *schema.Table {
	if r.Table != nil {
		return r.Table
	}
	return r.Of
}

// OneTable is a catalog that resolves every name to the same table.
type OneTable struct{ Table *schema.Table }

// Relation implements Catalog.
func (c OneTable) Relation(context.Context, string, string, bool) (*Relation, error) {
	return &Relation{Table: c.Table}, nil
}

// RelationNames implements Catalog.
func (OneTable) RelationNames() []string { return nil }

// Functions implements Catalog. It returns nil, because OneTable is used on servers, where
// user-defined functions are not available.
func (OneTable) Functions(string, string) []*Function { return nil }
