package pgtype

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// sqlTypeNames holds the SQL spellings of types that differ from the internal names.
var sqlTypeNames = map[string]schema.Type{
	"boolean": schema.Bool, "smallint": schema.Int16, "int": schema.Int32, "integer": schema.Int32,
	"bigint": schema.Int64, "real": schema.Float32, "double precision": schema.Float64,
	"float": schema.Float64, "decimal": schema.Numeric, "dec": schema.Numeric,
	"character varying": schema.Varchar, "character": {ID: schema.TypeChar, Length: 1},
	"time without time zone": schema.Time, "timestamp without time zone": schema.Timestamp,
	"timestamp with time zone": schema.TimestampTZ, "string": schema.Text, "symbol": schema.Symbol,
	"time with time zone": {ID: schema.TypeTimeTZ}, "bit varying": {ID: schema.TypeVarbit},
	`"char"`: {ID: schema.TypeInternalChar}, "char": {ID: schema.TypeChar, Length: 1},
}

// typesByOID holds every type and array type by PostgreSQL's OID.
var typesByOID = sync.OnceValue(func() map[uint32]schema.Type {
	m := map[uint32]schema.Type{}
	for _, t := range AllTypes() {
		m[t.OID()] = t
		if a := t.ArrayOID(); a != 0 {
			m[a] = t.AsList()
		}
	}
	return m
})

// AllTypes returns each logical type that PostgreSQL clients can see, without
// modifiers and arrays.
func AllTypes() []schema.Type {
	var out []schema.Type
	for id := schema.TypeUnknown; int(id) < schema.TypeCount; id++ {
		if id != schema.TypeSymbol && id != schema.TypeNested {
			out = append(out, schema.Type{ID: id})
		}
	}
	return out
}

// InternalName returns PostgreSQL's internal name of a type (pg_type.typname):
// int4, bpchar, _text.
func InternalName(t schema.Type) string {
	t, _ = t.Array()
	t = Unmodified(t)
	if t.List {
		return "_" + InternalName(t.Base())
	}
	for name, typ := range ByInternalName {
		if typ == t {
			return name
		}
	}
	return t.String()
}

// typeByOID returns the type with PostgreSQL's OID.
func typeByOID(oid uint32) (schema.Type, bool) {
	t, ok := typesByOID()[oid]
	return t, ok
}

// ParseTypeName parses a SQL type name with modifiers and [], such as "numeric(10,2)", "text[]",
// "pg_catalog.int4" or "timestamp with time zone". Unquoted names are taken in any case.
func ParseTypeName(s string) (schema.Type, bool) {
	if len(s) > maxNameBytes {
		return schema.Type{}, false
	}
	s = strings.Join(strings.Fields(strings.ToLower(s)), " ")
	s = strings.TrimPrefix(s, "pg_catalog.")
	list := false
	for strings.HasSuffix(s, "[]") {
		s, list = strings.TrimSpace(strings.TrimSuffix(s, "[]")), true
	}
	name, mods, ok := splitModifiers(s)
	if !ok {
		return schema.Type{}, false
	}
	t, ok := lookupTypeName(name)
	if !ok {
		return schema.Type{}, false
	}
	if t, ok = applyModifiers(t, mods); !ok {
		return schema.Type{}, false
	}
	if list {
		t = t.AsList()
	}
	return t, true
}

func lookupTypeName(name string) (schema.Type, bool) {
	if t, ok := sqlTypeNames[name]; ok {
		return t, true
	}
	if t, ok := ByInternalName[name]; ok && !IsPseudo(t) {
		return t, true
	}
	if rest, ok := strings.CutPrefix(name, "_"); ok {
		if t, ok := ByInternalName[rest]; ok && !IsPseudo(t) && t.ArrayOID() != 0 {
			return t.AsList(), true
		}
	}
	return schema.Type{}, false
}

