package schema

import (
	"fmt"
	"strconv"
	"strings"
)

// pinotTypes are the data types of a field spec: Pinot's, then ours.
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

// OnlySQL reports whether the type has no general representation in stream records or files.
func (t Type) OnlySQL() bool {
	switch t.ID {
	case TypeJSONB, TypeInterval, TypeMoney, TypeInet, TypeCIDR, TypeMacaddr, TypeMacaddr8, TypeTimeTZ, TypeBit, TypeVarbit, TypeNested:
		return true
	}
	return false
}

// DataType is a data type of a field spec.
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

var dataTypes = DataTypes()

// parseDataType reads the dataType of a field spec.
func parseDataType(text string) (Type, error) {
	if base := strings.TrimRight(text, "[]"); base != text {
		return parseNested(base, (len(text)-len(base))/2)
	}
	name, args, hasArgs := strings.Cut(strings.ToUpper(strings.TrimSpace(text)), "(")
	name = strings.TrimSpace(name)
	var typ Type
	var names []string
	for _, p := range dataTypes {
		if p.Name == name {
			typ = p.Type
		}
		names = append(names, p.Name)
	}
	if typ.ID == TypeInvalid {
		if near, ok := nearest(name, names); ok {
			return typ, fmt.Errorf("unknown type %q, did you mean %s?", text, near)
		}
		return typ, fmt.Errorf("unknown type %q; the types are %s", text, strings.Join(names, ", "))
	}
	if !hasArgs {
		return typ, nil
	}
	return withModifiers(typ, name, text, args)
}

// parseNested reads INT[][], the type of a column with arrays of several dimensions.
func parseNested(base string, dimensions int) (Type, error) {
	t, err := parseDataType(base)
	if err != nil {
		return t, err
	}
	if dimensions < 2 || dimensions > MaxDimensions || t != (Type{ID: t.ID}) {
		return t, fmt.Errorf("multidimensional arrays of %s must have 2 to %d dimensions and no type modifiers", base, MaxDimensions)
	}
	t.List, t.More = true, uint8(dimensions-1)
	return NestedOf(t), nil
}

func withModifiers(typ Type, name, text, args string) (Type, error) {
	args, closed := strings.CutSuffix(strings.TrimSpace(args), ")")
	if !closed {
		return typ, fmt.Errorf("type %q has no closing parenthesis", text)
	}
	var nums []int
	for _, a := range strings.Split(args, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(a))
		if err != nil || n < 0 {
			return typ, fmt.Errorf("type %q: %q is not a number", text, strings.TrimSpace(a))
		}
		nums = append(nums, n)
	}
	switch {
	case name == "NUMERIC" && len(nums) <= 2:
		return numericType(text, nums)
	case (name == "VARCHAR" || name == "CHAR" || typ.IsBits()) && len(nums) == 1 && nums[0] >= 1 && nums[0] <= 10_485_760:
		typ.Length = int32(nums[0])
		return typ, nil
	case name == "VARCHAR" || name == "CHAR" || typ.IsBits():
		return typ, fmt.Errorf("type %q: the length must be one number between 1 and 10485760", text)
	}
	return typ, fmt.Errorf("type %q takes no modifiers", text)
}

func numericType(text string, nums []int) (Type, error) {
	typ, scale := Numeric, 0
	if len(nums) == 2 {
		scale = nums[1]
	}
	if nums[0] < 1 || nums[0] > MaxPrecision || scale > nums[0] {
		return typ, fmt.Errorf("type %q: the precision must be between 1 and %d, and the scale must not exceed the precision", text, MaxPrecision)
	}
	typ.Precision, typ.Scale = uint8(nums[0]), uint8(scale)
	return typ, nil
}

// dataTypeName is the reverse of parseDataType for a type or the elements of
// a list type.
func dataTypeName(t Type) string {
	if a, ok := t.Array(); ok {
		return dataTypeName(a.Base()) + strings.Repeat("[]", int(a.More)+1)
	}
	switch {
	case t.ID == TypeNumeric && t.Precision > 0:
		return fmt.Sprintf("NUMERIC(%d,%d)", t.Precision, t.Scale)
	case (t.ID == TypeVarchar || t.ID == TypeChar || t.ID == TypeBit || t.ID == TypeVarbit) && t.Length > 0:
		return fmt.Sprintf("%s(%d)", dataTypeName(Type{ID: t.ID}), t.Length)
	}
	for _, p := range pinotTypes {
		if p.typ.ID == t.ID {
			return p.name
		}
	}
	return t.info().pinot
}
