package sql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Reference is a statement's reference to a catalog relation or function.
type Reference struct {
	Start, End int    // Text[Start:End] is the name, with the TABLE, ONLY or * that belongs to a relation
	Schema     string // as written, or ""
	Name       string
	Function   bool
	// Aliased is true if the relation has an alias.
	Aliased bool
	// Query is true for TABLE name, which means SELECT * FROM name.
	Query bool
	// Sampled is true if the relation has a TABLESAMPLE clause.
	Sampled bool
	// Timed is true if the relation has a FOR SYSTEM_TIME or FOR VALID_TIME clause.
	Timed bool
	// Argument is true for the relation of HISTORY or DIFF, which can be neither a subquery nor have an alias.
	Argument bool
	// Qualifier is true if the name qualifies a column, as in table.column or schema.table.column.
	Qualifier bool
}

// ColumnUse tells, from the names in a statement alone, which columns it may depend on.
type ColumnUse struct {
	// All is true if the statement may use columns without naming them, through *, NATURAL JOIN, a list
	// of column aliases or a whole row.
	All bool
	// The keys are in lower case. relations lists the ways in which each name is given to a relation.
	names     map[string]bool
	bare      map[string]bool // see Qualifies
	full      map[string]bool // see QualifiesWithSchema
	relations map[string][]relationName
}

// relationName is an alias, or else the name of a table with the schema that it is written with.
type relationName struct {
	alias  bool
	schema string
}

// Ambiguous reports whether name, as the qualifier of a column, may refer to different relations in
// different parts of the statement.
func (u ColumnUse) Ambiguous(name string) bool { return len(u.relations[strings.ToLower(name)]) > 1 }

// Qualifies reports whether the statement may refer to a table as name.column, or to its whole row as name.
// If it does not, a rewritten statement can give that table any alias.
func (u ColumnUse) Qualifies(name string) bool { return u.bare[strings.ToLower(name)] }

// QualifiesWithSchema reports whether the statement contains schema.name.column.
func (u ColumnUse) QualifiesWithSchema(name string) bool { return u.full[strings.ToLower(name)] }

func (u ColumnUse) addRelation(name string, as relationName) {
	if name = strings.ToLower(name); !slices.Contains(u.relations[name], as) {
		u.relations[name] = append(u.relations[name], as)
	}
}

// Names reports whether the statement contains name where a column can appear. It ignores case.
func (u ColumnUse) Names(name string) bool { return u.names[strings.ToLower(name)] }

// SortedNames returns, in lower case, the names for which Names is true.
func (u ColumnUse) SortedNames() []string { return slices.Sorted(maps.Keys(u.names)) }

// ColumnUse returns the columns that the statement may depend on.
func (s *Statement) ColumnUse() ColumnUse {
	f := s.findReferences()
	for name := range f.use.relations {
		base := name
		if _, typ := schema.SplitTableName(strings.ToUpper(name)); typ != "" {
			base = name[:strings.LastIndexByte(name, '_')]
		}
		f.use.All = f.use.All || f.unqualified[name] || f.unqualified[base]
	}
	return f.use
}

// CheckQualifiers fails if a view, function or policy writes schema.table.column where the text alone does
// not show which FROM item is meant. A dump may give a renamed table an alias, and must then rewrite that column.
// For a policy, rowSchema and rowTable name the table that the policy protects. Otherwise they are empty.
func (s *Statement) CheckQualifiers(rowSchema, rowTable string) error {
	f := s.findReferences()
	for _, r := range f.found {
		isRow := strings.EqualFold(r.Name, rowTable)
		if !r.Qualifier || r.Schema == "" || isRow && strings.EqualFold(r.Schema, rowSchema) {
			continue
		}
		listed := slices.ContainsFunc(f.use.relations[strings.ToLower(r.Name)], func(n relationName) bool { return strings.EqualFold(n.schema, r.Schema) })
		if !listed || f.use.Qualifies(r.Name) && (isRow || f.contested[r.Start]) {
			return sqlerr.Unsupported(fmt.Sprintf("naming table %q both with and without its schema in a view, function or policy", r.Name)).
				WithHint("Give the table an alias, and qualify its columns with the alias.")
		}
	}
	return nil
}

