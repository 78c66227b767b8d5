package file

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
)

// shape is a bit set of value categories. A column's shape is the union over its values.
type shape uint16

const (
	shapeInt  shape = 1 << iota
	shapeLong       // an integer that float64 would round
	shapeBig        // an integer that overflows int64, or a declared decimal
	shapeDouble
	shapeFloat // a number with too many digits for numeric, or a declared float
	shapeBool
	shapeDate
	shapeTimestamp
	shapeOffset // a timestamp with an offset from UTC, which the type timestamp would ignore
	shapeText
	shapeJSON
)

// typeGuess accumulates evidence about a column's type.
type typeGuess struct {
	shapes   shape
	list     bool // some value was a list
	single   bool // at least one sampled value was not a list
	declared schema.Type
	mixed    bool // files declare different types

	// values counts the sampled scalars, and texts those of shapeText, of which firstText is the first.
	values, texts int
	firstText     string
}

// add records a sampled scalar or JSON document.
func (g *typeGuess) add(s shape, value []byte) {
	const maxShownBytes = 40
	g.shapes |= s
	g.values++
	if s == shapeText {
		if g.texts++; g.texts == 1 {
			g.firstText = strings.ToValidUTF8(string(value[:min(len(value), maxShownBytes)]), "")
		}
	}
}

// typeWithoutOutliers returns the type that a text column would have without at most 1% of its values.
func (g *typeGuess) typeWithoutOutliers() (_ schema.Type, ok bool) {
	rest := *g
	rest.shapes &^= shapeText
	return rest.typ(), g.texts > 0 && 100*g.texts <= g.values && rest.typ() != g.typ()
}

// declare records the type from a file's own schema.
func (g *typeGuess) declare(t schema.Type) {
	if g.declared.ID != schema.TypeInvalid && g.declared != t {
		g.mixed = true
		for _, t := range []schema.Type{g.declared, t} {
			g.shapes |= shapeOf(t.Elem())
			g.list, g.single = g.list || t.List, g.single || !t.List
		}
		return
	}
	g.declared = t
}

// shapeOf returns the value category of a declared scalar type. It is used to find a common type when
// files declare different types for a column.
func shapeOf(t schema.Type) shape {
	switch {
	case t.IsInteger():
		return shapeInt
	case t.ID == schema.TypeNumeric:
		return shapeBig
	case t.IsNumeric():
		return shapeFloat
	case t.ID == schema.TypeBool:
		return shapeBool
	case t.ID == schema.TypeDate:
		return shapeDate
	case t.ID == schema.TypeTimestampTZ:
		return shapeOffset
	case t.IsTime():
		return shapeTimestamp
	}
	return shapeText
}

// cell records a CSV value.
func (g *typeGuess) cell(b []byte) {
	g.single = true
	g.add(cellShape(b), b)
}

func cellShape(b []byte) shape {
	t := bytes.TrimSpace(b)
	switch {
	case len(t) == 0:
		return shapeText
	case bytes.EqualFold(t, []byte("true")) || bytes.EqualFold(t, []byte("false")):
		return shapeBool
	case (t[0] == '{' || t[0] == '[') && json.Valid(t):
		return shapeJSON
	case numeric(t):
		return numberShape(string(t))
	}
	return timeShape(t)
}

// numeric reports whether the CSV cell t should be inferred as a number. It returns false for a
// leading zero or plus sign, which suggests an identifier such as a phone number.
func numeric(t []byte) bool {
	digits := bytes.TrimPrefix(t, []byte("-"))
	if len(digits) == 0 || digits[0] < '0' || digits[0] > '9' {
		return false
	}
	if len(digits) > 1 && digits[0] == '0' && digits[1] >= '0' && digits[1] <= '9' {
		return false
	}
	_, err := strconv.ParseFloat(string(t), 64)
	return err == nil && !bytes.ContainsAny(t, "xX_pP")
}

func numberShape(s string) shape {
	if strings.ContainsAny(s, ".eE") {
		if _, err := column.ParseDecimal(s); err != nil {
			return shapeFloat
		}
		return shapeDouble
	}
	switch n, err := strconv.ParseInt(s, 10, 64); {
	case err != nil:
		return shapeBig
	case n > 1<<53 || n < -1<<53:
		return shapeLong
	}
	return shapeInt
}

func timeShape(t []byte) shape {
	if _, ok := timetext.ParseDate(t); ok {
		return shapeDate
	}
	if _, ok := timetext.ParseTimestamp(t, nil); ok {
		if bytes.ContainsAny(t[len(time.DateOnly):], "+-") {
			return shapeOffset
		}
		return shapeTimestamp
	}
	return shapeText
}

