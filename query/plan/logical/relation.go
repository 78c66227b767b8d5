package logical

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Relation is an entry of the range table: a FROM item that has columns. Exactly one of Table,
// Query, CTE and Call is set.
type Relation struct {
	Name string
	Cols []relationColumn

	Table   *plan.Relation // a stored or virtual table
	Query   *Query         // a subquery
	CTE     *CTEDef
	Call    *plan.Call // a function; Cols are its result columns and the ordinality column
	Ordinal bool
	// scalar is true if the function is not set-returning.
	scalar bool

	// fields maps the field indexes of a stored table to columns. Columns are added on first
	// reference, because a table can have thousands.
	fields map[int]int
	// Dropped lists the columns that the table has lost since the enclosing view, function or policy was defined.
	// They keep their names and positions, so that no reference to one of them takes on another meaning.
	Dropped []DroppedColumn
	Sample  *plan.Sample // TABLESAMPLE clause of a stored table
	AsOf    string       // name of the snapshot to read, or ""
	// Temporal is set only for a temporal table.
	Temporal *plan.Temporal
	// ReadsTemporal is true if the relation reads a temporal table at more than one valid time.
	ReadsTemporal bool
	// Events is true if a temporal table is read as its raw event log.
	Events bool
	// Defaulted is true if NULLs are read as Pinot's default values.
	Defaulted bool
	// Restricted is true if access control (plan.Guard) restricts the relation. HasPolicy is true
	// if a row-level security policy hides some of its rows, or a mask reads one of its columns. Target
	// is true if the statement writes to the relation.
	Restricted, HasPolicy, Target bool
	// RowType is the type of the relation's rows if that has a name, else the zero Type.
	RowType schema.Type
	// NullExtended is true once the binder has put the relation on a side that an outer join fills with NULLs.
	NullExtended bool
	// NotInValues marks the subquery of a NOT IN on several columns; see SemiJoinSpec.notInKeys. It is never merged into
	// its parent, whose predicates must remain join keys.
	NotInValues bool
}

// DroppedColumn is an element of Relation.Dropped.
type DroppedColumn struct {
	Name     string
	Position int // among the visible and the dropped columns
}

// DroppedColumnError is the error for a use of one of Relation.Dropped. loc is the position of the use, or -1.
func DroppedColumnError(name string, loc int) error {
	return sqlerr.New(sqlerr.UndefinedColumn, "column %q has been dropped", name).At(loc)
}

// relationColumn is a column of a relation.
type relationColumn struct {
	Name string
	Typ  schema.Type
	// Source is the column's index in the schema of a stored table, or among the columns of a
	// virtual table. It is -1 for a pseudocolumn, which Pseudo names.
	Source int
	Pseudo string
	// TableOID and AttNum are the column's origin, as reported to clients.
	TableOID uint32
	AttNum   int16
	// undeclared is OutputColumn.Undeclared.
	undeclared bool
	// record is set for a composite column, whose fields are hidden columns.
	record   *recordInfo
	Hidden   bool // not part of * and not found by name
	Stored   bool // reads NULL as stored, without substituting Pinot's default value
	Unmasked bool // bypasses the column mask; see plan.OwnLocation
	// Computed, if set, is an expression that the table scan evaluates to produce this column. It
	// reads only the column whose index is input.
	Computed plan.Expr
	input    int
}

// recordInfo locates the hidden columns that hold the fields of a record column, followed by its RecordExpr.Presence.
type recordInfo struct {
	names    []string
	first    int
	nullable bool
	typ      schema.Type // the table's row type, or the zero Type
	starErr  error
}

// row assembles the row from its hidden columns. column returns the expression for the column with an index.
func (info *recordInfo) row(column func(int) plan.Expr) *RecordExpr {
	r := &RecordExpr{Names: info.names, Nullable: info.nullable, Typ: info.typ, StarErr: info.starErr}
	for i := range info.names {
		r.Fields = append(r.Fields, column(info.first+i))
	}
	r.Presence = column(info.first + len(info.names))
	return r
}

