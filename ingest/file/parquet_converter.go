package file

import (
	"errors"
	"slices"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// parquetConverter converts physical Parquet values to a field's type. A dictionary is converted once
// instead of once per row.
type parquetConverter struct {
	leaf   *parquetLeaf
	field  *schema.Field
	elem   schema.Type
	filler *decode.Filler // converts and collects single values; for a list field, the elements
	fast   func(*column.Vector) (*column.Vector, bool)
}

// Init prepares c to convert the values of column l to the type of field f.
func (c *parquetConverter) Init(l *parquetLeaf, f *schema.Field, opt decode.Options) (err error) {
	c.leaf, c.field, c.elem = l, f, f.Type.Elem()
	single := *f
	single.Type, single.NotNull = c.elem, false
	opt.TimeColumn, opt.DefaultsOmitted = "", nil
	c.fast = c.fastPath()
	c.filler, err = decode.NewFiller(&single, opt)
	return err
}

var errConversionTooLarge = errors.New("the converted values exceed the memory budget")

// Convert converts v to the field's element type. The result may alias v, but does not overwrite
// earlier results. The bitmap marks the values that could not be converted, and is nil if there are
// none. What the conversion adds to the values, such as padding, must fit in budget: if it does
// not, Convert returns errConversionTooLarge, and the caller must use ConvertValue.
func (c *parquetConverter) Convert(v *column.Vector, budget *memoryBudget) (*column.Vector, column.Bitmap, error) {
	if c.fast != nil {
		if out, ok := c.fast(v); ok {
			return out, nil, nil
		}
	}
	c.filler.Reset()
	var bad column.Bitmap
	input, reserved := decode.VectorBytes(v), 0
	defer func() { budget.Release(reserved) }()
	for i := range v.N {
		if c.leaf.Logical.put(c.filler, v, i) != "" {
			if bad == nil {
				bad = column.NewBitmap(v.N)
			}
			bad.Set(i)
			c.filler.Truncate(i)
			c.filler.Null() // a placeholder, which Init allows
		}
		if n := 2*(c.filler.Bytes()-input) - reserved; n > targetBatchBytes { // twice, for the copy below
			if !budget.Fits(n) {
				return nil, nil, errConversionTooLarge
			}
			if err := budget.Reserve(n); err != nil {
				return nil, nil, err
			}
			reserved += n
		}
	}
	// Copy the values, because a converted dictionary stays in use while later pages are converted.
	out := column.New(c.elem, 0)
	out.Extend(c.filler.Finish())
	out.Nulls = nil
	return out, bad, nil
}

// ConvertValue converts value i of v. It returns a vector of one value, which is valid until the next conversion. If the
// value cannot be converted, the vector holds NULL, and reason explains why.
func (c *parquetConverter) ConvertValue(v *column.Vector, i int) (_ *column.Vector, reason string) {
	c.filler.Reset()
	if reason = c.leaf.Logical.put(c.filler, v, i); reason != "" {
		c.filler.Reset()
		c.filler.Null()
	}
	return c.filler.Finish(), reason
}

// fastPath returns a vectorized conversion, or nil if values must be converted individually.
func (c *parquetConverter) fastPath() func(*column.Vector) (*column.Vector, bool) {
	l, t := c.leaf, c.elem
	switch l.Logical.Kind {
	case logicalBool, logicalInt, logicalFloat:
		if t.ID == nativeType(l.Physical).ID {
			return c.relabel
		}
		if t.ID == schema.TypeInt64 && l.Logical.Kind == logicalInt {
			return c.widen
		}
	case logicalDate:
		if t.ID == schema.TypeDate && l.Physical == parquet.Types.Int32 {
			return c.dates
		}
	case logicalTimestamp:
		if (t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ) && l.Physical == parquet.Types.Int64 {
			return c.instants
		}
	case logicalText, logicalBinary:
		if (t.ID == schema.TypeText || t.ID == schema.TypeSymbol) && c.field.MaxLength == 0 {
			return c.text
		}
		if t.ID == schema.TypeBytea && l.Logical.Kind == logicalBinary {
			return c.relabel
		}
	case logicalDecimal:
		if t.Kind() == schema.KindInt64 && t.ID == schema.TypeNumeric && t.Scale == l.Logical.Scale && t.Precision >= l.Logical.Precision {
			return c.scaled
		}
	}
	return nil
}

// relabel changes a vector's type without copying its data.
func (c *parquetConverter) relabel(v *column.Vector) (*column.Vector, bool) {
	out := *v
	out.Type, out.Nulls = c.elem, nil
	return &out, true
}

func (c *parquetConverter) widen(v *column.Vector) (*column.Vector, bool) {
	out := column.New(c.elem, 0)
	out.Resize(v.N)
	out.Nulls = nil
	for i, x := range v.Int32s[:v.N] {
		out.Int64s[i] = int64(x)
	}
	return out, true
}

// scaled is the fast path for decimals that the column stores as scaled int64 values.
func (c *parquetConverter) scaled(v *column.Vector) (*column.Vector, bool) {
	switch v.Kind() {
	case schema.KindInt32:
		return c.widen(v)
	case schema.KindInt64:
		return c.relabel(v)
	}
	return c.scaledFromBytes(v)
}

// scaledFromBytes converts decimals that are stored as big-endian integers, as Arrow writes them. It
// returns false if a value has more digits than the column.
func (c *parquetConverter) scaledFromBytes(v *column.Vector) (*column.Vector, bool) {
	out := column.New(c.elem, 0)
	out.Resize(v.N)
	out.Nulls = nil
	for i := range v.N {
		d, err := decode.BigEndianDecimal(v.Bytes(i), 0)
		if err != nil || d.Coef.DigitCount() > int(c.elem.Precision) {
			return nil, false
		}
		out.Int64s[i] = int64(d.Coef.Lo)
	}
	return out, true
}

// dates returns false if a date is out of range.
func (c *parquetConverter) dates(v *column.Vector) (*column.Vector, bool) {
	if slices.ContainsFunc(v.Int32s[:v.N], func(x int32) bool { return !decode.ValidDate(x) }) {
		return nil, false
	}
	return c.relabel(v)
}

// instants scales timestamps to microseconds in place. It returns false if one is out of range, or is
// an infinity that must be translated.
func (c *parquetConverter) instants(v *column.Vector) (*column.Vector, bool) {
	in := v.Int64s[:v.N]
	switch c.leaf.Logical.Nanos {
	case 1_000_000:
		for _, x := range in {
			if x > pgtime.MaxTimestamp/1000 || x < pgtime.MinTimestamp/1000 {
				return nil, false
			}
		}
		for i, x := range in {
			in[i] = x * 1000
		}
	case 1000:
		if slices.ContainsFunc(in, func(x int64) bool { return !decode.ValidInstant(x) }) {
			return nil, false
		}
	case 1:
		if slices.ContainsFunc(in, c.leaf.Logical.isInfiniteTimestamp) {
			return nil, false
		}
		for i, x := range in {
			in[i] = decode.NanosToMicros(x)
		}
	}
	return c.relabel(v)
}

// text is the zero-copy fast path for string columns. It returns false if any string contains NUL
// or invalid UTF-8.
func (c *parquetConverter) text(v *column.Vector) (*column.Vector, bool) {
	if !decode.ValidText(v) {
		return nil, false
	}
	return c.relabel(v)
}
