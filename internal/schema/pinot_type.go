package schema

import (
	"fmt"
	"strings"
)

// pinotTypes lists the dataType values of a field spec: first Pinot's types, then Alluvium's
// extensions.
var pinotTypes = []struct {
	name string
	typ  Type
}{
	{"INT", Int32},
	{"LONG", Int64},
	{"FLOAT", Float32},
	{"DOUBLE", Float64},
	{"BIG_DECIMAL", Numeric},
	{"BOOLEAN", Bool},
	{"TIMESTAMP", Timestamp},
	{"STRING", Text},
	{"JSON", JSON},
	{"BYTES", Bytea},
	{"UUID", UUID},
	{"SMALLINT", Int16},
	{"DATE", Date},
	{"TIME", Time},
	{"TIMESTAMPTZ", TimestampTZ},
	{"NUMERIC", Numeric},
	{"VARCHAR", Varchar},
	{"CHAR", Type{ID: TypeChar, Length: 1}},
	{"SYMBOL", Symbol},
	{"JSONB", JSONB},
	{"INTERVAL", Interval},
	{"MONEY", Type{ID: TypeMoney}},
	{"INET", Type{ID: TypeInet}},
	{"CIDR", Type{ID: TypeCIDR}},
	{"MACADDR", Type{ID: TypeMacaddr}},
	{"MACADDR8", Type{ID: TypeMacaddr8}},
	{"TIMETZ", Type{ID: TypeTimeTZ}},
	{"BIT", Type{ID: TypeBit}},
	{"VARBIT", Type{ID: TypeVarbit}},
}

// DataType describes one allowed value of a column's "dataType" in a Pinot schema document.
type DataType struct {
	Name string
	Type Type
	// Stored is the type name that Pinot clients see. Size is the bytes per value, or -1 for
	// variable length.
	Stored string
	Size   int
}

// DataTypes lists the data types that a field spec may have.
func DataTypes() []DataType {
	var out []DataType
	for _, p := range pinotTypes {
		info := p.typ.info()
		out = append(out, DataType{p.name, p.typ, info.pinot, int(info.size)})
	}
	return out
}

// MaxPrecision is the largest NUMERIC precision.
const MaxPrecision = 38

// DataTypeName returns the dataType that a field spec uses for t or, if t is a list, its elements.
func DataTypeName(t Type) string {
	if a, ok := t.Array(); ok {
		return DataTypeName(a.Base()) + strings.Repeat("[]", int(a.More)+1)
	}
	switch {
	case t.ID == TypeNumeric && t.Precision > 0:
		return fmt.Sprintf("NUMERIC(%d,%d)", t.Precision, t.Scale)
	case (t.ID == TypeVarchar || t.ID == TypeChar || t.ID == TypeBit || t.ID == TypeVarbit) && t.Length > 0:
		return fmt.Sprintf("%s(%d)", DataTypeName(Type{ID: t.ID}), t.Length)
	}
	for _, p := range pinotTypes {
		if p.typ.ID == t.ID {
			return p.name
		}
	}
	return t.info().pinot
}