// NewTableRelation returns the range table entry for a stored or virtual table.
func NewTableRelation(r *plan.Relation, name string) *Relation {
	rel := &Relation{Name: name, Table: r}
	if r.Table != nil {
		rel.fields = map[int]int{}
		if r.Columns != nil {
			rel.restrictColumns(r.Columns)
		}
		return rel
	}
	for i, c := range r.Virtual.Cols {
		rel.Cols = append(rel.Cols, relationColumn{Name: c.Name, Typ: c.Type, Source: i, TableOID: c.TableOID, AttNum: c.AttNum})
	}
	n := len(r.Virtual.Cols)
	if r.Virtual.Replacing {
		rel.Cols = append(rel.Cols, relationColumn{Name: "xmax", Typ: schema.Type{ID: schema.TypeXID}, Source: n, Pseudo: "xmax", Hidden: true})
	}
	if r.Virtual.Numbered {
		rel.Cols = append(rel.Cols, relationColumn{Name: "_segment", Typ: schema.Text, Source: n, Pseudo: "_segment", Hidden: true},
			relationColumn{Name: "_row", Typ: schema.Int64, Source: n + 1, Pseudo: "_row", Hidden: true})
	}
	return rel
}

// CloneTable returns another range table entry for the same stored table, with the same columns.
func (r *Relation) CloneTable() *Relation {
	out := *r
	out.Cols, out.fields, out.Temporal = slices.Clone(r.Cols), maps.Clone(r.fields), r.Temporal.Clone()
	return &out
}

// restrictColumns limits a relation to the given columns and names.
func (r *Relation) restrictColumns(columns []plan.KnownColumn) {
	for position, c := range columns {
		if i := r.Table.Table.Schema.IndexID(c.ID); i >= 0 {
			r.Cols[r.FieldColumn(i)].Name = c.Name
		} else {
			r.Dropped = append(r.Dropped, DroppedColumn{c.Name, position})
		}
	}
	r.fields = nil
}

// FieldColumn returns the column for a field of a stored table.
func (r *Relation) FieldColumn(i int) int {
	if c, ok := r.fields[i]; ok {
		return c
	}
	f := &r.Table.Table.Schema.Fields[i]
	r.Cols = append(r.Cols, relationColumn{Name: f.Name, Typ: f.Type, Source: i, TableOID: r.Table.OID, AttNum: int16(i + 1)})
	r.fields[i] = len(r.Cols) - 1
	return len(r.Cols) - 1
}

// PseudoColumn returns the pseudo column of that name.
func (r *Relation) PseudoColumn(name string) (int, bool) {
	t, ok := pseudoColumn(r.Table.Table, name)
	if !ok {
		return 0, false
	}
	for i := range r.Cols {
		if r.Cols[i].Pseudo == name {
			return i, true
		}
	}
	r.Cols = append(r.Cols, relationColumn{Name: name, Typ: t, Source: -1, Pseudo: name, Hidden: true})
	return len(r.Cols) - 1, true
}

// Visible returns the columns that * stands for.
func (r *Relation) Visible() []int {
	var out []int
	if r.fields != nil {
		for i := range r.Table.Table.Schema.Fields {
			out = append(out, r.FieldColumn(i))
		}
		return out
	}
	for i := range r.Cols {
		if !r.Cols[i].Hidden {
			out = append(out, i)
		}
	}
	return out
}

// PresenceColumn returns a hidden column that is TRUE in every row of a stored table or a SELECT, so that only an
// outer join makes it NULL. ok is false for other relations.
func (r *Relation) PresenceColumn() (col int, ok bool) {
	// PostgreSQL's errors use this name for a whole row.
	c := relationColumn{Name: "*", Typ: schema.Bool, Source: -1, Hidden: true, Unmasked: true}
	if col := slices.IndexFunc(r.Cols, func(old relationColumn) bool {
		return old.Hidden && old.Unmasked && old.Source < 0 && old.Name == c.Name
	}); col >= 0 {
		return col, true
	}
	switch {
	case r.Query != nil:
		body, isSelect := r.Query.Body.(*SelectBody)
		if !isSelect {
			return 0, false
		}
		body.Targets = append(body.Targets, Target{Name: c.Name, Expr: plan.BoolConst(true)})
		r.Query.Cols = append(r.Query.Cols, OutputColumn{Name: c.Name, Typ: c.Typ})
	case r.Table != nil && r.Table.Table != nil && len(r.Visible()) > 0:
		c.Computed, c.input = plan.BoolConst(true), r.Visible()[0]
	default:
		return 0, false
	}
	r.Cols = append(r.Cols, c)
	return len(r.Cols) - 1, true
}

// MatchKind is the quality of a name match.
type MatchKind uint8

// The results of looking up a column name. A later one takes precedence over an earlier one.
const (
	NoMatch        MatchKind = iota
	caseMatch                // the names are equal only if case is ignored
	ExactMatch               // the names are equal, after lowercasing an unquoted identifier
	AmbiguousMatch           // several columns match
)