// References returns the referenced relations and functions in source order. It omits CTEs in scope
// and functions with special syntax.
func (s *Statement) References() []Reference {
	f := s.findReferences()
	slices.SortFunc(f.found, func(a, b Reference) int { return a.Start - b.Start })
	// Remove duplicates, which arise because VALID_TIME EVERY copies the bounds of a time clause
	// into the tree.
	found := slices.Compact(f.found)
	includeKeywords(s.source(), found)
	return found
}

// includeKeywords extends the references to relations, which are in source order, over the rest of TABLE name,
// ONLY name, ONLY (name) and name *. The syntax tree has no positions for these tokens.
func includeKeywords(text string, refs []Reference) {
	sc := scanner{text: text}
	var before [3]token // the tokens that precede a name, nearest first
	for i := range refs {
		r := &refs[i]
		if r.Function || r.Qualifier {
			continue
		}
		for skipSpace(text, sc.pos) < r.Start {
			before = [3]token{sc.next(), before[0], before[1]}
		}
		previous, next := before[0], (&scanner{text: text, pos: r.End}).next()
		switch {
		case sc.is(before[0], "only"):
			r.Start, previous = before[0].start, before[1]
		case before[0].kind == '(' && sc.is(before[1], "only"):
			r.Start, r.End, previous = before[1].start, next.end, before[2]
		case text[next.start:next.end] == "*":
			r.End = next.end
		}
		if sc.is(previous, "table") {
			r.Start, r.Query = previous.start, true
		}
	}
}

func (s *Statement) findReferences() *referenceFinder {
	f := &referenceFinder{s: s, unqualified: map[string]bool{}, contested: map[int]bool{}}
	f.use = ColumnUse{names: map[string]bool{}, bare: map[string]bool{}, full: map[string]bool{}, relations: map[string][]relationName{}}
	f.visit(s.Node.ProtoReflect(), nil)
	for _, e := range s.extensions {
		if e.Condition != nil {
			f.visit(e.Condition.ProtoReflect(), nil)
		}
	}
	return f
}

type referenceFinder struct {
	s     *Statement
	found []Reference
	use   ColumnUse
	// unqualified holds the unqualified column names, in lower case. One that is also the name of a
	// relation can mean a whole row.
	unqualified map[string]bool
	// scopes holds the FROM items of each enclosing query, outermost first.
	scopes [][]fromItem
	// contested holds the positions of the columns written as schema.table.column at which several
	// FROM items have the table's name.
	contested map[int]bool
	// sampled is the relation of the TABLESAMPLE clause that was visited last.
	sampled *pg.RangeVar
}

// fromItem is an alias in a FROM clause, or the name of a table without one.
type fromItem struct {
	name  string
	alias bool
}

// appendFromItems appends the names that an element of a FROM clause introduces.
func appendFromItems(items []fromItem, m protoreflect.Message) []fromItem {
	switch x := m.Interface().(type) {
	case *pg.Alias:
		return append(items, fromItem{name: x.Aliasname, alias: true})
	case *pg.SelectStmt:
		return items
	case *pg.RangeVar:
		if x.Alias == nil {
			return append(items, fromItem{name: x.Relname})
		}
	}
	EachChild(m, func(child protoreflect.Message) { items = appendFromItems(items, child) })
	return items
}

// noteQualifier records how a column reference uses the name of a table. A name without a qualifier can
// be a whole row.
func (f *referenceFinder) noteQualifier(c *pg.ColumnRef) {
	name := c.Fields[max(len(c.Fields)-2, 0)].GetString_().GetSval()
	items, isTable := 0, false
	for _, scope := range f.scopes {
		for _, item := range scope {
			if strings.EqualFold(item.name, name) {
				items, isTable = items+1, isTable || !item.alias
			}
		}
	}
	switch {
	case len(c.Fields) > 2:
		f.use.full[strings.ToLower(name)], f.contested[int(c.Location)] = true, items > 1
	case isTable && !slices.Contains(f.scopes[len(f.scopes)-1], fromItem{name: name, alias: true}):
		f.use.bare[strings.ToLower(name)] = true
	}
}

