package iceberg

import (
	"slices"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/columnar"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// levelsOf returns the Parquet levels of a flat vector, in which infinite values are NULL.
func levelsOf(v *column.Vector) columnar.Levels {
	return columnar.LevelsOf(v, func(v *column.Vector, i int) bool { return v.IsNull(i) || isInfinite(v, i) })
}

// checkFinite returns an error if v, a flat vector of the named column, has an infinite value that must
// not become NULL.
func (s *Shape) checkFinite(name string, v *column.Vector) error {
	if slices.Contains(s.PeriodBounds, name) || !elementOf(v.Type).IsTime() {
		return nil
	}
	l := columnar.LevelsOf(v, (*column.Vector).IsNull)
	if slices.ContainsFunc(l.At, func(i int) bool { return isInfinite(l.Values, i) }) {
		return sqlerr.New(sqlerr.DatetimeOverflow, "column %q has an infinite value, which Iceberg cannot represent", name).
			WithHint("Export a query that replaces the value, for example with NULLIF, or that casts the column to text.")
	}
	return nil
}

// write writes a flat vector to a column chunk.
func (m typeMapping) write(to file.ColumnChunkWriter, v *column.Vector) (err error) {
	l := levelsOf(v)
	v = l.Values
	switch to := to.(type) {
	case *file.BooleanColumnChunkWriter:
		_, err = to.WriteBatch(columnar.Pick(l.At, v.Bools), l.Def, l.Rep)
	case *file.Float32ColumnChunkWriter:
		_, err = to.WriteBatch(columnar.Pick(l.At, v.Float32s), l.Def, l.Rep)
	case *file.Float64ColumnChunkWriter:
		_, err = to.WriteBatch(columnar.Pick(l.At, v.Float64s), l.Def, l.Rep)
	case *file.Int32ColumnChunkWriter:
		values := make([]int32, len(l.At))
		for k, i := range l.At {
			if m.digits > 0 {
				values[k] = int32(v.Int64s[i])
				err = firstOf(err, m.check(column.Int128From(v.Int64s[i])))
				continue
			}
			values[k] = v.Int32s[i]
		}
		if err == nil {
			_, err = to.WriteBatch(values, l.Def, l.Rep)
		}
	case *file.Int64ColumnChunkWriter:
		if m.digits > 0 {
			for _, i := range l.At {
				err = firstOf(err, m.check(column.Int128From(v.Int64s[i])))
			}
		}
		if err == nil {
			_, err = to.WriteBatch(columnar.Pick(l.At, v.Int64s), l.Def, l.Rep)
		}
	case *file.FixedLenByteArrayColumnChunkWriter:
		values := make([]parquet.FixedLenByteArray, len(l.At))
		for k, i := range l.At {
			switch {
			case m.digits == 0:
				values[k] = v.Bytes(i)
			case v.Kind() == schema.KindInt64: // the scale exceeds the precision
				unscaled := column.Int128From(v.Int64s[i])
				values[k], err = bytesOf(unscaled, m.length), firstOf(err, m.check(unscaled))
			default:
				var own error
				values[k], own = m.decimal(v.Decimals[i])
				err = firstOf(err, own)
			}
		}
		if err == nil {
			_, err = to.WriteBatch(values, l.Def, l.Rep)
		}
	case *file.ByteArrayColumnChunkWriter:
		err = columnar.WriteByteArrays(to, texts(v, l.At), l)
	}
	return err
}

func firstOf(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// check returns an error if the unscaled decimal value c exceeds the column's precision, which can
// happen for the results of expressions.
func (m typeMapping) check(c column.Int128) error {
	limit := column.Int128From(0)
	if m.digits < len(column.PowersOfTen) {
		limit = column.Int128From(column.PowersOfTen[m.digits])
	}
	if limit.Lo > 0 && c.Cmp(limit) < 0 && c.Cmp(limit.Neg()) > 0 || limit.Lo == 0 && m.fits(c) {
		return nil
	}
	return sqlerr.New(sqlerr.NumericOutOfRange, "value is out of range for Iceberg type %s", m.name).
		WithHint("Cast the column to a numeric type with a higher precision.")
}

func (m typeMapping) decimal(d column.Decimal) (parquet.FixedLenByteArray, error) {
	if d.IsSpecial() || d.Scale == column.DecimalWide {
		return nil, sqlerr.New(sqlerr.NumericOutOfRange, "Iceberg type %s cannot represent NaN or infinity", m.name).
			WithHint("Cast the column to text or double precision.")
	}
	d, err := d.Rescale(uint8(m.scale))
	if err == nil {
		err = m.check(d.Coef)
	}
	return bytesOf(d.Coef, m.length), err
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
