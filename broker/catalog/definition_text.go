package catalog

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// View and function definitions are stored as written, together with the objects that their names
// resolved to. When a definition is printed, each name is replaced with the object's current name,
// and qualified if the object is not on the search path, so that the text keeps its meaning.

// definitionSQL returns the SQL of a view or function, with its names rewritten so that they resolve
// correctly under the given search path.
func (s *snapshot) definitionSQL(o *object, path []string) string {
	if err := plan.Current().Canceled(); err != nil { // a system table can print every definition
		sqlerr.Abort(err)
	}
	targets := s.targetsOf(o)
	if last := o.trees.printed.Load(); last != nil && slices.Equal(last.path, path) && slices.Equal(last.targets, targets) {
		return last.text
	}
	text := sql.TrimEnd(strings.TrimSpace(o.SQL))
	stmt, err := o.statement()
	if err != nil {
		return text
	}
	text = replaceReferences(text, stmt, s.newRenamer(o, stmt, path).currentName)
	// The memory limit of definitions allows for a few copies of their text, but not for long select lists or paths.
	if len(path) <= maxPrintedPath && len(text) <= 2*len(o.SQL)+printedSlack {
		o.trees.printed.Store(&printedSQL{text, slices.Clone(path), targets})
	}
	return text
}

const printedSlack, maxPrintedPath = 512, 8

// printedSQL is a result of definitionSQL, with everything besides the definition that it depends on.
type printedSQL struct {
	text    string
	path    []string
	targets []refTarget
}

// refTarget is what renamer.currentName reads about the object of a Ref. It is zero if the object does not exist.
type refTarget struct {
	namespace, name string
	isTable         bool
	columns         weak.Pointer[schema.Schema] // weak, so that it keeps no old version of a table alive
}

func (s *snapshot) targetsOf(o *object) []refTarget {
	targets := make([]refTarget, len(o.Refs))
	for i, r := range o.Refs {
		if s.isFunction(r.ID) {
			targets[i] = refTarget{namespace: s.objects[r.ID].namespace, name: s.objects[r.ID].name}
		} else if e := s.entryByID(r.ID); e != nil {
			targets[i] = refTarget{e.namespace, e.name, e.isTable(), weak.Make(e.table.Schema)}
		}
	}
	return targets
}

// replaceReferences rewrites the names of tables and functions in text, which is the source of stmt.
// replace returns false for a name that stays.
func replaceReferences(text string, stmt *sql.Statement, replace func(*sql.Reference) (string, bool)) string {
	var out strings.Builder
	at := 0
	for _, r := range stmt.References() {
		now, ok := replace(&r)
		if !ok || r.Start < at || r.End > len(text) {
			continue
		}
		out.WriteString(text[at:r.Start])
		out.WriteString(now)
		if at = r.End; at < len(text) && startsName(text[at]) { // as in ONLY(t)WHERE
			out.WriteByte(' ')
		}
	}
	return out.String() + text[at:]
}

// startsName reports whether a keyword or an identifier can start with the byte c.
func startsName(c byte) bool {
	return c >= utf8.RuneSelf || c == '_' || c == '"' || unicode.IsLetter(rune(c))
}

// renamer brings the names in one stored definition up to date.
type renamer struct {
	s     *snapshot
	refs  []Ref
	use   sql.ColumnUse
	path  []string
	names []string // use.SortedNames()

	selectLists map[*Ref]*string // the results of selectList; nil for a table that needs none
	listBytes   int              // the length of the select lists that have been printed
}

// maxSelectListBytes limits renamer.listBytes, because each reference to a table can repeat all its columns.
const maxSelectListBytes = 1 << 20

// OmittedColumns stands for a select list that cannot be printed. It is not valid SQL, so that the text cannot take on
// another meaning. An error instead would let one definition make pg_views or pg_proc fail for all users.
const OmittedColumns = "<original columns omitted>"

