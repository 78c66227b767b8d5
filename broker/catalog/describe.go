package catalog

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// TableSummary identifies a table, view or materialized view.
type TableSummary struct {
	OID          uint32
	Schema, Name string
	Kind         string // "table", "view" or "materialized view"
}

var tableKinds = map[string]string{"r": "table", "v": "view", "m": "materialized view"}

// TableSummaries returns all user tables and views, regardless of privileges.
func (c *Catalog) TableSummaries() (out []TableSummary) {
	for _, e := range c.snapshot().entries {
		if kind, ok := tableKinds[e.kind()]; ok {
			out = append(out, TableSummary{OID: e.oid, Schema: e.namespace, Name: e.name, Kind: kind})
		}
	}
	return out
}

// ColumnSummary describes a column. Default is an expression or a GENERATED clause. Default and
// Comment are empty if the column has none.
type ColumnSummary struct {
	Name, Type       string
	NotNull          bool
	Default, Comment string
}

// ColumnSummaries returns the columns of a user or system relation, or nil for an unknown OID.
func (c *Catalog) ColumnSummaries(oid uint32) (out []ColumnSummary) {
	if d := defsByOID()[oid]; d != nil {
		for i, col := range d.Cols {
			comment, _ := c.Description(oid, int32(i+1))
			out = append(out, ColumnSummary{Name: col.Name, Type: columnTypeSQL(&schema.Field{Type: col.Type}), Comment: comment})
		}
		return out
	}
	s := c.snapshot()
	e := s.byOID[oid]
	if e == nil {
		return nil
	}
	for i := range e.table.Schema.Fields {
		f := &e.table.Schema.Fields[i]
		value := generatedClause(f)
		if value == "" {
			value, _ = defaultOf(e, f).(string)
		}
		out = append(out, ColumnSummary{Name: f.Name, Type: columnTypeSQL(f), NotNull: notNull(e, f), Default: value, Comment: s.comment(e, i+1)})
	}
	return out
}

// CreateTableSQL returns the CREATE TABLE statement of a table, followed by a CREATE INDEX
// statement for each index. It returns an error for relations that one CREATE TABLE cannot define.
// rollups are the star-trees of the table's live views, which it omits.
func (c *Catalog) CreateTableSQL(oid uint32, rollups []*schema.StarTreeConfig) (string, error) {
	s := c.snapshot()
	e := s.byOID[oid]
	switch {
	case e == nil:
		return "", sqlerr.New(sqlerr.WrongObjectType, "SHOW CREATE TABLE does not apply to system relations").WithHint("Use DESCRIBE to list the columns.")
	case e.view != nil:
		return "", sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", e.name).WithHint("Use pg_get_viewdef to show the query of a view.")
	case e.seq != nil:
		return "", sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", e.name)
	case e.realtime != nil && e.offline != nil:
		return "", sqlerr.Unsupported("SHOW CREATE TABLE for a hybrid table").WithHint(`Run "alluvium table describe" to show both table configs.`)
	}
	var elements []string
	for i := range e.table.Schema.Fields {
		elements = append(elements, s.columnSQL(e, &e.table.Schema.Fields[i]))
	}
	for _, con := range s.allKeyConstraints(e) {
		text := con.text(nil)
		if con.kind == "p" {
			if e.table.Temporal() != nil {
				continue // temporalClauses declares the key
			}
			text = "PRIMARY KEY (" + identList(e.table.Schema.PrimaryKey) + ")"
		}
		elements = append(elements, "CONSTRAINT "+pgtype.QuoteIdent(con.name)+" "+text)
	}
	for _, k := range e.table.Schema.Checks {
		elements = append(elements, "CONSTRAINT "+pgtype.QuoteIdent(k.Name)+" CHECK ("+k.Expression+")")
	}

	var b strings.Builder
	if e.temp != nil {
		b.WriteString("CREATE TEMPORARY TABLE " + pgtype.QuoteIdent(e.name))
	} else {
		b.WriteString("CREATE TABLE " + visibleName(e.namespace, e.name, nil))
	}
	temporal, versioning := temporalClauses(e.table.Temporal())
	b.WriteString(parenthesizedLines(append(elements, temporal...)) + versioning)
	if options := ddl.NonTemporalOptions(e.table, e.createdIndexes(), rollups); e.isTable() && len(options) > 0 {
		lines := make([]string, len(options))
		for i, option := range options {
			name, value, _ := strings.Cut(option, "=")
			lines[i] = name + " = " + sqlquote.Literal(value)
		}
		b.WriteString(" WITH" + parenthesizedLines(lines))
	}
	b.WriteString(";")
	for _, x := range e.indexes {
		if x.def != nil || x.exprIndex != nil {
			b.WriteString("\n" + x.definition(e) + ";")
		}
	}
	return b.String(), nil
}

