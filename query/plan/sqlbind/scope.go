package sqlbind

import (
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// This file implements SQL's name visibility rules for the binder. It resolves table, column and
// CTE names through nested query levels, and builds the errors for unknown names.

// scope holds the names that are visible at one query level.
type scope struct {
	Parent *scope // the enclosing query
	// Owner binds the SELECT that this scope belongs to. It is nil outside of a SELECT.
	Owner *selectBinder
	Items []*scopeItem
	CTEs  []*logical.CTEDef
	// Pending holds FROM items that exist but are not visible here, for error messages.
	Pending []*scopeItem
}

// Relations returns the relations whose columns the scope itself makes visible, without those of enclosing queries
// or of the caller of a SQL function.
func (s *scope) Relations() logical.RelSet {
	rels := logical.RelSet{}
	for _, it := range s.Items {
		switch {
		case it.Rel != nil:
			rels[it.Rel] = true
		case !it.Parameters && (it.RelVisible || it.ColsVisible): // the alias of a join hides the items of its tables
			maps.Copy(rels, it.sourceRelations())
		}
	}
	return rels
}

// scopeItem is a namespace entry: a relation or a join result, with its columns.
type scopeItem struct {
	Name   string
	Schema string // the table's schema, for resolving qualified names
	Rel    *logical.Relation
	Cols   []scopeColumn // output columns if the item is a join result, in which case Rel is nil
	// RelVisible allows qualified references, and ColsVisible allows unqualified ones.
	RelVisible, ColsVisible bool
	// Partial is true for the row of a policy or mask, which has only the columns that the rule names.
	Partial bool
	// SQLFunction is true if Rel is the result of a user-defined function.
	SQLFunction bool
	// Parameters is true if Cols are the parameters of a SQL function, bound to the caller's expressions.
	Parameters bool

	// nullableSide is set once an outer join can NULL-extend the item. Copies of the item share it.
	nullableSide *nullableSide

	sources logical.RelSet // caches sourceRelations
}

// sourceRelations returns the relations that Cols read. The result is cached, because a join can have thousands of
// columns, and every IN list asks for it.
func (it *scopeItem) sourceRelations() logical.RelSet {
	if it.sources != nil {
		return it.sources
	}
	it.sources = logical.RelSet{}
	for _, c := range it.Cols {
		logical.WalkDeep(c.Expr, func(e plan.Expr) {
			if v, ok := e.(*logical.ColumnVar); ok {
				it.sources[v.Rel] = true
			}
		})
	}
	return it.sources
}

// CheckWhole fails if the item cannot supply all of its columns. loc is the position of the reference.
func (it *scopeItem) CheckWhole(loc int) error {
	if it.Partial {
		return sqlerr.Unsupported("a whole-row reference in a policy or mask").At(loc).WithHint("Name the columns of the table instead.")
	}
	return nil
}

// scopeColumn is a column of a join.
type scopeColumn struct {
	Name string
	Expr plan.Expr // nil for one of logical.Relation.Dropped
}

func (c scopeColumn) isDropped() bool { return c.Expr == nil }

// checkNoneDropped fails if an expression that uses all of cols has lost one.
func checkNoneDropped(cols []scopeColumn, loc int) error {
	if i := slices.IndexFunc(cols, scopeColumn.isDropped); i >= 0 {
		return logical.DroppedColumnError(cols[i].Name, loc)
	}
	return nil
}

// checkMatch returns the error, if any, for a name whose lookup has returned e and a match m other than NoMatch.
func checkMatch(id sql.Ident, e plan.Expr, m logical.MatchKind, loc int) error {
	switch {
	case m == logical.AmbiguousMatch:
		return sqlerr.New(sqlerr.AmbiguousColumn, "column reference %q is ambiguous", id.Name).At(loc)
	case e == nil:
		return logical.DroppedColumnError(id.Name, loc)
	}
	return nil
}

// Find resolves a column of the item, including system columns. loc is the position of the
// reference. A dropped column matches, but has no expression.
func (it *scopeItem) Find(id sql.Ident, loc int) (plan.Expr, logical.MatchKind) {
	if e, m := it.findPeriodBound(id.Name, loc); m != logical.NoMatch {
		return e, m
	}
	if it.Rel != nil {
		c, m := it.Rel.Find(id)
		dropped := it.Rel.Dropped
		if _, dm := logical.FindName(len(dropped), func(i int) (string, bool) { return dropped[i].Name, true }, id); dm > m {
			return nil, dm
		}
		if m == logical.NoMatch {
			if e := it.Rel.SystemColumn(id.Name, loc); e != nil {
				if _, constant := e.(*plan.Const); constant && it.nullableSide != nil {
					e = logical.IfPresent(e, it.presence(loc))
				}
				return e, logical.ExactMatch
			}
		}
		if m == logical.NoMatch || m == logical.AmbiguousMatch {
			return nil, m
		}
		if e := perRowSystemTime(it.Rel, c, loc); e != nil {
			return e, m
		}
		return it.Rel.Ref(c, loc), m
	}
	i, m := logical.FindName(len(it.Cols), func(i int) (string, bool) { return it.Cols[i].Name, true }, id)
	if m == logical.NoMatch || m == logical.AmbiguousMatch || it.Cols[i].isDropped() {
		return nil, m
	}
	return logical.AtLocation(it.Cols[i].Expr, loc), m
}

// periodBounds lists the prefixes with which the parser refers to the bounds of a named period.
var periodBounds = [...]struct {
	prefix, pseudo string
	orColumn       bool
}{
	{sql.NameStartPrefix, "_valid_from", true}, {sql.NameEndPrefix, "_valid_to", true},
	{sql.PeriodStartPrefix, "_valid_from", false}, {sql.PeriodEndPrefix, "_valid_to", false},
}

// findPeriodBound resolves a parser-generated name for the start or end of a valid-time period to
// the _valid_from or _valid_to column. Such a name is a prefix from periodBounds followed by the
// period's name.
func (it *scopeItem) findPeriodBound(name string, loc int) (plan.Expr, logical.MatchKind) {
	for _, bound := range periodBounds {
		switch period, ok := strings.CutPrefix(name, bound.prefix); {
		case !ok || period == "":
		case it.Rel != nil && it.Rel.Temporal != nil && it.Rel.Table.Table.Temporal().PeriodName == period:
			c, _ := it.Rel.PseudoColumn(bound.pseudo)
			return it.Rel.Ref(c, loc), logical.ExactMatch
		case bound.orColumn:
			return it.Find(sql.Ident{Name: period, Quoted: period != strings.ToLower(period)}, loc)
		}
	}
	return nil, logical.NoMatch
}

// Columns lists all columns in the order of *, including dropped ones.
func (it *scopeItem) Columns(loc int) []scopeColumn {
	if it.Rel == nil {
		return it.Cols
	}
	var out []scopeColumn
	for _, c := range it.Rel.Visible() {
		out = append(out, scopeColumn{Name: it.Rel.Cols[c].Name, Expr: it.Rel.Ref(c, loc)})
	}
	for _, c := range it.Rel.Dropped {
		out = slices.Insert(out, c.Position, scopeColumn{Name: c.Name})
	}
	return out
}

func (it *scopeItem) names() []string {
	if it.Rel != nil {
		return it.Rel.Names()
	}
	out := make([]string, len(it.Cols))
	for i, c := range it.Cols {
		out[i] = c.Name
	}
	return out
}

// Item finds a FROM item by name at this level.
func (s *scope) Item(schemaName string, id sql.Ident) (*scopeItem, logical.MatchKind) {
	i, m := logical.FindName(len(s.Items), func(i int) (string, bool) {
		it := s.Items[i]
		return it.Name, it.RelVisible && it.Name != "" && (schemaName == "" || it.Schema == schemaName)
	}, id)
	if m == logical.NoMatch {
		return nil, m
	}
	return s.Items[i], m
}

// Column resolves an unqualified column name at this query level only.
func (s *scope) Column(id sql.Ident, loc int) (plan.Expr, logical.MatchKind) {
	var found plan.Expr
	best := logical.NoMatch
	for _, it := range s.Items {
		if !it.ColsVisible {
			continue
		}
		e, m := it.Find(id, loc)
		switch {
		case m == logical.NoMatch || m < best:
		case m == logical.AmbiguousMatch || m == best:
			best = logical.AmbiguousMatch
		default:
			found, best = e, m
		}
	}
	return found, best
}

// LookupColumn resolves a bare column name through all levels.
func (s *scope) LookupColumn(id sql.Ident, loc int) (plan.Expr, error) {
	for sc := s; sc != nil; sc = sc.Parent {
		if e, m := sc.Column(id, loc); m != logical.NoMatch {
			return e, checkMatch(id, e, m, loc)
		}
	}
	return nil, nil
}

// LookupItem resolves a table name through all levels.
func (s *scope) LookupItem(schemaName string, id sql.Ident, loc int) (*scopeItem, error) {
	for sc := s; sc != nil; sc = sc.Parent {
		switch it, m := sc.Item(schemaName, id); m {
		case logical.NoMatch:
		case logical.AmbiguousMatch:
			return nil, sqlerr.New(sqlerr.AmbiguousAlias, "table reference %q is ambiguous", id.Name).At(loc)
		default:
			return it, nil
		}
	}
	return nil, nil
}

// LookupCTE finds a common table expression.
func (s *scope) LookupCTE(name string) *logical.CTEDef {
	for sc := s; sc != nil; sc = sc.Parent {
		for i := len(sc.CTEs) - 1; i >= 0; i-- {
			if sc.CTEs[i].Name == name {
				return sc.CTEs[i]
			}
		}
	}
	return nil
}

// OnlyCTEs returns a scope with the CTEs that are visible in s, and no columns.
func (s *scope) OnlyCTEs() *scope {
	if s == nil {
		return nil
	}
	return &scope{Parent: s.Parent.OnlyCTEs(), CTEs: s.CTEs}
}

// UndefinedColumn returns the error for an unqualified column name that does not resolve, with a
// spelling hint if a similar name exists.
func (s *scope) UndefinedColumn(id sql.Ident, loc int) error {
	name := id.Name
	if !id.Quoted {
		name = strings.ToLower(name)
	}
	e := sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name).At(loc)
	var names []string
	for sc := s; sc != nil; sc = sc.Parent {
		for _, it := range sc.Items {
			names = append(names, it.names()...)
		}
	}
	if near, ok := sqlerr.Nearest(id.Name, names); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e
}