func (s *snapshot) newRenamer(o *object, stmt *sql.Statement, path []string) *renamer {
	use := stmt.ColumnUse()
	return &renamer{s: s, refs: o.Refs, use: use, path: path, names: use.SortedNames(), selectLists: map[*Ref]*string{}}
}

// selectList returns the select list that restores the former columns of t, if the definition needs one.
func (n *renamer) selectList(ref *Ref, t *schema.Table) (_ string, needed bool) {
	list, known := n.selectLists[ref]
	if !known && ref.affectedByChanges(t.Schema, n.use) {
		list = new(OmittedColumns)
		if system := ref.systemColumns(t, n.names); len(system) == 0 || !n.use.All { // a subquery cannot hide them from *
			*list = strings.Join(append(ref.formerColumns(t), system...), ", ")
		}
	}
	if n.selectLists[ref] = list; list == nil {
		return "", false
	}
	return *list, true
}

// limit counts a select list that is about to be printed, and returns the text to print.
func (n *renamer) limit(list string) string {
	if n.listBytes += len(list); n.listBytes > maxSelectListBytes {
		return OmittedColumns
	}
	return list
}

// currentName returns the SQL that replaces a table or function name in a stored definition, which
// reflects any renames since its creation. ok is false if the name stays as written.
func (n *renamer) currentName(r *sql.Reference) (text string, ok bool) {
	s, refs, use, path := n.s, n.refs, n.use, n.path
	i := slices.IndexFunc(refs, func(x Ref) bool {
		return strings.EqualFold(x.Schema, r.Schema) && strings.EqualFold(x.Name, r.Name) && x.ID != 0 && r.Function == s.isFunction(x.ID)
	})
	if i < 0 || r.Qualifier && r.Schema == "" { // table.column stays valid, because the old name becomes an alias
		return "", false
	}
	if r.Function {
		o := s.objects[refs[i].ID]
		return visibleName(o.namespace, o.name, path), true
	}
	e := s.entryByID(refs[i].ID)
	if e == nil {
		return "", false
	}
	name := e.name
	if tableType := refs[i].tableType(); tableType != "" && e.isTable() {
		name += "_" + string(tableType)
	}
	needsAlias := !strings.EqualFold(name, r.Name)
	if !needsAlias && use.QualifiesWithSchema(r.Name) {
		path = nil // the columns keep the schema, so FROM must name it too
	}
	text = visibleName(e.namespace, name, path)
	if list, needed := n.selectList(&refs[i], e.table); needed {
		needsAlias = true
		// A subquery cannot be sampled, and has no history.
		if r.Sampled || r.Timed || r.Argument {
			list = OmittedColumns
		}
		if !r.Qualifier {
			text = "(SELECT " + n.limit(list) + " FROM " + text + ")"
		}
	}
	// An alias cannot be schema-qualified, so tables of the same name need different aliases. If a column
	// needs the old name, sql.Statement.CheckQualifiers has made sure that the name alone is unambiguous.
	alias := r.Name
	if use.Ambiguous(r.Name) && !use.Qualifies(r.Name) {
		for alias = fmt.Sprintf("t%d", refs[i].ID); use.Names(alias); {
			alias += "_"
		}
	}
	switch {
	case r.Qualifier && needsAlias:
		return pgtype.QuoteIdent(alias), true
	case r.Qualifier:
		return pgtype.QuoteIdent(e.namespace) + "." + pgtype.QuoteIdent(name), true
	case needsAlias && !r.Aliased && !r.Argument:
		text += " " + pgtype.QuoteIdent(alias)
	}
	if r.Query { // TABLE accepts neither a subquery nor an alias
		text = "SELECT * FROM " + text
	}
	return text, true
}

// affectedByChanges reports whether a definition that uses the given columns could mean something else
// with the table's current columns than with those that it was written for.
func (r *Ref) affectedByChanges(now *schema.Schema, use sql.ColumnUse) bool {
	if r.columnsOf(now) == nil {
		return false
	}
	return use.All || slices.ContainsFunc(now.Fields, func(f schema.Field) bool {
		was := r.formerName(f.ID)
		return was != f.Name && (use.Names(was) || use.Names(f.Name))
	})
}