// temporalClauses returns what declares t, which may be nil, within and after the list of columns.
func temporalClauses(t *schema.Temporal) (elements []string, after string) {
	if t == nil {
		return nil, ""
	}
	columns := func(names ...string) string { return " (" + identList(names) + ")" }
	elements = []string{"KEY" + columns(t.Key...)}
	switch {
	case t.SystemOnly():
	case t.Forward:
		elements = append(elements, "VALID_TIME FORWARD"+columns(t.ValidFrom))
	case t.PeriodName != "":
		elements = append(elements, "PERIOD FOR "+pgtype.QuoteIdent(t.PeriodName)+columns(t.ValidFrom, t.ValidTo))
	default:
		elements = append(elements, "PERIOD FOR VALID_TIME"+columns(t.ValidFrom, t.ValidTo))
	}
	if t.RowStart != "" {
		elements = append(elements, "PERIOD FOR SYSTEM_TIME"+columns(t.RowStart, t.RowEnd))
	}

	after = " WITH SYSTEM VERSIONING"
	var terms []string
	for _, term := range t.PartitionBy {
		text := pgtype.QuoteIdent(term.Column)
		if term.Unit != 0 {
			text = strings.ToLower(term.Unit.String()) + "(" + text + ")"
		}
		terms = append(terms, text)
	}
	if terms != nil {
		after += " PARTITION BY (" + strings.Join(terms, ", ") + ")"
	}
	period := func(axis string, p schema.Period) string {
		if p.Forever() {
			return ""
		}
		return " " + axis + " " + sqlquote.Literal(pinotconf.FormatRetention(p))
	}
	if periods := period("SYSTEM_TIME", t.RetainSystem) + period("VALID_TIME", t.RetainValid); periods != "" {
		after += " RETAIN" + periods
	}
	return elements, after
}

func parenthesizedLines(lines []string) string {
	return " (\n    " + strings.Join(lines, ",\n    ") + "\n)"
}

var serialTypes = map[string]string{"smallint": "smallserial", "integer": "serial", "bigint": "bigserial"}

// usesOwnSequence reports whether the default of f, a column of e, is just the next value of the sequence that f owns.
func (s *snapshot) usesOwnSequence(e *entry, f *schema.Field) bool {
	own := s.sequenceOf(e.table.ID, f)
	_, rest, _ := pgname.CutNextval(f.Computed)
	return own != nil && (rest == ")" || rest == "::regclass)") && slices.Contains(pgname.Sequences(f.Computed), own.SQLObject.Name)
}

func (s *snapshot) columnSQL(e *entry, f *schema.Field) string {
	typ, clause := columnTypeSQL(f), generatedClause(f)
	if t := e.table.Temporal(); t != nil {
		switch f.Name {
		case t.RowStart:
			clause = "GENERATED ALWAYS AS ROW START"
		case t.RowEnd:
			clause = "GENERATED ALWAYS AS ROW END"
		}
	}
	if value, ok := defaultOf(e, f).(string); ok && clause == "" {
		// Print the column as serial instead of with its DEFAULT. Its sequence is dropped together
		// with the table, so it would not exist when the printed statement is run.
		if serial := serialTypes[typ]; serial != "" && s.usesOwnSequence(e, f) {
			typ = serial
		} else {
			clause = "DEFAULT (" + value + ")"
		}
	}
	if notNull(e, f) {
		typ += " NOT NULL"
	}
	return strings.TrimSpace(pgtype.QuoteIdent(f.Name) + " " + typ + " " + clause)
}

// generatedClause returns the GENERATED clause of a column, or "" if it has none.
func generatedClause(f *schema.Field) string {
	switch {
	case ddl.Generated(f):
		return "GENERATED ALWAYS AS (" + f.Computed + ") STORED"
	case f.Identity == "always":
		return "GENERATED ALWAYS AS IDENTITY"
	case f.Identity != "":
		return "GENERATED BY DEFAULT AS IDENTITY"
	}
	return ""
}

// columnTypeSQL returns a column's type as format_type prints it for the row in pg_attribute.
func columnTypeSQL(f *schema.Field) string {
	mod := f.Typmod()
	if a, ok := f.Type.Array(); ok {
		mod = -1 - int32(a.More)
	}
	if name, ok := pgtype.FormatType(f.Type.OID(), mod); ok {
		return name
	}
	return f.Type.String()
}
