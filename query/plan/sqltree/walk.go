// Package sqltree inspects and constructs PostgreSQL syntax trees without a catalog. It finds
// source positions, the spelling of identifiers, default column names, referenced tables, and
// whether a statement is read-only.
package sqltree

import (
	"bytes"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/query/sql"
)

// Mentions reports whether an unqualified table name occurs in a statement.
func Mentions(n *pg.Node, name string) bool { return MentionedNames(n)[name] }

// MentionedNames returns the set of names for which Mentions is true.
func MentionedNames(n *pg.Node) map[string]bool {
	names := map[string]bool{}
	Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		if r, ok := m.Interface().(*pg.RangeVar); ok && r.Schemaname == "" {
			names[r.Relname] = true
		}
	})
	return names
}

// Params returns the numbers of the parameters in a statement, with repetitions.
func Params(n *pg.Node) (numbers []int) {
	Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		if p, ok := m.Interface().(*pg.ParamRef); ok {
			numbers = append(numbers, int(p.Number))
		}
	})
	return numbers
}

// Walk calls f for every message of a syntax tree. The parser limits the recursion depth.
func Walk(m protoreflect.Message, f func(protoreflect.Message)) {
	f(m)
	sql.EachChild(m, func(child protoreflect.Message) { Walk(child, f) })
}

// SameSyntax reports whether two trees differ by nothing but positions in the text.
func SameSyntax(a, b proto.Message) bool {
	return bytes.Equal(syntaxKey(nil, a.ProtoReflect()), syntaxKey(nil, b.ProtoReflect()))
}

// syntaxKey appends a serialization of the syntax tree m to dst, omitting source positions.
func syntaxKey(dst []byte, m protoreflect.Message) []byte {
	fields := m.Descriptor().Fields()
	from, to := 0, fields.Len()
	if n, ok := m.Interface().(*pg.Node); ok && n.GetNode() != nil { // avoid ranging over a oneof with hundreds of fields
		from = m.WhichOneof(m.Descriptor().Oneofs().Get(0)).Index()
		to = from + 1
	}
	for i := from; i < to; i++ {
		fd := fields.Get(i)
		if !m.Has(fd) || isPosition(string(fd.Name())) {
			continue
		}
		dst = strconv.AppendInt(append(dst, '('), int64(fd.Number()), 10)
		v := m.Get(fd)
		switch {
		case fd.Message() == nil:
			dst = strconv.AppendQuote(append(dst, ' '), v.String())
		case fd.IsList():
			for k := range v.List().Len() {
				dst = append(syntaxKey(dst, v.List().Get(k).Message()), ',')
			}
		default:
			dst = syntaxKey(dst, v.Message())
		}
		dst = append(dst, ')')
	}
	return dst
}

// isPosition reports whether a syntax node field holds a source position.
func isPosition(field string) bool {
	return strings.HasSuffix(field, "location") || strings.HasSuffix(field, "list_start") || strings.HasSuffix(field, "list_end")
}

// ShallowCopy returns a copy of m that shares the children of m. The caller can replace fields of the copy. A deep copy
// at every level of a nested expression would take memory in proportion to its size times its depth.
func ShallowCopy[M proto.Message](m M) M {
	out := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		out.Set(field, v)
		return true
	})
	return out.Interface().(M)
}

// WithoutPositions returns a copy of a tree with all source positions set to -1.
func WithoutPositions(n *pg.Node) *pg.Node {
	n = proto.Clone(n).(*pg.Node)
	Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		for i := range m.Descriptor().Fields().Len() {
			if fd := m.Descriptor().Fields().Get(i); isPosition(string(fd.Name())) && fd.Kind() == protoreflect.Int32Kind {
				m.Set(fd, protoreflect.ValueOfInt32(-1))
			}
		}
	})
	return n
}

// Qualify returns a copy of an expression in which each unqualified column name becomes
// relation.name, if columns(name) is true. Subqueries are left unchanged.
func Qualify(e *pg.Node, relation string, columns func(name string) bool) *pg.Node {
	e = proto.Clone(e).(*pg.Node)
	var visit func(m protoreflect.Message)
	visit = func(m protoreflect.Message) {
		switch c := m.Interface().(type) {
		case *pg.SelectStmt: // a subquery has its own scope
		case *pg.ColumnRef:
			if len(c.Fields) == 1 && c.Fields[0].GetString_() != nil && columns(c.Fields[0].GetString_().Sval) {
				c.Fields = []*pg.Node{StringNode(relation), c.Fields[0]}
			}
		default:
			sql.EachChild(m, visit)
		}
	}
	visit(e.ProtoReflect())
	return e
}

// HasColumnRef reports whether a tree contains a column reference.
func HasColumnRef(n *pg.Node) (found bool) {
	Walk(n.ProtoReflect(), func(m protoreflect.Message) {
		_, isRef := m.Interface().(*pg.ColumnRef)
		found = found || isRef
	})
	return found
}