// splitModifiers removes modifiers such as "(10,2)" from a name. They may precede "with time zone".
func splitModifiers(s string) (name string, mods []int, ok bool) {
	open := strings.IndexByte(s, '(')
	if open < 0 {
		return s, nil, true
	}
	end := strings.IndexByte(s, ')')
	if end < open {
		return "", nil, false
	}
	for _, m := range strings.Split(s[open+1:end], ",") {
		n, err := strconv.Atoi(strings.TrimSpace(m))
		if err != nil || n < -schema.MaxDeclaredScale || n > 10485760 {
			return "", nil, false
		}
		mods = append(mods, n)
	}
	return strings.TrimSpace(strings.TrimSpace(s[:open]) + s[end+1:]), mods, true
}

func applyModifiers(t schema.Type, mods []int) (schema.Type, bool) {
	if len(mods) == 0 {
		return t, true
	}
	switch t.ID {
	case schema.TypeVarchar, schema.TypeChar, schema.TypeBit, schema.TypeVarbit:
		t.Length = int32(mods[0])
		return t, len(mods) == 1 && mods[0] > 0
	case schema.TypeNumeric:
		return numericType(t, mods)
	case schema.TypeTime, schema.TypeTimeTZ, schema.TypeTimestamp, schema.TypeTimestampTZ, schema.TypeInterval, schema.TypeFloat64:
		return t, len(mods) == 1
	}
	return t, false
}

func numericType(t schema.Type, mods []int) (schema.Type, bool) {
	if len(mods) > 2 || mods[0] < 1 || mods[0] > schema.MaxDeclaredPrecision {
		return t, false
	}
	scale := 0
	if len(mods) == 2 {
		scale = mods[1]
	}
	return schema.NumericOf(mods[0], scale), scale >= -schema.MaxDeclaredScale && scale <= schema.MaxDeclaredScale
}

// FormatType is PostgreSQL's format_type: the SQL name of a type by OID and modifier; typmod -1
// means none.
func FormatType(oid uint32, typmod int32) (string, bool) {
	t, ok := typeByOID(oid)
	if !ok {
		if p := pgTypesByOID()[oid]; p != nil {
			return p.sqlName(), true
		}
		return "", false
	}
	if t.List && typmod < -1 {
		// The catalog encodes the dimensions of a multidimensional array as a typmod below -1, so
		// that pg_dump prints a type such as integer[][].
		return t.String() + strings.Repeat("[]", min(int(-1-typmod), schema.MaxDimensions)), true
	}
	if t.SupportsTimePrecision() && typmod >= 0 {
		return t.StringWithTimePrecision(int(typmod)), true
	}
	return withTypmod(t, typmod).String(), true
}

func withTypmod(t schema.Type, typmod int32) schema.Type {
	if t.ID == schema.TypeBit || t.ID == schema.TypeVarbit {
		t.Length = max(typmod, 0)
		return t
	}
	if typmod < 4 {
		return t
	}
	switch t.ID {
	case schema.TypeVarchar, schema.TypeChar:
		t.Length = typmod - 4
	case schema.TypeNumeric:
		mod := typmod - 4
		n := schema.NumericOf(int(mod>>16), int(mod&0x7ff^0x400)-0x400)
		n.List, n.More = t.List, t.More
		return n
	}
	return t
}

// Pseudo-types are the polymorphic parameter types of function signatures. No value has one.
var (
	// AnyType accepts any argument without a cast.
	AnyType = schema.Type{ID: schema.TypeInvalid, Length: 1}
	// AnyNonArray accepts any argument except an array.
	AnyNonArray = schema.Type{ID: schema.TypeInvalid, Length: 3}
	// AnyElement and AnyArray must agree on one element type, the common type
	// of all of them.
	AnyElement = schema.Type{ID: schema.TypeInvalid, Length: 2}
	AnyArray   = schema.Type{ID: schema.TypeInvalid, Length: 2, List: true}
)