// value records a valid JSON value other than null.
func (g *typeGuess) value(v []byte) {
	isList := jsontext.EachItem(v, func(element []byte) bool {
		g.add(jsonShape(element), bytes.Trim(element, `"`))
		return true
	})
	if g.list = g.list || isList; !isList {
		g.single = true
		g.add(jsonShape(v), bytes.Trim(v, `"`))
	}
}

func jsonShape(v []byte) shape {
	switch v[0] {
	case 'n':
		return 0
	case '"':
		return timeShape(jsontext.Unquote(v))
	}
	return cellShape(v)
}

// typ returns a type that can hold all recorded values.
func (g *typeGuess) typ() schema.Type {
	if g.declared.ID != schema.TypeInvalid && !g.mixed {
		return g.declared
	}
	if g.list && (g.single || g.shapes&shapeJSON != 0) {
		return schema.JSONB
	}
	t := g.shapes.typ()
	if g.list {
		return t.AsList()
	}
	return t
}

func (s shape) typ() schema.Type {
	switch {
	case s == 0:
		return schema.Text
	case s&^(shapeInt|shapeLong) == 0:
		return schema.Int64
	case s&^(shapeInt|shapeDouble) == 0:
		return schema.Float64
	case s&^(shapeInt|shapeLong|shapeBig|shapeDouble) == 0:
		return schema.Numeric
	case s&^(shapeInt|shapeLong|shapeBig|shapeDouble|shapeFloat) == 0:
		return schema.Float64
	case s == shapeBool:
		return schema.Bool
	case s == shapeDate:
		return schema.Date
	case s&^(shapeDate|shapeTimestamp) == 0:
		return schema.Timestamp
	case s&^(shapeDate|shapeTimestamp|shapeOffset) == 0:
		return schema.TimestampTZ
	case s == shapeJSON:
		return schema.JSONB
	}
	return schema.Text
}

// parquetFieldType returns the field type to infer for a supported Parquet column.
func parquetFieldType(n *parquetNode) schema.Type {
	switch l := n.ColumnLeaf(); {
	case l == nil: // maps, and lists of lists or structs
		return schema.JSONB
	case n.Kind == listNode:
		return parquetScalarType(l).AsList()
	default:
		return parquetScalarType(l)
	}
}

func parquetScalarType(l *parquetLeaf) schema.Type {
	g := &l.Logical
	switch g.Kind {
	case logicalUnsigned:
		switch {
		case g.Bits < 32:
			return schema.Int32
		case g.Bits == 32:
			return schema.Int64
		}
		return schema.Numeric
	case logicalDecimal:
		return schema.Type{ID: schema.TypeNumeric, Precision: g.Precision, Scale: g.Scale}
	case logicalDate:
		return schema.Date
	case logicalTime:
		return schema.Time
	case logicalTimestamp:
		if g.UTC {
			return schema.TimestampTZ
		}
		return schema.Timestamp
	case logicalText:
		return schema.Text
	case logicalJSON:
		return schema.JSONB
	case logicalUUID:
		return schema.UUID
	}
	return nativeType(l.Physical)
}

// avroFieldType returns the field type to infer for an Avro type.
func avroFieldType(t *avroschema.Type) schema.Type {
	switch t.Kind {
	case avroschema.Union:
		var only *avroschema.Type
		for _, o := range t.Options {
			if o.Kind == avroschema.Null {
				continue
			}
			if only != nil && avroFieldType(only) != avroFieldType(o) {
				return schema.Text
			}
			only = o
		}
		if only == nil {
			return schema.Text
		}
		return avroFieldType(only)
	case avroschema.Array:
		e := avroFieldType(t.Items)
		if e.List || e.ID == schema.TypeJSONB {
			return schema.JSONB
		}
		return e.AsList()
	case avroschema.Record, avroschema.Map:
		return schema.JSONB
	}
	return avroScalarType(t)
}

func avroScalarType(t *avroschema.Type) schema.Type {
	switch t.Logical {
	case "date":
		return schema.Date
	case "time-millis", "time-micros":
		return schema.Time
	case "timestamp-millis", "timestamp-micros", "timestamp-nanos":
		return schema.TimestampTZ
	case "local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos":
		return schema.Timestamp
	case "uuid":
		return schema.UUID
	case "decimal":
		if t.Precision < 1 || t.Precision > schema.MaxPrecision || t.Scale < 0 || t.Scale > t.Precision {
			return schema.Numeric
		}
		return schema.Type{ID: schema.TypeNumeric, Precision: uint8(t.Precision), Scale: uint8(t.Scale)}
	}
	switch t.Kind {
	case avroschema.Bool:
		return schema.Bool
	case avroschema.Int:
		return schema.Int32
	case avroschema.Long:
		return schema.Int64
	case avroschema.Float:
		return schema.Float32
	case avroschema.Double:
		return schema.Float64
	case avroschema.Bytes, avroschema.Fixed:
		return schema.Bytea
	}
	return schema.Text
}
