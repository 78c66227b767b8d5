package sqltree

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/sql"
)

// Source is a parsed statement and its dialect. It recovers what the syntax tree alone does not
// record: the spelling of identifiers and default column names.
type Source struct {
	Stmt        *sql.Statement
	Pinot       bool // Pinot's dialect
	SingleStage bool // name output columns as Pinot's single-stage query engine does
}

// ConstructName names an unsupported syntax node by its first keyword, for error messages.
func (src Source) ConstructName(n *pg.Node) (name string, loc int) {
	m := n.ProtoReflect()
	f := m.WhichOneof(m.Descriptor().Oneofs().Get(0))
	if f == nil {
		return "this expression", -1
	}
	inner := m.Get(f).Message()
	loc = -1
	if at := inner.Descriptor().Fields().ByName("location"); at != nil {
		loc = int(inner.Get(at).Int())
	}
	if ids := src.Stmt.Idents(loc); len(ids) > 0 && !ids[0].Quoted {
		return strings.ToUpper(ids[0].Name), loc
	}
	return "the expression " + strings.TrimSuffix(string(f.Message().Name()), "Expr"), loc
}

// TableIdents recovers the original case and quoting of a table name from the query text.
func (src Source) TableIdents(r *pg.RangeVar) []sql.Ident {
	var parts []string
	for _, p := range []string{r.Catalogname, r.Schemaname, r.Relname} {
		if p != "" {
			parts = append(parts, p)
		}
	}
	ids := src.Stmt.Idents(int(r.Location))
	if !src.sameNames(ids, parts) {
		ids = nil
		for _, p := range parts {
			ids = append(ids, sql.Ident{Name: p, Quoted: true})
		}
	}
	if src.Pinot {
		for i := range ids {
			ids[i].Quoted = false
		}
	}
	return ids
}

// ComparableSyntax returns the syntax tree to compare when detecting repeated subqueries. It
// returns nil if the subquery has clauses that are recorded outside the tree, which a comparison
// would miss.
func (src Source) ComparableSyntax(s *pg.SubLink) *pg.SubLink {
	if !src.Stmt.IsComplete(&pg.Node{Node: &pg.Node_SubLink{SubLink: s}}) {
		return nil
	}
	return s
}

// SameExpr reports whether two expressions have the same syntax.
func (src Source) SameExpr(x, y *pg.Node) bool {
	return x == y || SameSyntax(x, y) && src.Stmt.IsComplete(x) && src.Stmt.IsComplete(y)
}

// Idents recovers the original case and quoting of a column reference from the query text.
func (src Source) Idents(c *pg.ColumnRef) []sql.Ident {
	parts := NameParts(c.Fields)
	ids := src.Stmt.Idents(int(c.Location))
	if !src.sameNames(ids, parts) {
		ids = make([]sql.Ident, len(parts))
		for i, p := range parts {
			ids[i] = sql.Ident{Name: p, Quoted: true}
		}
	}
	if src.Pinot {
		for i := range ids {
			ids[i].Quoted = false
		}
	}
	return ids
}

// sameNames reports whether identifiers scanned from the query text agree with the syntax tree.
func (src Source) sameNames(ids []sql.Ident, parts []string) bool {
	if len(ids) != len(parts) {
		return false
	}
	for i, id := range ids {
		name := id.Name
		if !id.Quoted {
			name = strings.ToLower(name)
		}
		if !strings.HasPrefix(name, parts[i]) && !strings.EqualFold(name, parts[i]) {
			return false
		}
	}
	return true
}
