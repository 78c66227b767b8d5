package catalog

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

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

// Fixed OIDs of schemas and built-in objects.
const (
	oidPgCatalog         = 11
	oidPgToast           = 99
	oidPublic            = 2200
	oidInformationSchema = 13000
	oidSystem            = 14000
	oidOwner             = 10
	oidHeap              = 2
	oidBtree             = 403
	oidHash              = 405
	oidMaintenance       = 5     // database postgres, an alias of the only database
	oidDatabase          = 16384 // clients treat lower OIDs as system databases
	oidPgClass           = 1259
	oidPgProc            = 1255
	oidPgNamespace       = 2615
	firstUserOID         = 16384
)

const (
	firstVirtualOID = 13100 // built-in relations without a PostgreSQL OID
	firstRowTypeOID = 15000 // built-in row types, each followed by its array type
)

// relDef is the definition of a virtual relation.
type relDef struct {
	schema  string
	name    string
	oid     uint32
	rowType uint32 // the array type is rowType+1, as in schema.RowOf
	kind    string // r or v
	cols    []plan.OutCol
	index   map[string]int // column by name
	skip    []bool         // columns that the query does not read; may be nil
}

// only returns a copy of d that skips all columns except need.
func (d *relDef) only(need []int) *relDef {
	part := *d
	part.skip = make([]bool, len(d.cols))
	for i := range part.skip {
		part.skip[i] = !slices.Contains(need, i)
	}
	return &part
}

// relDefs parses the definitions of the built-in relations on first use.
var relDefs = sync.OnceValue(func() []*relDef {
	var out []*relDef
	next := uint32(firstVirtualOID)
	for line := range strings.Lines(relationList + systemList) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		d := parseRelDef(line, &next)
		d.rowType = firstRowTypeOID + 2*uint32(len(out))
		out = append(out, d)
	}
	return out
})

// rowTypeDef returns the built-in relation whose row type or array type is oid, or nil.
func rowTypeDef(oid uint32) *relDef {
	if i := (int(oid) - firstRowTypeOID) / 2; oid >= firstRowTypeOID && i < len(relDefs()) {
		return relDefs()[i]
	}
	return nil
}

// parseRelDef reads one line. The lists are part of the program and read by
// its tests, so a bad line is a bug.
func parseRelDef(line string, next *uint32) *relDef {
	f := strings.Fields(line)
	d := &relDef{schema: f[0], name: f[1], kind: f[3], index: map[string]int{}}
	if _, err := fmt.Sscan(f[2], &d.oid); err != nil {
		panic("catalog: bad relation line: " + line)
	}
	if d.oid == 0 {
		d.oid = *next
		*next++
	}
	for i, c := range f[4:] {
		name, typ, _ := strings.Cut(c, ":")
		d.index[name] = i
		d.cols = append(d.cols, plan.OutCol{Name: name, Type: columnType(typ), TableOID: d.oid, AttNum: int16(i + 1)})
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
	return schema.Text // unsupported types occur only in empty relations
}

// schemas lists the built-in schemas.
var schemas = []namespace{
	{name: "pg_catalog", oid: oidPgCatalog}, {name: "public", oid: oidPublic}, {name: "information_schema", oid: oidInformationSchema},
	{name: "system", oid: oidSystem}, {name: "pg_toast", oid: oidPgToast},
}

// tempSpace is the per-session schema of temporary tables.
const tempSpace = "pg_temp"

func schemaOID(name string) (uint32, bool) {
	for _, s := range schemas {
		if s.name == name {
			return s.oid, true
		}
	}
	return 0, false
}
