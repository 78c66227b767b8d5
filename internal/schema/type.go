// Package schema defines logical types, fields, schemas and table configs as values. It sits below
// the packages for vectors, segments, streams and queries. Package pinotconf converts between these
// values and Pinot's JSON documents.
package schema

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Kind is a value's physical representation in vectors, dictionaries and forward indexes. Several
// logical types share one kind.
type Kind uint8

// The storage kinds. Their numbers are part of the segment format.
const (
	KindInvalid  Kind = iota
	KindBool          // one bool
	KindInt32         // int32: INT, SMALLINT, DATE (days since 1970-01-01)
	KindInt64         // int64: BIGINT, TIMESTAMP(TZ) and TIME (µs), NUMERIC(p<=18,s) scaled by 10^s
	KindFloat32       // IEEE 754 binary32
	KindFloat64       // IEEE 754 binary64
	KindDecimal       // column.Decimal: 128-bit coefficient and a scale per value
	KindInterval      // column.Interval: months, days, µs
	KindBytes         // variable length bytes: text, json, bytea; UUID is 16 raw bytes
	KindList          // list of any other kind: multi-value columns and SQL arrays
)

func (k Kind) String() string {
	names := [...]string{"invalid", "bool", "int32", "int64", "float32", "float64", "decimal", "interval", "bytes", "list"}
	if int(k) < len(names) {
		return names[k]
	}
	return "kind(" + strconv.Itoa(int(k)) + ")"
}

// TypeID names a logical type without its modifiers.
type TypeID uint8

// The logical types. Their numbers are part of the segment format and of the
// protocol between roles: append, never renumber.
const (
	TypeInvalid TypeID = iota
	TypeUnknown        // an untyped literal or NULL before resolution (PostgreSQL "unknown")
	TypeBool
	TypeInt16
	TypeInt32
	TypeInt64
	TypeFloat32
	TypeFloat64
	TypeNumeric // Precision 0 means unconstrained
	TypeDate
	TypeTime
	TypeTimestamp   // without time zone, µs
	TypeTimestampTZ // µs UTC
	TypeInterval
	TypeText
	TypeVarchar // Length 0 means unlimited
	TypeChar    // blank-padded character(n)
	TypeSymbol  // text that is always dictionary-encoded
	TypeJSON
	TypeJSONB
	TypeBytea
	TypeUUID
	TypeName         // PostgreSQL's name, the type of identifiers in system catalogs
	TypeOID          // catalog object ids
	TypeInternalChar // PostgreSQL's "char"
	TypeRegclass
	TypeRegtype
	TypeRegproc
	TypeRegnamespace
	TypeInt2Vector
	TypeOIDVector
	TypeVoid
	TypeRecord // a composite value, encoded by column.AppendRecord; see RowOf
	TypeRegrole
	TypeRegprocedure
	TypeRegoper
	TypeRegoperator
	TypeRegcollation
	TypeRegconfig
	TypeRegdictionary
	TypeXID
	TypeCID
	TypeXID8
	TypePGLSN // a PostgreSQL log sequence number
	TypeTID   // PostgreSQL's tuple ID: a block number and an offset, in 48 bits
	TypeACLItem
	TypePGNodeTree // PostgreSQL's pg_node_tree, which here holds the text of an expression
	TypeCString
	TypeRefcursor
	TypeJSONPath
	TypeMoney    // stored as an int64 count of cents
	TypeBit      // a '0' or '1' per bit; Length 0 means unlimited
	TypeVarbit   // stored like TypeBit
	TypeInet     // an IP address with its netmask
	TypeCIDR     // stored like TypeInet
	TypeMacaddr  // 6 raw bytes
	TypeMacaddr8 // 8 raw bytes
	TypeTimeTZ   // a time of day with its zone: 12 bytes
	TypeNested   // storage form of a multidimensional array; see NestedOf
	typeEnd      // the number of types; add new types above
)

// TypeCount is the number of logical types. Every TypeID is less than TypeCount.
const TypeCount = int(typeEnd)

// Type is a logical type with its modifiers. Types are comparable with ==.
type Type struct {
	ID TypeID
	// Precision is p of NUMERIC(p,s), or 0 for an unconstrained NUMERIC. The value wideModifiers
	// means that p and s are stored in Length instead.
	Precision uint8
	Scale     uint8 // NUMERIC(p,s): s
	List      bool  // an array of this type (SQL) or a multi-value column (Pinot)
	More      uint8 // number of array dimensions beyond the first, e.g. 1 for int[][]
	Length    int32 // n of VARCHAR(n) or CHAR(n), 0 if unlimited; the OID of a row type (see RowOf)
}

// wideModifiers is a sentinel value of Type.Precision. It marks a NUMERIC(p,s) whose p or s does
// not fit in a byte or whose scale is negative. Type.Length then holds both p and s. Stored columns
// never use it.
const wideModifiers = 255