// undefinedIn returns the error for a reference table.column whose table exists but has no such
// column.
func undefinedIn(it *scopeItem, id sql.Ident, loc int) error {
	name := id.Name
	if !id.Quoted {
		name = strings.ToLower(name)
	}
	e := sqlerr.New(sqlerr.UndefinedColumn, "column %s.%s does not exist", it.Name, name).At(loc)
	if near, ok := sqlerr.Nearest(id.Name, it.names()); ok {
		return e.WithHint("Did you mean \"%s.%s\"?", it.Name, near)
	}
	return e
}

// MissingFrom is the error for a table name that is not in FROM.
func (s *scope) MissingFrom(id sql.Ident, loc int) error {
	for sc := s; sc != nil; sc = sc.Parent {
		for _, it := range sc.Pending {
			if it.Name == id.Name {
				return sqlerr.New(sqlerr.UndefinedTable, "invalid reference to FROM-clause entry for table %q", id.Name).At(loc).
					WithHint("There is an entry for table %q, but it cannot be referenced from this part of the query.", id.Name)
			}
		}
	}
	e := sqlerr.New(sqlerr.UndefinedTable, "missing FROM-clause entry for table %q", id.Name).At(loc)
	var names []string
	for sc := s; sc != nil; sc = sc.Parent {
		for _, it := range sc.Items {
			if it.RelVisible && it.Name != "" {
				names = append(names, it.Name)
			}
		}
	}
	if near, ok := sqlerr.Nearest(id.Name, names); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e
}

