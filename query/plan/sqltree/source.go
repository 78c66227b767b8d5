package sqltree

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/sql"
)

// Source is a parsed statement and its dialect. It recovers what the syntax tree alone does not
// record: the spelling of identifiers, the parser's extensions, and default column names.
type Source struct {
	Stmt        *sql.Statement
	Pinot       bool // Pinot's dialect
	SingleStage bool // the naming rules of Pinot's single-stage engine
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

// JoinExtension returns the parser extension of a join. JoinExpr has no position, so the extension
// is identified by being between the two inputs.
func (src Source) JoinExtension(j *pg.JoinExpr) sql.Extension {
	for at, e := range src.Stmt.Extensions {
		if e.Kind != sql.ExtJoin {
			continue
		}
		_, end := extent(j.Larg)
		start, _ := extent(j.Rarg)
		if end < at && at < start {
			return e
		}
	}
	return sql.Extension{}
}

// IntegersAt returns the long integer IN list that the parser collapsed into its first element, or
// nil.
func (src Source) IntegersAt(nodes []*pg.Node) *sql.Extension {
	if len(src.Stmt.Extensions) == 0 || len(nodes) != 1 {
		return nil
	}
	ext, ok := src.Stmt.Extensions[NodeLoc(nodes[0])]
	if !ok || ext.Kind != sql.ExtIntegers {
		return nil
	}
	return &ext
}

// ConstantsAt returns the constants of a long chain of comparisons that the parser collapsed into
// its first comparison, or nil.
func (src Source) ConstantsAt(constant *pg.Node) *sql.Constants {
	if len(src.Stmt.Extensions) == 0 {
		return nil
	}
	return src.Stmt.Extensions[NodeLoc(constant)].Constants
}

// ComparableSyntax returns the syntax tree by which repetitions of a subquery are recognized, or
// nil if the tree is incomplete.
func (src Source) ComparableSyntax(s *pg.SubLink) *pg.SubLink {
	if !src.isComplete(&pg.Node{Node: &pg.Node_SubLink{SubLink: s}}) {
		return nil
	}
	return s
}

// isComplete reports whether a syntax tree fully describes its part of the statement. It may not if
// the parser recorded extensions outside the tree. Only QUALIFY can be attributed to a subtree: it
// is recorded at the first output of its SELECT.
func (src Source) isComplete(n *pg.Node) bool {
	if len(src.Stmt.Extensions) == 0 {
		return true
	}
	for _, e := range src.Stmt.Extensions {
		if e.Kind != sql.ExtQualify {
			return false
		}
	}
	complete := true
	Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		if output, ok := m.Interface().(*pg.ResTarget); ok {
			_, qualified := src.Stmt.Extensions[int(output.Location)]
			complete = complete && !qualified
		}
	})
	return complete
}

// SameExpr reports whether two expressions have the same syntax.
func (src Source) SameExpr(x, y *pg.Node) bool {
	return x == y || SameSyntax(x, y) && src.isComplete(x) && src.isComplete(y)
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