// The maximum precision and absolute scale of NUMERIC(p,s).
const (
	MaxDeclaredPrecision = 1000
	MaxDeclaredScale     = 1000
)

// NumericOf returns NUMERIC(precision,scale), whose bounds the caller checks.
func NumericOf(precision, scale int) Type {
	if precision < wideModifiers && scale >= 0 && scale < wideModifiers {
		return Type{ID: TypeNumeric, Precision: uint8(precision), Scale: uint8(scale)}
	}
	return Type{ID: TypeNumeric, Precision: wideModifiers, Length: int32(precision)<<16 | int32(scale)&scaleBits}
}

// scaleBits masks the two's complement scale in a type modifier.
const scaleBits = 0x7ff

// Digits returns the precision and scale of a NUMERIC(p,s), or 0 and 0 for an unconstrained
// NUMERIC.
func (t Type) Digits() (precision, scale int) {
	if t.Precision != wideModifiers {
		return int(t.Precision), int(t.Scale)
	}
	return int(t.Length >> 16), int(t.Length&scaleBits^0x400) - 0x400
}

// MaxInt64Precision is the largest NUMERIC precision stored as a scaled int64.
const MaxInt64Precision = 18

// ScaledNumeric returns the NUMERIC type for intermediate results that are represented as int64 ×
// 10^-scale. Such values may use the whole int64 range, although the type's precision is
// MaxInt64Precision.
func ScaledNumeric(scale uint8) Type {
	return Type{ID: TypeNumeric, Precision: MaxInt64Precision, Scale: scale}
}

// IsScaled reports whether t is a NUMERIC stored as a fixed-point int64. For example, NUMERIC(10,2)
// stores 1.50 as 150.
func (t Type) IsScaled() bool { return t.ID == TypeNumeric && t.Kind() == KindInt64 }

// Shorthands for the types without modifiers.
var (
	Unknown     = Type{ID: TypeUnknown}
	Bool        = Type{ID: TypeBool}
	Int16       = Type{ID: TypeInt16}
	Int32       = Type{ID: TypeInt32}
	Int64       = Type{ID: TypeInt64}
	Float32     = Type{ID: TypeFloat32}
	Float64     = Type{ID: TypeFloat64}
	Numeric     = Type{ID: TypeNumeric}
	Date        = Type{ID: TypeDate}
	Time        = Type{ID: TypeTime}
	Timestamp   = Type{ID: TypeTimestamp}
	TimestampTZ = Type{ID: TypeTimestampTZ}
	Interval    = Type{ID: TypeInterval}
	Text        = Type{ID: TypeText}
	Varchar     = Type{ID: TypeVarchar}
	Symbol      = Type{ID: TypeSymbol}
	JSON        = Type{ID: TypeJSON}
	JSONB       = Type{ID: TypeJSONB}
	Bytea       = Type{ID: TypeBytea}
	UUID        = Type{ID: TypeUUID}
	Name        = Type{ID: TypeName}
	OID         = Type{ID: TypeOID}
)

// typeInfo holds a type's storage kind and its PostgreSQL and Pinot metadata.
type typeInfo struct {
	kind     Kind
	oid      uint32
	arrayOID uint32
	size     int16 // PostgreSQL's typlen, -1 for variable
	sql      string
	pinot    string
}

