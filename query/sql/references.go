package sql

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Reference is a statement's reference to a catalog relation or function.
type Reference struct {
	Start, End int    // the name is Text[Start:End]
	Schema     string // as written, or ""
	Name       string
	Function   bool
	// Aliased is true if the relation has an alias.
	Aliased bool
}

// References returns the referenced relations and functions in source order. It omits CTEs in scope
// and functions with special syntax.
func (s *Statement) References() []Reference {
	w := referenceFinder{s: s}
	w.visit(s.Node.ProtoReflect(), nil)
	for _, e := range s.extensions {
		if e.Condition != nil {
			w.visit(e.Condition.ProtoReflect(), nil)
		}
	}
	slices.SortFunc(w.found, func(a, b Reference) int { return a.Start - b.Start })
	// Remove duplicates, which arise because VALID_TIME EVERY copies the bounds of a time clause
	// into the tree.
	return slices.Compact(w.found)
}

type referenceFinder struct {
	s     *Statement
	found []Reference
}

// visit walks a subtree. with lists the CTE names in scope.
func (w *referenceFinder) visit(m protoreflect.Message, with []string) {
	switch x := m.Interface().(type) {
	case *pg.RangeVar:
		if x.Schemaname != "" || !slices.Contains(with, x.Relname) {
			w.add(int(x.Location), 0, Reference{Aliased: x.Alias != nil})
		}
		if t := w.s.TimesOf(x); t != nil {
			w.timeClause(t.System, with)
			w.timeClause(t.Valid, with)
		}
		return
	case *pg.FuncCall:
		w.add(int(x.Location), len(x.Funcname), Reference{Function: true})
	case *pg.SelectStmt:
		if x.WithClause != nil {
			with = w.queries(x.WithClause, with)
		}
	case *pg.WithClause:
		return
	}
	eachChild(m, func(child protoreflect.Message) { w.visit(child, with) })
}

// timeClause visits the expressions of a clause, which may be nil.
func (w *referenceFinder) timeClause(c *TimeClause, with []string) {
	if c != nil {
		w.visit(c.From.Node.ProtoReflect(), with)
		w.visit(c.To.Node.ProtoReflect(), with)
	}
}

// queries visits the CTEs of a WITH clause and returns the names in scope for its body. A CTE sees
// the preceding CTEs, or all of them with RECURSIVE.
func (w *referenceFinder) queries(c *pg.WithClause, with []string) []string {
	with = slices.Clone(with)
	names := make([]string, len(c.Ctes))
	for i, n := range c.Ctes {
		names[i] = n.GetCommonTableExpr().Ctename
	}
	if c.Recursive {
		with = append(with, names...)
	}
	for i, n := range c.Ctes {
		w.visit(n.GetCommonTableExpr().Ctequery.ProtoReflect(), with)
		with = append(with, names[i])
	}
	return with
}

// add records the name at loc. If parts is not 0, the name must have that many components.
func (w *referenceFinder) add(loc, parts int, r Reference) {
	ids := w.s.Idents(loc)
	if len(ids) == 0 || parts > 0 && len(ids) != parts {
		return
	}
	r.Start, r.Name = loc, ids[len(ids)-1].Name
	if len(ids) > 1 {
		r.Schema = ids[len(ids)-2].Name
	}
	sc := scanner{text: w.s.source(), pos: loc}
	for i := range ids {
		if i > 0 {
			sc.next() // skip the dot between two parts of the name
		}
		r.End = sc.next().end
	}
	if r.Function && strings.HasPrefix(w.s.source()[skipSpace(w.s.source(), r.End):], "(") || !r.Function {
		w.found = append(w.found, r)
	}
}

// eachChild calls f for each direct child of m.
func eachChild(m protoreflect.Message, f func(protoreflect.Message)) {
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.Message() == nil:
		case fd.IsList():
			for i := range v.List().Len() {
				f(v.List().Get(i).Message())
			}
		default:
			f(v.Message())
		}
		return true
	})
}
