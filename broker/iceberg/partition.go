package iceberg

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// transforms maps a time to years, months, days or hours since 1970.
var transforms = map[string]func(t time.Time) int64{
	"identity": nil,
	"year":     func(t time.Time) int64 { return int64(t.Year() - 1970) },
	"month":    func(t time.Time) int64 { return int64(t.Year()-1970)*12 + int64(t.Month()-1) },
	"day":      func(t time.Time) int64 { return floorDiv(t.Unix(), 24*60*60) },
	"hour":     func(t time.Time) int64 { return floorDiv(t.Unix(), 60*60) },
}

func floorDiv(a, b int64) int64 {
	if a%b < 0 {
		return a/b - 1
	}
	return a / b
}

// check rejects a transform that does not apply to the column's type.
func (p Partition) check(c Column) error {
	ok := c.Type.IsTime()
	switch p.Transform {
	case "identity":
		_, ok = identityKinds[mapType(c.Type).name]
		ok = ok && !c.Type.List
	case "hour":
		ok = ok && c.Type.ID != schema.TypeDate
	}
	if !ok {
		return sqlerr.Unsupported("partition_by " + p.Transform + " on column " + c.Name + " of type " + c.Type.String())
	}
	return nil
}

// identityKinds maps the types that support identity partitioning to their Avro types.
var identityKinds = map[string]string{
	"boolean": `"boolean"`, "int": `"int"`, "long": `"long"`, "string": `"string"`, "date": avroDate,
	"timestamp":   `{"type":"long","logicalType":"timestamp-micros","adjust-to-utc":false}`,
	"timestamptz": `{"type":"long","logicalType":"timestamp-micros","adjust-to-utc":true}`,
}

const avroDate = `{"type":"int","logicalType":"date"}`

func partitionKind(transform, typ string) string {
	switch transform {
	case "identity":
		return identityKinds[typ]
	case "day":
		return avroDate
	}
	return `"int"`
}

// value applies the partition transform to row i of the flat vector v.
func (p Partition) value(v *column.Vector, i int) any {
	if v.IsNull(i) || isInfinite(v, i) {
		return nil
	}
	if f := transforms[p.Transform]; f != nil {
		if v.Type.ID == schema.TypeDate {
			return f(time.Unix(int64(v.Int32s[i])*24*60*60, 0).UTC())
		}
		return f(time.UnixMicro(v.Int64s[i]).UTC())
	}
	switch v.Kind() {
	case schema.KindBool:
		return v.Bools[i]
	case schema.KindInt32:
		return int64(v.Int32s[i])
	case schema.KindInt64:
		return v.Int64s[i]
	}
	return string(texts(v, []int{i})[0])
}