// Find looks up a column.
func (r *Relation) Find(id sql.Ident) (int, MatchKind) {
	if r.fields == nil {
		c, m := FindName(len(r.Cols), func(i int) (string, bool) { return r.Cols[i].Name, !r.Cols[i].Hidden }, id)
		if m == NoMatch {
			if at := slices.IndexFunc(r.Cols, func(c relationColumn) bool { return c.Hidden && c.Pseudo != "" && c.Pseudo == id.Name }); at >= 0 {
				return at, ExactMatch
			}
		}
		if m == NoMatch && r.Table != nil && r.Table.Table != nil {
			if at, ok := r.PseudoColumn(id.Name); ok {
				return at, ExactMatch
			}
		}
		return c, m
	}
	i, err := r.Table.Table.Schema.Lookup(id.Name, id.Quoted)
	switch {
	case errors.Is(err, schema.ErrAmbiguousName):
		return 0, AmbiguousMatch
	case err == nil && i >= 0:
		m := caseMatch
		if n := r.Table.Table.Schema.Fields[i].Name; n == id.Name || n == strings.ToLower(id.Name) {
			m = ExactMatch
		}
		return r.FieldColumn(i), m
	}
	if c, ok := r.PseudoColumn(id.Name); ok {
		return c, ExactMatch
	}
	return 0, NoMatch
}

// FindName searches n names. It prefers an exact match, after lowercasing an unquoted identifier.
// An unquoted identifier also matches case-insensitively.
func FindName(n int, at func(int) (name string, ok bool), id sql.Ident) (int, MatchKind) {
	want := id.Name
	if !id.Quoted {
		want = strings.ToLower(want)
	}
	found, best := 0, NoMatch
	for i := range n {
		name, ok := at(i)
		if !ok {
			continue
		}
		m := NoMatch
		switch {
		case name == want:
			m = ExactMatch
		case !id.Quoted && strings.EqualFold(name, want):
			m = caseMatch
		}
		switch {
		case m == NoMatch || m < best:
		case m == best || best == AmbiguousMatch && m == ExactMatch:
			best = AmbiguousMatch
		default:
			found, best = i, m
		}
	}
	return found, best
}

// Names lists the column names of a relation, for "did you mean".
func (r *Relation) Names() []string {
	var out []string
	if r.fields != nil {
		for i := range r.Table.Table.Schema.Fields {
			out = append(out, r.Table.Table.Schema.Fields[i].Name)
		}
		return out
	}
	for i := range r.Cols {
		if !r.Cols[i].Hidden {
			out = append(out, r.Cols[i].Name)
		}
	}
	return out
}

// Rename gives the visible columns of a relation the names of an alias list.
func (r *Relation) Rename(names []string) error {
	if len(names) == 0 {
		return nil
	}
	if len(r.Dropped) > 0 && r.Dropped[0].Position < len(names) {
		return DroppedColumnError(r.Dropped[0].Name, -1)
	}
	vis := r.Visible()
	if len(names) > len(vis) {
		return sqlerr.New(sqlerr.InvalidColumnReference, "table %q has %d columns available but %d columns specified",
			r.Name, len(vis), len(names))
	}
	for i, n := range names {
		r.Cols[vis[i]].Name = n
	}
	if r.fields != nil {
		// The aliases replace the names in the table's schema. Clear fields, so that name lookups
		// search r.Cols instead of the schema.
		r.fields = nil
	}
	return nil
}

// Ref returns an expression that references a column of the relation.
func (r *Relation) Ref(col, loc int) plan.Expr {
	if loc == plan.OwnLocation && r.Restricted && r.Table != nil && (r.Target || r.Cols[col].Pseudo != "") {
		col = r.unmaskedColumn(col)
	}
	c := &r.Cols[col]
	if c.record != nil {
		rec := c.record.row(func(i int) plan.Expr { return r.Ref(i, loc) })
		rec.Nullable = rec.Nullable || r.NullExtended
		return rec
	}
	v := &ColumnVar{Rel: r, Col: col, Typ: c.Typ, Loc: loc}
	if array, ok := c.Typ.Array(); ok {
		return &plan.Cast{Arg: v, Typ: array}
	}
	return v
}

// NewQueryRelation returns the range table entry for a derived table.
func NewQueryRelation(name string, q *Query) *Relation {
	rel := &Relation{Name: name, Query: q}
	rel.AddColumns(q.Cols)
	return rel
}

// AddColumns appends the output columns of a query to the relation.
func (r *Relation) AddColumns(cols []OutputColumn) {
	for _, c := range cols {
		r.Cols = append(r.Cols, relationColumn{Name: c.Name, Typ: c.Typ, Hidden: c.hidden, record: c.Record, undeclared: c.Undeclared})
	}
}