// IsPseudo reports whether t is a polymorphic parameter type such as AnyElement.
func IsPseudo(t schema.Type) bool { return t.ID == schema.TypeInvalid }

// ByInternalName maps PostgreSQL's internal type names, which function signatures use, to types. It is
// read-only.
var ByInternalName = map[string]schema.Type{
	"bool": schema.Bool, "int2": schema.Int16, "int4": schema.Int32, "int8": schema.Int64,
	"float4": schema.Float32, "float8": schema.Float64, "numeric": schema.Numeric,
	"date": schema.Date, "time": schema.Time, "timestamp": schema.Timestamp,
	"timestamptz": schema.TimestampTZ, "interval": schema.Interval,
	"text": schema.Text, "varchar": schema.Varchar, "bpchar": {ID: schema.TypeChar},
	"name": schema.Name, "char": {ID: schema.TypeInternalChar}, "json": schema.JSON,
	"jsonb": schema.JSONB, "bytea": schema.Bytea, "uuid": schema.UUID, "oid": schema.OID,
	"regclass": {ID: schema.TypeRegclass}, "regtype": {ID: schema.TypeRegtype},
	"regproc": {ID: schema.TypeRegproc}, "regnamespace": {ID: schema.TypeRegnamespace},
	"int2vector": {ID: schema.TypeInt2Vector}, "oidvector": {ID: schema.TypeOIDVector},
	"regrole": {ID: schema.TypeRegrole}, "regprocedure": {ID: schema.TypeRegprocedure}, "regoper": {ID: schema.TypeRegoper},
	"regoperator": {ID: schema.TypeRegoperator}, "regcollation": {ID: schema.TypeRegcollation},
	"regconfig": {ID: schema.TypeRegconfig}, "regdictionary": {ID: schema.TypeRegdictionary},
	"xid": {ID: schema.TypeXID}, "cid": {ID: schema.TypeCID}, "xid8": {ID: schema.TypeXID8}, "pg_lsn": {ID: schema.TypePGLSN},
	"tid": {ID: schema.TypeTID}, "aclitem": {ID: schema.TypeACLItem}, "pg_node_tree": {ID: schema.TypePGNodeTree},
	"cstring": {ID: schema.TypeCString}, "refcursor": {ID: schema.TypeRefcursor}, "jsonpath": {ID: schema.TypeJSONPath},
	"timetz": {ID: schema.TypeTimeTZ}, "money": {ID: schema.TypeMoney}, "bit": {ID: schema.TypeBit},
	"varbit": {ID: schema.TypeVarbit}, "inet": {ID: schema.TypeInet},
	"cidr": {ID: schema.TypeCIDR}, "macaddr": {ID: schema.TypeMacaddr}, "macaddr8": {ID: schema.TypeMacaddr8},
	"void": {ID: schema.TypeVoid}, "record": {ID: schema.TypeRecord}, "unknown": schema.Unknown,
	"any": AnyType, "anynonarray": AnyNonArray, "anyelement": AnyElement, "anyarray": AnyArray,
}

// MustType parses a type name in a signature. It panics on an unknown name, because signatures are
// constants.
func MustType(name string) schema.Type {
	base, list := strings.CutSuffix(name, "[]")
	t, ok := ByInternalName[base]
	if !ok {
		panic(fmt.Sprintf("fn: unknown type %q in a signature", name))
	}
	if list {
		return t.AsList()
	}
	return t
}

// CalledType returns the type that a function-style cast name(x) converts to, if name is such a
// type.
func CalledType(name string) (schema.Type, bool) {
	t, ok := ByInternalName[name]
	return t, ok && !IsPseudo(t) && t.OID() != 0 && CategoryOf(t) != catPseudo && t.ID != schema.TypeUnknown
}

// RecordType is the type of anonymous records, such as ROW(1, 2).
var RecordType = schema.Type{ID: schema.TypeRecord}
