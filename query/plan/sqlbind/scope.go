package sqlbind

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// scope holds the names that are visible at one query level.
type scope struct {
	parent *scope // the enclosing query
	// owner is the binder's state for the SELECT of this level, or nil.
	owner any
	items []*nsItem
	ctes  []*logical.CTEDef
	// pending holds FROM items that exist but are not visible here, for error messages.
	pending []*nsItem
}

// nsItem is a namespace entry: a relation or a join result, with its columns.
type nsItem struct {
	name   string
	schema string // of a table, for qualified names
	rel    *logical.Relation
	cols   []nsCol // of a join; rel is nil
	// relVisible allows qualified references, and colsVisible allows unqualified ones.
	relVisible, colsVisible bool
}

// nsCol is a column of a join.
type nsCol struct {
	name string
	expr plan.Expr
}

func (it *nsItem) find(id sql.Ident, loc int) (plan.Expr, logical.MatchKind) {
	if it.rel != nil {
		c, m := it.rel.Find(id)
		if m == logical.NoMatch {
			if e := it.rel.SystemColumn(id.Name, loc); e != nil {
				return e, logical.ExactMatch
			}
		}
		if m == logical.NoMatch || m == logical.AmbiguousMatch {
			return nil, m
		}
		if e := perRowSystemTime(it.rel, c, loc); e != nil {
			return e, m
		}
		return it.rel.Ref(c, loc), m
	}
	i, m := logical.FindName(len(it.cols), func(i int) (string, bool) { return it.cols[i].name, true }, id)
	if m == logical.NoMatch || m == logical.AmbiguousMatch {
		return nil, m
	}
	return logical.AtLocation(it.cols[i].expr, loc), m
}

// columns lists all columns in the order of *.
func (it *nsItem) columns(loc int) []nsCol {
	if it.rel == nil {
		return it.cols
	}
	var out []nsCol
	for _, c := range it.rel.Visible() {
		out = append(out, nsCol{name: it.rel.Cols[c].Name, expr: it.rel.Ref(c, loc)})
	}
	return out
}

func (it *nsItem) names() []string {
	if it.rel != nil {
		return it.rel.Names()
	}
	out := make([]string, len(it.cols))
	for i, c := range it.cols {
		out[i] = c.name
	}
	return out
}

// item finds a FROM item by name at this level.
func (s *scope) item(schemaName string, id sql.Ident) (*nsItem, logical.MatchKind) {
	i, m := logical.FindName(len(s.items), func(i int) (string, bool) {
		it := s.items[i]
		return it.name, it.relVisible && it.name != "" && (schemaName == "" || it.schema == schemaName)
	}, id)
	if m == logical.NoMatch {
		return nil, m
	}
	return s.items[i], m
}

// column finds a bare column at one level.
func (s *scope) column(id sql.Ident, loc int) (plan.Expr, logical.MatchKind) {
	var found plan.Expr
	best := logical.NoMatch
	for _, it := range s.items {
		if !it.colsVisible {
			continue
		}
		e, m := it.find(id, loc)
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

// lookupColumn resolves a bare column name through all levels.
func (s *scope) lookupColumn(id sql.Ident, loc int) (plan.Expr, error) {
	for sc := s; sc != nil; sc = sc.parent {
		switch e, m := sc.column(id, loc); m {
		case logical.NoMatch:
		case logical.AmbiguousMatch:
			return nil, sqlerr.New(sqlerr.AmbiguousColumn, "column reference %q is ambiguous", id.Name).At(loc)
		default:
			return e, nil
		}
	}
	return nil, nil
}

// lookupItem resolves a table name through all levels.
func (s *scope) lookupItem(schemaName string, id sql.Ident, loc int) (*nsItem, error) {
	for sc := s; sc != nil; sc = sc.parent {
		switch it, m := sc.item(schemaName, id); m {
		case logical.NoMatch:
		case logical.AmbiguousMatch:
			return nil, sqlerr.New(sqlerr.AmbiguousAlias, "table reference %q is ambiguous", id.Name).At(loc)
		default:
			return it, nil
		}
	}
	return nil, nil
}

// lookupCTE finds a common table expression.
func (s *scope) lookupCTE(name string) *logical.CTEDef {
	for sc := s; sc != nil; sc = sc.parent {
		for i := len(sc.ctes) - 1; i >= 0; i-- {
			if sc.ctes[i].Name == name {
				return sc.ctes[i]
			}
		}
	}
	return nil
}

// undefinedColumn is the error for a bare name that nothing matches.
func (s *scope) undefinedColumn(id sql.Ident, loc int) error {
	name := id.Name
	if !id.Quoted {
		name = strings.ToLower(name)
	}
	e := sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name).At(loc)
	var names []string
	for sc := s; sc != nil; sc = sc.parent {
		for _, it := range sc.items {
			names = append(names, it.names()...)
		}
	}
	if near, ok := sqlerr.Nearest(id.Name, names); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e
}

// undefinedIn is the error for a qualified name whose table is known.
func undefinedIn(it *nsItem, id sql.Ident, loc int) error {
	name := id.Name
	if !id.Quoted {
		name = strings.ToLower(name)
	}
	e := sqlerr.New(sqlerr.UndefinedColumn, "column %s.%s does not exist", it.name, name).At(loc)
	if near, ok := sqlerr.Nearest(id.Name, it.names()); ok {
		return e.WithHint("Did you mean \"%s.%s\"?", it.name, near)
	}
	return e
}

// missingFrom is the error for a table name that is not in FROM.
func (s *scope) missingFrom(id sql.Ident, loc int) error {
	for sc := s; sc != nil; sc = sc.parent {
		for _, it := range sc.pending {
			if it.name == id.Name {
				return sqlerr.New(sqlerr.UndefinedTable, "invalid reference to FROM-clause entry for table %q", id.Name).At(loc).
					WithHint("There is an entry for table %q, but it cannot be referenced from this part of the query.", id.Name)
			}
		}
	}
	e := sqlerr.New(sqlerr.UndefinedTable, "missing FROM-clause entry for table %q", id.Name).At(loc)
	var names []string
	for sc := s; sc != nil; sc = sc.parent {
		for _, it := range sc.items {
			if it.relVisible && it.name != "" {
				names = append(names, it.name)
			}
		}
	}
	if near, ok := sqlerr.Nearest(id.Name, names); ok {
		return e.WithHint("Did you mean %q?", near)
	}
	return e
}