// addItems adds FROM items to a scope and rejects duplicate names.
func addItems(sc *scope, items []*scopeItem) error {
	for _, it := range items {
		for _, o := range sc.Items {
			if it.RelVisible && o.RelVisible && it.Name != "" && it.Name == o.Name && it.Schema == o.Schema {
				return sqlerr.New(sqlerr.DuplicateAlias, "table name %q specified more than once", it.Name)
			}
		}
		sc.Items = append(sc.Items, it)
	}
	return nil
}

// perRowSystemTime returns the value of a system-time pseudocolumn of a table whose FOR SYSTEM_TIME
// AS OF refers to a column of another table. It returns nil for any other column or table. The scan
// reads all row versions, but each version must look as it did at the requested time, when it had
// not been superseded yet. For example, _sys_to is NULL.
func perRowSystemTime(r *logical.Relation, col, loc int) plan.Expr {
	if r.Temporal == nil || r.Temporal.Clauses.System == nil || !r.Temporal.Clauses.System.PerRow {
		return nil
	}
	switch r.Cols[col].Pseudo {
	case "_sys_from":
		col, _ = r.PseudoColumn("_commit")
	case "_sys_from_at":
		col, _ = r.PseudoColumn("_asserted_at")
	case "_sys_to", "_sys_to_at":
		return &plan.Const{Value: column.NullValue(r.Cols[col].Typ)}
	default:
		return nil
	}
	return r.Ref(col, loc)
}

// argScope returns the scope for the body of the SQL function f, in which each parameter name
// resolves to its argument in args.
func argScope(f *plan.Function, args []plan.Expr) *scope {
	it := &scopeItem{Name: f.Name, RelVisible: true, ColsVisible: true, Parameters: true}
	for i, a := range f.Args {
		if a.Name != "" {
			it.Cols = append(it.Cols, scopeColumn{Name: a.Name, Expr: args[i]})
		}
	}
	return &scope{Items: []*scopeItem{it}}
}

// bindFunc binds a generated query in scope sc, which may be nil. Errors are prefixed with the
// description in what. If trusted is not nil, names are resolved in that catalog, in PostgreSQL's
// dialect and without privilege checks, so the query must not contain anything that the client
// wrote.
type bindFunc func(what string, stmt *sql.Statement, sc *scope, trusted plan.Catalog) (*logical.Query, error)