var typeTable = [...]typeInfo{
	TypeInvalid:      {KindInvalid, 0, 0, 0, "invalid", ""},
	TypeUnknown:      {KindBytes, 705, 0, -2, "unknown", "STRING"},
	TypeBool:         {KindBool, 16, 1000, 1, "boolean", "BOOLEAN"},
	TypeInt16:        {KindInt32, 21, 1005, 2, "smallint", "INT"},
	TypeInt32:        {KindInt32, 23, 1007, 4, "integer", "INT"},
	TypeInt64:        {KindInt64, 20, 1016, 8, "bigint", "LONG"},
	TypeFloat32:      {KindFloat32, 700, 1021, 4, "real", "FLOAT"},
	TypeFloat64:      {KindFloat64, 701, 1022, 8, "double precision", "DOUBLE"},
	TypeNumeric:      {KindDecimal, 1700, 1231, -1, "numeric", "BIG_DECIMAL"},
	TypeDate:         {KindInt32, 1082, 1182, 4, "date", "STRING"},
	TypeTime:         {KindInt64, 1083, 1183, 8, "time without time zone", "STRING"},
	TypeTimestamp:    {KindInt64, 1114, 1115, 8, "timestamp without time zone", "TIMESTAMP"},
	TypeTimestampTZ:  {KindInt64, 1184, 1185, 8, "timestamp with time zone", "TIMESTAMP"},
	TypeInterval:     {KindInterval, 1186, 1187, 16, "interval", "STRING"},
	TypeText:         {KindBytes, 25, 1009, -1, "text", "STRING"},
	TypeVarchar:      {KindBytes, 1043, 1015, -1, "character varying", "STRING"},
	TypeChar:         {KindBytes, 1042, 1014, -1, "character", "STRING"},
	TypeSymbol:       {KindBytes, 25, 1009, -1, "text", "STRING"},
	TypeJSON:         {KindBytes, 114, 199, -1, "json", "JSON"},
	TypeJSONB:        {KindBytes, 3802, 3807, -1, "jsonb", "JSON"},
	TypeBytea:        {KindBytes, 17, 1001, -1, "bytea", "BYTES"},
	TypeUUID:         {KindBytes, 2950, 2951, 16, "uuid", "UUID"},
	TypeName:         {KindBytes, 19, 1003, 64, "name", "STRING"},
	TypeOID:          {KindInt64, 26, 1028, 4, "oid", "LONG"},
	TypeInternalChar: {KindBytes, 18, 1002, 1, `"char"`, "STRING"},
	TypeRegclass:     {KindInt64, 2205, 2210, 4, "regclass", "LONG"},
	TypeRegtype:      {KindInt64, 2206, 2211, 4, "regtype", "LONG"},
	TypeRegproc:      {KindInt64, 24, 1008, 4, "regproc", "LONG"},
	TypeRegnamespace: {KindInt64, 4089, 4090, 4, "regnamespace", "LONG"},
	TypeInt2Vector:   {KindList, 22, 1006, -1, "int2vector", "STRING"},
	TypeOIDVector:    {KindList, 30, 1013, -1, "oidvector", "STRING"},
	TypeVoid:         {KindBytes, 2278, 0, 4, "void", "STRING"},
	TypeRecord:       {KindBytes, 2249, 2287, -1, "record", "STRING"},

	TypeRegrole:       {KindInt64, 4096, 4097, 4, "regrole", "LONG"},
	TypeRegprocedure:  {KindInt64, 2202, 2207, 4, "regprocedure", "LONG"},
	TypeRegoper:       {KindInt64, 2203, 2208, 4, "regoper", "LONG"},
	TypeRegoperator:   {KindInt64, 2204, 2209, 4, "regoperator", "LONG"},
	TypeRegcollation:  {KindInt64, 4191, 4192, 4, "regcollation", "LONG"},
	TypeRegconfig:     {KindInt64, 3734, 3735, 4, "regconfig", "LONG"},
	TypeRegdictionary: {KindInt64, 3769, 3770, 4, "regdictionary", "LONG"},
	TypeXID:           {KindInt64, 28, 1011, 4, "xid", "LONG"},
	TypeCID:           {KindInt64, 29, 1012, 4, "cid", "LONG"},
	TypeXID8:          {KindInt64, 5069, 271, 8, "xid8", "LONG"},
	TypePGLSN:         {KindInt64, 3220, 3221, 8, "pg_lsn", "LONG"},
	TypeTID:           {KindInt64, 27, 1010, 6, "tid", "STRING"},
	TypeACLItem:       {KindBytes, 1033, 1034, 12, "aclitem", "STRING"},
	TypePGNodeTree:    {KindBytes, 194, 0, -1, "pg_node_tree", "STRING"},
	TypeCString:       {KindBytes, 2275, 1263, -2, "cstring", "STRING"},
	TypeRefcursor:     {KindBytes, 1790, 2201, -1, "refcursor", "STRING"},
	TypeJSONPath:      {KindBytes, 4072, 4073, -1, "jsonpath", "STRING"},
	TypeMoney:         {KindInt64, 790, 791, 8, "money", "STRING"},
	TypeBit:           {KindBytes, 1560, 1561, -1, "bit", "STRING"},
	TypeVarbit:        {KindBytes, 1562, 1563, -1, "bit varying", "STRING"},
	TypeInet:          {KindBytes, 869, 1041, -1, "inet", "STRING"},
	TypeCIDR:          {KindBytes, 650, 651, -1, "cidr", "STRING"},
	TypeMacaddr:       {KindBytes, 829, 1040, 6, "macaddr", "STRING"},
	TypeTimeTZ:        {KindBytes, 1266, 1270, 12, "time with time zone", "STRING"},
	TypeMacaddr8:      {KindBytes, 774, 775, 8, "macaddr8", "STRING"},
	TypeNested:        {KindBytes, 0, 0, -1, "nested array", "STRING"},
}

func (t Type) info() *typeInfo {
	if int(t.ID) >= len(typeTable) {
		return &typeTable[TypeInvalid]
	}
	return &typeTable[t.ID]
}

// Kind returns the storage kind of values of the type.
func (t Type) Kind() Kind {
	if t.List {
		return KindList
	}
	if t.ID == TypeNumeric && t.Precision > 0 && t.Precision <= MaxInt64Precision {
		return KindInt64
	}
	return t.info().kind
}

