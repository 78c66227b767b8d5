package pgtype

import (
	_ "embed" // for go:embed
	"strconv"
	"strings"
	"sync"
)

// typeList has one line per row of PostgreSQL's pg_type, except row types: OID, name, length, by
// value, kind, category, preferred, delimiter, element, array, alignment, storage and collation,
// followed by the OID and name of each function of PGType.Funcs.
//
//go:embed data/types.txt
var typeList string

// PGType is a row of pg_type. Types that Alluvium does not implement are listed too, so that
// clients can look up their names.
type PGType struct {
	OID       uint32
	Name      string
	Len       int16
	ByVal     bool
	Kind      string // typtype: b (base), p (pseudo), r (range) or m (multirange)
	Category  string
	Preferred bool
	Delim     string
	Elem      uint32
	Array     uint32
	Align     string
	Storage   string
	Collation uint32
	// Funcs are the type's input, output, receive, send, typmod input, typmod output and subscript
	// functions.
	Funcs [7]SupportFunc
}

// SupportFunc is a support function of a type. A missing function has OID 0 and name "-".
type SupportFunc struct {
	OID  uint32
	Name string
}

// PGTypes returns the rows of pg_type in OID order. Callers must not modify them.
var PGTypes = sync.OnceValue(func() []PGType {
	var out []PGType
	for line := range strings.Lines(typeList) {
		f := strings.Fields(line)
		num := func(i int) int64 {
			n, err := strconv.ParseInt(f[i], 10, 64)
			if err != nil {
				// types.txt is embedded at build time, so a malformed line is a programming error.
				panic("fn: bad line of types.txt: " + line)
			}
			return n
		}
		t := PGType{
			OID: uint32(num(0)), Name: f[1], Len: int16(num(2)), ByVal: f[3] == "t", Kind: f[4], Category: f[5], Preferred: f[6] == "t",
			Delim: f[7], Elem: uint32(num(8)), Array: uint32(num(9)), Align: f[10], Storage: f[11], Collation: uint32(num(12)),
		}
		for k := range t.Funcs {
			t.Funcs[k] = SupportFunc{uint32(num(13 + 2*k)), f[14+2*k]}
		}
		out = append(out, t)
	}
	return out
})

// PGTypesByName returns the rows of pg_type by name, including unimplemented types.
var PGTypesByName = sync.OnceValue(func() map[string]*PGType {
	m := map[string]*PGType{}
	for i := range PGTypes() {
		m[PGTypes()[i].Name] = &PGTypes()[i]
	}
	return m
})

var pgTypesByOID = sync.OnceValue(func() map[uint32]*PGType {
	m := map[uint32]*PGType{}
	for i := range PGTypes() {
		m[PGTypes()[i].OID] = &PGTypes()[i]
	}
	return m
})

// NamedType returns the OID for a SQL type name, including unimplemented types.
func NamedType(name string) (oid uint32, ok bool) {
	if t, ok := ParseTypeName(name); ok {
		return t.OID(), true
	}
	// The name is not that of an implemented type, so look it up in pg_type. It may be quoted or
	// schema-qualified.
	name, list := strings.CutSuffix(strings.TrimSpace(name), "[]")
	parts, ok := SplitName(name)
	if !ok || len(parts) > 2 || len(parts) == 2 && parts[0] != "pg_catalog" {
		return 0, false
	}
	t := PGTypesByName()[parts[len(parts)-1]]
	switch {
	case t == nil:
		return 0, false
	case list:
		return t.Array, t.Array != 0
	}
	return t.OID, true
}

// sqlName returns the result of format_type for an unimplemented type.
func (t *PGType) sqlName() string {
	if e := pgTypesByOID()[t.Elem]; e != nil && t.Category == "A" {
		return e.sqlName() + "[]"
	}
	if t.Name == "any" {
		return `"any"`
	}
	return t.Name
}
