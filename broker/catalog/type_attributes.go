package catalog

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// dataTypeName is the name of a type as information_schema shows it.
func dataTypeName(t schema.Type) string {
	switch {
	case t.List, t.ID == schema.TypeNested:
		return "ARRAY"
	case t.ID == schema.TypeInt2Vector || t.ID == schema.TypeOIDVector:
		return "ARRAY"
	}
	t.Length, t.Precision, t.Scale = 0, 0, 0
	return t.String()
}

// typeFacets holds the length and precision attributes of a type. Attributes that do not apply are nil.
type typeFacets struct {
	Length, Octets, Precision, Radix, Scale, TimePrecision any
}

// facetsOf returns a type's attributes for information_schema.
func facetsOf(t schema.Type) typeFacets {
	var x typeFacets
	if t.List {
		return x
	}
	switch t.ID {
	case schema.TypeInt16:
		x.Precision, x.Radix, x.Scale = 16, 2, 0
	case schema.TypeInt32:
		x.Precision, x.Radix, x.Scale = 32, 2, 0
	case schema.TypeInt64:
		x.Precision, x.Radix, x.Scale = 64, 2, 0
	case schema.TypeFloat32:
		x.Precision, x.Radix = 24, 2
	case schema.TypeFloat64:
		x.Precision, x.Radix = 53, 2
	case schema.TypeNumeric:
		x.Radix = 10
		if t.Precision > 0 {
			x.Precision, x.Scale = t.Digits()
		}
	case schema.TypeVarchar, schema.TypeChar:
		x.Octets = 1 << 30
		if t.Length > 0 {
			x.Length, x.Octets = t.Length, t.Length*4
		}
	case schema.TypeText, schema.TypeSymbol:
		x.Octets = 1 << 30
	case schema.TypeDate:
		x.TimePrecision = 0
	case schema.TypeTime, schema.TypeTimeTZ, schema.TypeTimestamp, schema.TypeTimestampTZ, schema.TypeInterval:
		x.TimePrecision = 6
	}
	return x
}

// physicalType holds the storage attributes of a type for pg_attribute.
type physicalType struct {
	Length, Dims   int
	ByVal          bool
	Align, Storage string
	Collation      int64
}

// physicals holds the storage attributes of each built-in type, by type OID.
var physicals = func() map[uint32]physicalType {
	m := map[uint32]physicalType{}
	for _, t := range pgtype.PGTypes() {
		p := physicalType{Length: int(t.Len), ByVal: t.ByVal, Align: t.Align, Storage: t.Storage, Collation: int64(t.Collation)}
		if t.Category == "A" && t.Name[0] == '_' {
			p.Dims = 1
		}
		m[t.OID] = p
	}
	return m
}()

// physicalOf returns a type's storage attributes.
func physicalOf(t schema.Type) physicalType { return physicals[t.OID()] }

// rowTypes returns pg_type templates for the row types of tables and for their array types.
func rowTypes() (row, array pgtype.PGType) {
	for _, t := range pgtype.PGTypes() {
		switch t.Name {
		case "record":
			row = t
		case "_text":
			array = t
		}
	}
	row.Kind, row.Category = "c", "C"
	array.Collation, array.Align = 0, "d"
	return row, array
}
