package iceberg

import (
	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Parquet definition levels for optional values and for optional lists of optional elements.
const (
	noValue, aValue                         = 0, 1
	noList, emptyList, noElement, anElement = 0, 1, 2, 3
)

// levels holds Parquet definition and repetition levels. at lists the indexes of the non-NULL
// values.
type levels struct {
	def, rep []int16
	at       []int
}

func levelsOf(v *column.Vector) (l levels, values *column.Vector) {
	if !v.Type.List {
		for i := range v.N {
			if v.IsNull(i) || isInfinite(v, i) {
				l.def = append(l.def, noValue)
				continue
			}
			l.def, l.at = append(l.def, aValue), append(l.at, i)
		}
		return l, v
	}
	for i := range v.N {
		from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
		switch {
		case v.IsNull(i):
			l.def, l.rep = append(l.def, noList), append(l.rep, 0)
			continue
		case from == to:
			l.def, l.rep = append(l.def, emptyList), append(l.rep, 0)
			continue
		}
		for k := from; k < to; k++ {
			l.rep = append(l.rep, int16(min(k-from, 1)))
			if v.Elems.IsNull(k) || isInfinite(v.Elems, k) {
				l.def = append(l.def, noElement)
				continue
			}
			l.def, l.at = append(l.def, anElement), append(l.at, k)
		}
	}
	return l, v.Elems
}

// write writes a flat vector to a column chunk.
func (f typeMapping) write(to file.ColumnChunkWriter, v *column.Vector) (err error) {
	l, v := levelsOf(v)
	switch to := to.(type) {
	case *file.BooleanColumnChunkWriter:
		_, err = to.WriteBatch(pick(l.at, v.Bools), l.def, l.rep)
	case *file.Float32ColumnChunkWriter:
		_, err = to.WriteBatch(pick(l.at, v.Float32s), l.def, l.rep)
	case *file.Float64ColumnChunkWriter:
		_, err = to.WriteBatch(pick(l.at, v.Float64s), l.def, l.rep)
	case *file.Int32ColumnChunkWriter:
		values := make([]int32, len(l.at))
		for k, i := range l.at {
			if f.digits > 0 {
				values[k] = int32(v.Int64s[i])
				err = firstOf(err, f.check(column.Int128From(v.Int64s[i])))
				continue
			}
			values[k] = v.Int32s[i]
		}
		if err == nil {
			_, err = to.WriteBatch(values, l.def, l.rep)
		}
	case *file.Int64ColumnChunkWriter:
		if f.digits > 0 {
			for _, i := range l.at {
				err = firstOf(err, f.check(column.Int128From(v.Int64s[i])))
			}
		}
		if err == nil {
			_, err = to.WriteBatch(pick(l.at, v.Int64s), l.def, l.rep)
		}
	case *file.FixedLenByteArrayColumnChunkWriter:
		values := make([]parquet.FixedLenByteArray, len(l.at))
		for k, i := range l.at {
			if f.digits == 0 {
				values[k] = v.Bytes(i)
				continue
			}
			var own error
			values[k], own = f.decimal(v.Decimals[i])
			err = firstOf(err, own)
		}
		if err == nil {
			_, err = to.WriteBatch(values, l.def, l.rep)
		}
	case *file.ByteArrayColumnChunkWriter:
		_, err = to.WriteBatch(texts(v, l.at), l.def, l.rep)
	}
	return err
}

func firstOf(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

func pick[T any](at []int, from []T) []T {
	out := make([]T, len(at))
	for k, i := range at {
		out[k] = from[i]
	}
	return out
}

// check returns an error if the unscaled decimal value c exceeds the column's precision, which can
// happen for the results of expressions.
func (f typeMapping) check(c column.Int128) error {
	limit := column.Int128From(0)
	if f.digits < len(column.PowersOfTen) {
		limit = column.Int128From(column.PowersOfTen[f.digits])
	}
	if limit.Lo > 0 && c.Cmp(limit) < 0 && c.Cmp(limit.Neg()) > 0 || limit.Lo == 0 && f.fits(c) {
		return nil
	}
	return sqlerr.New(sqlerr.NumericOutOfRange, "value is out of range for Iceberg type %s", f.name).WithHint("Cast the column to a numeric type with a higher precision.")
}

func (f typeMapping) decimal(d column.Decimal) (parquet.FixedLenByteArray, error) {
	if d.IsSpecial() || d.Scale == column.DecimalWide {
		return nil, sqlerr.New(sqlerr.NumericOutOfRange, "Iceberg type %s cannot represent NaN or infinity", f.name).WithHint("Cast the column to text or double precision.")
	}
	d, err := d.Rescale(uint8(f.scale))
	if err == nil {
		err = f.check(d.Coef)
	}
	return bytesOf(d.Coef, f.length), err
}

// texts returns values as bytes, formatting types that Iceberg lacks. The Parquet writer retains
// some values, so buffers must not be reused.
func texts(v *column.Vector, at []int) []parquet.ByteArray {
	out := make([]parquet.ByteArray, len(at))
	if v.Type.IsText() || v.Type.ID == schema.TypeBytea {
		for k, i := range at {
			out[k] = v.Bytes(i)
		}
		return out
	}
	for k, i := range at {
		out[k] = textio.FormatText(nil, nil, v, i)
	}
	return out
}
