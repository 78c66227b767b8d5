package catalog

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/reference"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// This file defines the columns and OIDs of the virtual tables in pg_catalog, information_schema
// and system.

// relationList has one line per relation of pg_catalog and information_schema of
// PostgreSQL 15: schema, name, OID (0: none of its own), kind (r or v)
// and its columns as name:type.
//
//go:embed data/relations.txt
var relationList string

// systemList defines the relations of the system schema in the same form.
//
//go:embed data/system.txt
var systemList string

const (
	firstVirtualOID = 13100 // first OID for built-in relations that have no fixed OID in PostgreSQL
	firstRowTypeOID = 15000 // first OID for their row types; each is followed by its array type's OID
)

// relationDef is the definition of a virtual relation.
type relationDef struct {
	Schema  string
	Name    string
	OID     uint32
	RowType uint32 // OID of the row type; its array type is RowType+1, as in schema.RowOf
	Kind    string // relkind: r (table) or v (view)
	Cols    []plan.OutCol
	Index   map[string]int // position in Cols, by column name
	skip    []bool         // columns that the query does not read; may be nil

	// withoutSource is the same relation without its entry in sourceColumns, or nil if it has no such entry.
	withoutSource *relationDef
}

// sourceColumns names the columns that hold the SQL of views and functions, or the options of tables. Printing
// them parses their definitions, which a query that reads only other columns must not wait for.
var sourceColumns = map[string]string{
	"pg_catalog.pg_proc": "prosrc", "pg_catalog.pg_views": "definition", "pg_catalog.pg_matviews": "definition",
	"information_schema.views": "view_definition", "information_schema.routines": "routine_definition",
	"pg_catalog.pg_class": "reloptions",
}

// variantFor returns the definition from which to build rows for a query that reads the columns in need. Unlike Only,
// it has at most two different results, so rows can be cached by them.
func (d *relationDef) variantFor(need []int) *relationDef {
	if d.withoutSource == nil || slices.ContainsFunc(need, func(i int) bool { return d.withoutSource.skip[i] }) {
		return d
	}
	return d.withoutSource
}

// Only returns a copy of d for which a rowset builds only the columns whose positions are in need.
func (d *relationDef) Only(need []int) *relationDef {
	part := *d
	part.skip = make([]bool, len(d.Cols))
	for i := range part.skip {
		part.skip[i] = !slices.Contains(need, i)
	}
	return &part
}

// relationDefs parses the definitions of the built-in relations on first use.
var relationDefs = sync.OnceValue(func() []*relationDef {
	var out []*relationDef
	next := uint32(firstVirtualOID)
	for line := range strings.Lines(relationList + systemList) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		d := parseDef(line, &next)
		d.RowType = firstRowTypeOID + 2*uint32(len(out))
		if name, ok := sourceColumns[d.Schema+"."+d.Name]; ok {
			without := *d
			without.skip = make([]bool, len(d.Cols))
			without.skip[d.Index[name]] = true
			d.withoutSource = &without
		}
		out = append(out, d)
	}
	return out
})

// defsBySchema indexes relationDefs by schema and then name.
var defsBySchema = sync.OnceValue(func() map[string]map[string]*relationDef {
	out := map[string]map[string]*relationDef{}
	for _, d := range relationDefs() {
		if out[d.Schema] == nil {
			out[d.Schema] = map[string]*relationDef{}
		}
		out[d.Schema][d.Name] = d
	}
	return out
})

// defsByOID indexes relationDefs by OID.
var defsByOID = sync.OnceValue(func() map[uint32]*relationDef {
	out := map[uint32]*relationDef{}
	for _, d := range relationDefs() {
		out[d.OID] = d
	}
	return out
})

// rowTypeDef returns the built-in relation whose row type or array type is oid, or nil.
func rowTypeDef(oid uint32) *relationDef {
	if i := (int(oid) - firstRowTypeOID) / 2; oid >= firstRowTypeOID && i < len(relationDefs()) {
		return relationDefs()[i]
	}
	return nil
}

// parseDef parses one line of relationList or systemList. Both are embedded and covered by tests,
// so a malformed line is a programming error.
func parseDef(line string, next *uint32) *relationDef {
	f := strings.Fields(line)
	d := &relationDef{Schema: f[0], Name: f[1], Kind: f[3], Index: map[string]int{}}
	if _, err := fmt.Sscan(f[2], &d.OID); err != nil {
		panic("catalog: bad relation line: " + line)
	}
	if d.OID == 0 {
		d.OID = *next
		*next++
	}
	for i, c := range f[4:] {
		name, typ, _ := strings.Cut(c, ":")
		d.Index[name] = i
		d.Cols = append(d.Cols, plan.OutCol{Name: name, Type: columnType(typ), TableOID: d.OID, AttNum: int16(i + 1)})
	}
	return d
}

func columnType(name string) schema.Type {
	if name == "char" {
		return schema.Type{ID: schema.TypeInternalChar}
	}
	if name == "_char" {
		return schema.Type{ID: schema.TypeInternalChar}.AsList()
	}
	if t, ok := pgtype.ParseTypeName(name); ok {
		return t
	}
	if _, ok := pgtype.NamedType(name); !ok && name != "_pg_statistic" {
		panic("catalog: unknown column type " + name)
	}
	// Use text for PostgreSQL types that Alluvium lacks. Such columns occur only in relations that
	// have no rows.
	return schema.Text
}

// Description returns the built-in comment on a system table, or on its column sub (from 1). The
// relations of other schemas have a comment only if they are always empty.
func (d *relationDef) Description(sub int) string {
	if reason := emptyReasons()[d.Schema+"."+d.Name]; reason != "" && sub == 0 {
		return "Always empty. " + reason
	}
	if d.Schema != "system" || sub < 0 || sub > len(d.Cols) {
		return ""
	}
	e := reference.SystemTable(d.Name)
	switch {
	case e == nil:
		return ""
	case sub == 0:
		return reference.PlainText(e.Description)
	}
	return reference.PlainText(e.Column(d.Cols[sub-1].Name))
}