// Elem returns the element type of a list type; for int2vector and oidvector
// the type of their elements.
func (t Type) Elem() Type {
	switch t.ID {
	case TypeInt2Vector:
		return Int16
	case TypeOIDVector:
		return OID
	}
	if t.More > 0 {
		t.More--
		return t
	}
	t.List = false
	return t
}

// Base returns the element type of an array, whatever its dimensions are.
func (t Type) Base() Type {
	t.More = 0
	return t.Elem()
}

// AsList returns the array type with elements of type t. If t is already an array, the result has
// one more dimension.
func (t Type) AsList() Type {
	if t.List {
		t.More++
	}
	t.List = true
	return t
}

// RowOf returns the composite type of a table's rows. oid is the PostgreSQL OID of that type, and
// oid + 1 is the OID of its array type. If oid is too large for an int32, as for temporary tables,
// RowOf returns the anonymous record type.
func RowOf(oid uint32) Type {
	if oid >= math.MaxInt32 {
		oid = 0
	}
	return Type{ID: TypeRecord, Length: int32(oid)}
}

// OID returns PostgreSQL's object id of the type.
func (t Type) OID() uint32 {
	if a, ok := t.Array(); ok {
		return a.OID()
	}
	if t.ID == TypeRecord && t.Length != 0 {
		if t.List {
			return uint32(t.Length) + 1
		}
		return uint32(t.Length)
	}
	if t.List {
		return t.info().arrayOID
	}
	return t.info().oid
}

// ArrayOID returns the PostgreSQL OID of the array type with elements of type t, or 0 if there is
// none.
func (t Type) ArrayOID() uint32 { return t.info().arrayOID }

// Size returns PostgreSQL's typlen: bytes, or -1 for a variable length.
func (t Type) Size() int16 {
	if t.List {
		return -1
	}
	return t.info().size
}

// Typmod returns PostgreSQL's type modifier, -1 if the type has none.
func (t Type) Typmod() int32 {
	switch {
	case (t.ID == TypeVarchar || t.ID == TypeChar) && t.Length > 0:
		return t.Length + 4
	case t.IsBits() && t.Length > 0:
		return t.Length
	case t.ID == TypeNumeric && t.Precision > 0:
		p, s := t.Digits()
		return int32(p)<<16 | int32(s)&scaleBits + 4
	}
	return -1
}

// PinotName returns the name that Pinot's HTTP API shows for the type.
func (t Type) PinotName() string {
	n := t.info().pinot
	if t.List {
		n += "_ARRAY"
	}
	return n
}

// String returns the SQL name with modifiers, as format_type prints it.
func (t Type) String() string {
	if a, ok := t.Array(); ok {
		return a.Base().String() + strings.Repeat("[]", int(a.More)+1)
	}
	s := t.info().sql
	switch {
	case (t.ID == TypeVarchar || t.ID == TypeChar || t.ID == TypeBit || t.ID == TypeVarbit) && t.Length > 0:
		s = fmt.Sprintf("%s(%d)", s, t.Length)
	case t.ID == TypeNumeric && t.Precision > 0:
		precision, scale := t.Digits()
		s = fmt.Sprintf("%s(%d,%d)", s, precision, scale)
	}
	if t.List {
		s += "[]"
	}
	return s
}

// IsNumeric reports whether arithmetic is defined on the type.
func (t Type) IsNumeric() bool {
	return !t.List && t.ID >= TypeInt16 && t.ID <= TypeNumeric
}

// IsInteger reports whether the type is an integer.
func (t Type) IsInteger() bool {
	return !t.List && t.ID >= TypeInt16 && t.ID <= TypeInt64
}

// IsText reports whether the type is compared and shown as text.
func (t Type) IsText() bool {
	switch t.ID {
	case TypeText, TypeVarchar, TypeChar, TypeSymbol, TypeName, TypeUnknown, TypeInternalChar:
		return !t.List
	}
	return false
}

// IsTime reports whether the type is a point in time or a date.
func (t Type) IsTime() bool {
	return !t.List && (t.ID == TypeDate || t.ID == TypeTimestamp || t.ID == TypeTimestampTZ)
}

// IsBits reports whether the type is a string of bits.
func (t Type) IsBits() bool { return !t.List && (t.ID == TypeBit || t.ID == TypeVarbit) }

// IsOID reports whether t is PostgreSQL's oid type or one of its aliases, such as regclass.
func (t Type) IsOID() bool {
	switch t.ID {
	case TypeOID, TypeRegclass, TypeRegtype, TypeRegproc, TypeRegnamespace, TypeRegrole, TypeRegprocedure,
		TypeRegoper, TypeRegoperator, TypeRegcollation, TypeRegconfig, TypeRegdictionary:
		return !t.List
	}
	return false
}