// NewFunctionRelation returns the range table entry for a function in FROM. A single result column
// is named after the relation, unless the function declares a column name, as jsonb_array_elements
// does.
func NewFunctionRelation(name string, c *plan.Call, ordinality bool) *Relation {
	rel := &Relation{Name: name, Call: c, Ordinal: ordinality, scalar: !c.Fn.Set}
	switch {
	case len(c.Fn.SetCols) > 1:
		for _, s := range c.Fn.SetCols {
			rel.Cols = append(rel.Cols, relationColumn{Name: s.Name, Typ: s.Type})
		}
	case len(c.Fn.SetCols) == 1 && c.Fn.SetCols[0].Name != c.Fn.Name:
		rel.Cols = append(rel.Cols, relationColumn{Name: c.Fn.SetCols[0].Name, Typ: c.Typ})
	default:
		rel.Cols = append(rel.Cols, relationColumn{Name: name, Typ: c.Typ})
	}
	if ordinality {
		rel.Cols = append(rel.Cols, relationColumn{Name: "ordinality", Typ: schema.Int64})
	}
	return rel
}

// ColumnID returns the table or view column ID of column col, or 0 for a pseudocolumn.
func (r *Relation) ColumnID(col int) uint32 {
	switch c := &r.Cols[col]; {
	case r.Table == nil: // a view
		return uint32(col + 1)
	case c.Pseudo != "" || c.Computed != nil:
		return 0
	default:
		return r.Table.Definition().Schema.Fields[c.Source].ID
	}
}

// StoredColumn returns the column that reads a table field without Pinot's default values.
func (r *Relation) StoredColumn(field int) int {
	if r.fields != nil {
		r.FieldColumn(field)
	}
	if i := slices.IndexFunc(r.Cols, func(c relationColumn) bool { return c.Source == field && c.Pseudo == "" && c.Stored == r.Defaulted }); i >= 0 {
		return i
	}
	f := &r.Table.Definition().Schema.Fields[field]
	r.Cols = append(r.Cols, relationColumn{Name: f.Name, Typ: f.Type, Source: field, Hidden: true, Stored: r.Defaulted})
	return len(r.Cols) - 1
}

// unmaskedColumn returns a hidden duplicate of a column to which no column mask applies. It serves
// generated references whose values the client never sees; see plan.OwnLocation.
func (r *Relation) unmaskedColumn(col int) int {
	twin := r.Cols[col]
	twin.Unmasked, twin.Hidden = true, true
	if !slices.Contains(r.Cols, twin) {
		r.Cols = append(r.Cols, twin)
	}
	return slices.Index(r.Cols, twin)
}

// ComputedColumn returns a hidden column of a stored table whose value is e. e must be strict, must
// not fail, and must read only column input.
func (r *Relation) ComputedColumn(input int, e plan.Expr) int {
	if i := slices.IndexFunc(r.Cols, func(c relationColumn) bool { return c.Computed != nil && plan.SameExpr(c.Computed, e) }); i >= 0 {
		return i
	}
	name := plan.ExprString(replaceColumns(e, &plan.ColRef{Name: r.Cols[input].Name, Typ: r.Cols[input].Typ}))
	r.Cols = append(r.Cols, relationColumn{Name: name, Typ: e.Type(), Source: -1, Hidden: true, Computed: e, input: input})
	return len(r.Cols) - 1
}

// replaceColumns replaces every column reference in e.
func replaceColumns(e, with plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if _, ok := x.(*ColumnVar); ok {
			return with
		}
		return x
	})
}

// LeafCol returns the leaf column that reads column i of a stored table.
func (r *Relation) LeafCol(i int) plan.LeafCol {
	c := &r.Cols[i]
	if c.Computed != nil {
		return r.LeafCol(c.input)
	}
	if c.Pseudo == schema.OpColumn && r.Events {
		return plan.LeafCol{ID: schema.OpColumnID, Name: c.Pseudo, Type: c.Typ}
	}
	switch c.Pseudo {
	case "":
	case "_sys_from_at", "_sys_to_at":
		// Read _sys_from or _sys_to. The timestamp type makes the scan return commit times instead
		// of commit numbers.
		return plan.LeafCol{Name: c.Pseudo, Type: c.Typ, Pseudo: strings.TrimSuffix(c.Pseudo, "_at")}
	default:
		return plan.LeafCol{Name: c.Pseudo, Type: c.Typ, Pseudo: c.Pseudo}
	}
	col := plan.NewLeafCol(&r.Table.Table.Schema.Fields[c.Source])
	col.Type = c.Typ
	return col
}