// formerName returns the name that a column had when the definition was written, or "".
func (r *Ref) formerName(id uint32) string {
	if i := slices.IndexFunc(r.Columns, func(c RefColumn) bool { return c.ID == id }); i >= 0 {
		return r.Columns[i].Name
	}
	return ""
}

// formerColumns returns a select list that gives t the columns that it had when the definition was written.
func (r *Ref) formerColumns(t *schema.Table) (list []string) {
	for _, c := range r.Columns {
		switch f := fieldByID(t.Schema, c.ID); {
		case f == nil:
		case f.Name == c.Name:
			list = append(list, pgtype.QuoteIdent(c.Name))
		default:
			list = append(list, pgtype.QuoteIdent(f.Name)+" AS "+pgtype.QuoteIdent(c.Name))
		}
	}
	return list
}

// systemColumns returns the names that are system columns or pseudocolumns of t. It leaves out the system columns
// with a constant value, such as xmin. In a query, such a name more likely means an ordinary column of another table.
func (r *Ref) systemColumns(t *schema.Table, names []string) (list []string) {
	for _, name := range names {
		if (name == "ctid" || name == "tableoid" || logical.IsPseudoColumn(t, name)) && t.Schema.Index(name) < 0 &&
			!slices.ContainsFunc(r.Columns, func(c RefColumn) bool { return c.Name == name }) {
			list = append(list, name)
		}
	}
	return list
}

// MayUseColumn reports whether the object o, which depends on a table, may depend on the table's column
// with the given ID. It is false only for a view that certainly does not.
func (c *Catalog) MayUseColumn(o *pb.SQLObject, table, column uint32) bool {
	view := c.snapshot().objects[o.Id]
	if view == nil || o.Kind != KindView {
		return true
	}
	stmt, err := view.statement()
	if err != nil {
		return true
	}
	use := stmt.ColumnUse()
	return slices.ContainsFunc(view.Refs, func(r Ref) bool {
		was := r.formerName(column)
		return r.ID == table && (len(r.Columns) == 0 || was != "" && (use.All || use.Names(was)))
	})
}

func (s *snapshot) isFunction(id uint32) bool {
	o := s.objects[id]
	return o != nil && o.Kind == KindFunction
}

func fieldByID(s *schema.Schema, id uint32) *schema.Field {
	for i := range s.Fields {
		if s.Fields[i].ID == id {
			return &s.Fields[i]
		}
	}
	return nil
}

// visibleName quotes a name, and qualifies it if its schema is not on the search path.
func visibleName(space, name string, path []string) string {
	if slices.Contains(path, space) {
		return pgtype.QuoteIdent(name)
	}
	return pgtype.QuoteIdent(space) + "." + pgtype.QuoteIdent(name)
}

// viewText is the query of a view as PostgreSQL prints it.
func (s *snapshot) viewText(e *entry, path []string) string {
	text := s.definitionSQL(e.view, path)
	if e.view.Named {
		names := make([]string, len(e.view.Columns))
		for i, c := range e.view.Columns {
			names[i] = c.Name
		}
		text = "SELECT * FROM (" + text + ") AS " + pgtype.QuoteIdent(e.name) + "(" + identList(names) + ")"
	}
	return " " + text + ";"
}

// lazyViewText returns the value of a view's source column for rowset.Add.
func (s *snapshot) lazyViewText(e *entry) func() string {
	return func() string { return s.viewText(e, []string{schema.PublicSchema}) }
}

// ViewDef returns the query of a view.
func (c *Catalog) ViewDef(oid uint32) (string, bool) {
	return c.ViewDefIn([]string{schema.PublicSchema}, oid)
}

// ViewDefIn is like ViewDef, but qualifies the names that are not on the given search path.
func (c *Catalog) ViewDefIn(path []string, oid uint32) (string, bool) {
	s := c.snapshot()
	e := s.byOID[oid]
	if e == nil || e.view == nil {
		return "", false
	}
	return s.viewText(e, path), true
}
