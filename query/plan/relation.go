package plan

import (
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// relation is an entry of the range table: something in FROM that has columns.
// Exactly one of table, query, cte and call is set.
type relation struct {
	name string
	cols []relationColumn

	table   *Relation // a stored or virtual table
	query   *query    // a subquery
	cte     *cteDef
	call    *Call // a function; cols are its columns, and the ordinality
	ordinal bool
	// scalar is true if the function is not set-returning.
	scalar bool

	// fields maps the field indexes of a stored table to columns. Columns are added on first
	// reference, because a table can have thousands.
	fields map[int]int
	sample *Sample // of a stored table
	asOf   string  // the snapshot that a stored table is read as of, "" for none
	// temporal is set only for a temporal table.
	temporal *Temporal
	// readsTemporal is true if the relation reads a temporal table at more than one valid time.
	readsTemporal bool
	// events is true if a temporal table is read as its raw event log.
	events bool
	// defaulted is true if NULLs are read as Pinot's default values.
	defaulted bool
	// restricted is true if a Guard restricts the relation, hasPolicy if it hides rows, and Target
	// if the statement writes to it.
	restricted, hasPolicy, target bool
	// rowType is the type of the relation's rows if that has a name, else the zero Type.
	rowType schema.Type
}

// relationColumn is a column of a relation.
type relationColumn struct {
	name string
	typ  schema.Type
	// source is the column of a table: a field of a stored one, a position in
	// a virtual one; -1 with pseudo set for a pseudo column.
	source int
	pseudo string
	// tableOID and attNum are the column's origin, as reported to clients.
	tableOID uint32
	attNum   int16
	// record is set for a composite column, whose fields are hidden columns.
	record   *recordInfo
	hidden   bool // not part of * and not found by name
	stored   bool // read without Pinot's default
	unmasked bool // for references at OwnLocation
}

// recordInfo says where the fields of a record column are.
type recordInfo struct {
	names    []string
	first    int
	nullable bool
	typ      schema.Type // as in recordExpr
}

// pseudoColumns exist on every stored table without being in its schema.
var pseudoColumns = map[string]schema.Type{
	"_segment":   schema.Text,
	"_partition": schema.Int32,
	"_seq":       schema.Int64,
	"_row":       schema.Int64, // _seq, or the position in the segment for batch-loaded rows
}

func newTableRelation(r *Relation, name string) *relation {
	rel := &relation{name: name, table: r}
	if r.Table != nil {
		rel.fields = map[int]int{}
		if r.Columns != nil {
			rel.restrictColumns(r.Columns)
		}
		return rel
	}
	for i, c := range r.Virtual.Cols {
		rel.cols = append(rel.cols, relationColumn{name: c.Name, typ: c.Type, source: i, tableOID: c.TableOID, attNum: c.AttNum})
	}
	n := len(r.Virtual.Cols)
	if r.Virtual.Replacing {
		rel.cols = append(rel.cols, relationColumn{name: "xmax", typ: schema.Type{ID: schema.TypeXID}, source: n, pseudo: "xmax", hidden: true})
	}
	if r.Virtual.Numbered {
		rel.cols = append(rel.cols, relationColumn{name: "_segment", typ: schema.Text, source: n, pseudo: "_segment", hidden: true},
			relationColumn{name: "_row", typ: schema.Int64, source: n + 1, pseudo: "_row", hidden: true})
	}
	return rel
}

// restrictColumns limits a relation to the given columns and names. Dropped columns are skipped.
func (r *relation) restrictColumns(columns []KnownColumn) {
	for _, c := range columns {
		if i := r.table.Table.Schema.IndexID(c.ID); i >= 0 {
			r.cols[r.fieldColumn(i)].name = c.Name
		}
	}
	r.fields = nil
}

// fieldColumn returns the column for a field of a stored table.
func (r *relation) fieldColumn(i int) int {
	if c, ok := r.fields[i]; ok {
		return c
	}
	f := &r.table.Table.Schema.Fields[i]
	r.cols = append(r.cols, relationColumn{name: f.Name, typ: f.Type, source: i, tableOID: r.table.OID, attNum: int16(i + 1)})
	r.fields[i] = len(r.cols) - 1
	return len(r.cols) - 1
}

// pseudoColumn returns the pseudo column of that name.
func (r *relation) pseudoColumn(name string) (int, bool) {
	t, ok := pseudoColumn(r.table.Table, name)
	if !ok {
		return 0, false
	}
	for i := range r.cols {
		if r.cols[i].pseudo == name {
			return i, true
		}
	}
	r.cols = append(r.cols, relationColumn{name: name, typ: t, source: -1, pseudo: name, hidden: true})
	return len(r.cols) - 1, true
}

// visible returns the columns that * stands for.
func (r *relation) visible() []int {
	var out []int
	if r.fields != nil {
		for i := range r.table.Table.Schema.Fields {
			out = append(out, r.fieldColumn(i))
		}
		return out
	}
	for i := range r.cols {
		if !r.cols[i].hidden {
			out = append(out, i)
		}
	}
	return out
}

// matchKind is the quality of a name match.
type matchKind uint8

const (
	noMatch        matchKind = iota
	caseMatch                // differs by case only
	exactMatch               // exact, or lower case for an unquoted name
	ambiguousMatch           // ambiguous
)

// find looks up a column.
func (r *relation) find(id sql.Ident) (int, matchKind) {
	if r.fields == nil {
		c, m := findName(len(r.cols), func(i int) (string, bool) { return r.cols[i].name, !r.cols[i].hidden }, id)
		if m == noMatch {
			if at := slices.IndexFunc(r.cols, func(c relationColumn) bool { return c.hidden && c.pseudo != "" && c.pseudo == id.Name }); at >= 0 {
				return at, exactMatch
			}
		}
		return c, m
	}
	i, err := r.table.Table.Schema.Lookup(id.Name, id.Quoted)
	switch {
	case errors.Is(err, schema.ErrAmbiguousName):
		return 0, ambiguousMatch
	case err == nil && i >= 0:
		m := caseMatch
		if n := r.table.Table.Schema.Fields[i].Name; n == id.Name || n == strings.ToLower(id.Name) {
			m = exactMatch
		}
		return r.fieldColumn(i), m
	}
	if c, ok := r.pseudoColumn(id.Name); ok {
		return c, exactMatch
	}
	return 0, noMatch
}

// findName searches n names. It prefers an exact match, after lowercasing an unquoted identifier.
// An unquoted identifier also matches case-insensitively.
func findName(n int, at func(int) (name string, ok bool), id sql.Ident) (int, matchKind) {
	want := id.Name
	if !id.Quoted {
		want = strings.ToLower(want)
	}
	found, best := 0, noMatch
	for i := range n {
		name, ok := at(i)
		if !ok {
			continue
		}
		m := noMatch
		switch {
		case name == want:
			m = exactMatch
		case !id.Quoted && strings.EqualFold(name, want):
			m = caseMatch
		}
		switch {
		case m == noMatch || m < best:
		case m == best || best == ambiguousMatch && m == exactMatch:
			best = ambiguousMatch
		default:
			found, best = i, m
		}
	}
	return found, best
}

// names lists the column names of a relation, for "did you mean".
func (r *relation) names() []string {
	var out []string
	if r.fields != nil {
		for i := range r.table.Table.Schema.Fields {
			out = append(out, r.table.Table.Schema.Fields[i].Name)
		}
		return out
	}
	for i := range r.cols {
		if !r.cols[i].hidden {
			out = append(out, r.cols[i].name)
		}
	}
	return out
}

// rename gives the visible columns of a relation the names of an alias list.
func (r *relation) rename(names []string) error {
	if len(names) == 0 {
		return nil
	}
	vis := r.visible()
	if len(names) > len(vis) {
		return sqlerr.New(sqlerr.InvalidColumnReference, "table %q has %d columns available but %d columns specified",
			r.name, len(vis), len(names))
	}
	for i, n := range names {
		r.cols[vis[i]].name = n
	}
	if r.fields != nil {
		// The names now differ from the schema, so lookups must use the column list.
		r.fields = nil
	}
	return nil
}

// ref is a reference to a column.
func (r *relation) ref(col, loc int) Expr {
	if loc == OwnLocation && r.restricted && r.table != nil && (r.target || r.cols[col].pseudo != "") {
		col = r.unmaskedColumn(col)
	}
	c := &r.cols[col]
	if c.record != nil {
		rec := &recordExpr{names: c.record.names, nullable: c.record.nullable, typ: c.record.typ}
		for i := range c.record.names {
			rec.fields = append(rec.fields, r.ref(c.record.first+i, loc))
		}
		return rec
	}
	v := &columnVar{rel: r, col: col, typ: c.typ, loc: loc}
	if array, ok := c.typ.Array(); ok {
		return &Cast{Arg: v, Typ: array}
	}
	return v
}