// visit walks a subtree. with lists the CTE names in scope.
func (f *referenceFinder) visit(m protoreflect.Message, with []string) {
	switch x := m.Interface().(type) {
	case *pg.A_Star:
		f.use.All = true
	case *pg.JoinExpr:
		f.use.All = f.use.All || x.IsNatural || len(x.Alias.GetColnames()) > 0
	case *pg.Alias:
		f.use.addRelation(x.Aliasname, relationName{alias: true})
	case *pg.String:
		f.use.names[strings.ToLower(x.Sval)] = true
	case *pg.ColumnRef:
		f.noteQualifier(x)
		if len(x.Fields) == 1 {
			f.unqualified[strings.ToLower(x.Fields[0].GetString_().GetSval())] = true
		} else {
			f.add(int(x.Location), len(x.Fields)-1, Reference{Qualifier: true})
		}
	case *pg.RangeTableSample:
		f.sampled = x.Relation.GetRangeVar()
	case *pg.RangeVar:
		f.use.All = f.use.All || len(x.Alias.GetColnames()) > 0
		if x.Alias != nil {
			f.use.addRelation(x.Alias.Aliasname, relationName{alias: true})
		} else {
			f.use.addRelation(x.Relname, relationName{schema: x.Schemaname})
		}
		if x.Schemaname != "" || !slices.Contains(with, x.Relname) {
			f.add(int(x.Location), 0, Reference{Aliased: x.Alias != nil, Sampled: x == f.sampled, Timed: f.s.TimesOf(x) != nil})
		}
		if t := f.s.TimesOf(x); t != nil {
			f.timeClause(t.System, with)
			f.timeClause(t.Valid, with)
		}
		return
	case *pg.RangeFunction:
		call := x.Functions[0].GetList().GetItems()[0].GetFuncCall()
		if function, relation := HistoryCall(call); relation != nil {
			f.add(int(relation.Location), 0, Reference{Argument: true})
			f.use.All = f.use.All || function == "diff" // it compares all columns
		}
	case *pg.FuncCall:
		f.add(int(x.Location), len(x.Funcname), Reference{Function: true})
	case *pg.SelectStmt:
		if x.WithClause != nil {
			with = f.queries(x.WithClause, with)
		}
		var items []fromItem
		for _, n := range x.FromClause {
			items = appendFromItems(items, n.ProtoReflect())
		}
		defer f.enter(append(slices.Clip(f.scopes), items))()
	case *pg.RangeSubselect:
		if !x.Lateral && len(f.scopes) > 0 { // the subquery does not see the other items of its FROM clause
			defer f.enter(f.scopes[:len(f.scopes)-1])()
		}
	case *pg.WithClause:
		return
	}
	EachChild(m, func(child protoreflect.Message) { f.visit(child, with) })
}

// enter replaces f.scopes, and returns a function that restores them.
func (f *referenceFinder) enter(scopes [][]fromItem) (leave func()) {
	outer := f.scopes
	f.scopes = scopes
	return func() { f.scopes = outer }
}

// timeClause visits the expressions of a clause, which may be nil.
func (f *referenceFinder) timeClause(c *TimeClause, with []string) {
	if c != nil {
		f.visit(c.From.Node.ProtoReflect(), with)
		f.visit(c.To.Node.ProtoReflect(), with)
	}
}

// queries visits the CTEs of a WITH clause and returns the names in scope for its body. A CTE sees
// the preceding CTEs, or all of them with RECURSIVE.
func (f *referenceFinder) queries(c *pg.WithClause, with []string) []string {
	with = slices.Clone(with)
	names := make([]string, len(c.Ctes))
	for i, n := range c.Ctes {
		names[i] = n.GetCommonTableExpr().Ctename
	}
	if c.Recursive {
		with = append(with, names...)
	}
	for i, n := range c.Ctes {
		f.visit(n.GetCommonTableExpr().Ctequery.ProtoReflect(), with)
		with = append(with, names[i])
	}
	return with
}

// add records the name at loc. If parts is not 0, the name must have that many components.
func (f *referenceFinder) add(loc, parts int, r Reference) {
	ids := f.s.Idents(loc)
	if r.Qualifier && len(ids) > parts {
		ids = ids[:parts]
	}
	if len(ids) == 0 || parts > 0 && len(ids) != parts {
		return
	}
	r.Start, r.Name = loc, ids[len(ids)-1].Name
	if len(ids) > 1 {
		r.Schema = ids[len(ids)-2].Name
	}
	sc := scanner{text: f.s.source(), pos: loc}
	for i := range ids {
		if i > 0 {
			sc.next() // skip the dot between two parts of the name
		}
		r.End = sc.next().end
	}
	if r.Function && strings.HasPrefix(f.s.source()[skipSpace(f.s.source(), r.End):], "(") || !r.Function {
		f.found = append(f.found, r)
	}
}
