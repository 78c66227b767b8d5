package file

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// parquetConverter converts physical Parquet values to a field's type. A dictionary is converted once
// instead of once per row.
type parquetConverter struct {
	leaf   *parquetLeaf
	field  *schema.Field
	elem   schema.Type
	opt    decode.Options
	filler *decode.Filler // converts and collects single values; for a list field, the elements
	fast   func(*column.Vector) (*column.Vector, bool)
}

// Init prepares c to convert the values of column l to the type of field f.
func (c *parquetConverter) Init(l *parquetLeaf, f *schema.Field, opt decode.Options) error {
	c.leaf, c.field, c.elem = l, f, f.Type.Elem()
	c.opt = opt
	c.opt.TimeColumn, c.opt.DefaultsOmitted = "", nil
	if err := c.resetFiller(); err != nil {
		return err
	}
	c.fast = c.fastPath()
	return nil
}

// Convert converts v to the field's element type. The result may alias v, but does not overwrite
// earlier results. The bitmap marks the values that could not be converted, and is nil if there are
// none.
func (c *parquetConverter) Convert(v *column.Vector) (*column.Vector, column.Bitmap, error) {
	if c.fast != nil {
		if out, ok := c.fast(v); ok {
			return out, nil, nil
		}
	}
	c.filler.Reset()
	var bad column.Bitmap
	for i := range v.N {
		if c.fill(v, i) != "" {
			if bad == nil {
				bad = column.NewBitmap(v.N)
			}
			bad.Set(i)
			c.filler.Truncate(i)
			appendZero(c.filler)
		}
	}
	// The result aliases the buffer of c.filler. A converted dictionary stays in use while later
	// pages are converted, so they need a new buffer.
	out := *c.filler.Finish()
	out.Nulls = nil
	if err := c.resetFiller(); err != nil {
		return nil, nil, err
	}
	return &out, bad, nil
}

// Reason explains why Convert rejected value i of v. It repeats the conversion, because storing a
// reason for each value could take far more memory than the page.
func (c *parquetConverter) Reason(v *column.Vector, i int) string {
	c.filler.Reset()
	return c.fill(v, i)
}

// appendZero appends a placeholder for a rejected value.
func appendZero(f *decode.Filler) {
	f.Null() // cannot fail: resetFiller makes f accept NULL
}

// resetFiller allocates a new c.filler, which builds a nullable vector of the field's element type.
func (c *parquetConverter) resetFiller() error {
	single := *c.field
	single.Type, single.NotNull = c.elem, false
	var err error
	c.filler, err = decode.NewFiller(&single, c.opt)
	return err
}

// fastPath returns a vectorized conversion, or nil if values must be converted individually.
func (c *parquetConverter) fastPath() func(*column.Vector) (*column.Vector, bool) {
	l, t := c.leaf, c.elem
	switch l.Logical.Kind {
	case logicalBool:
		if t.ID == schema.TypeBool {
			return c.relabel
		}
	case logicalInt:
		return c.fastInts()
	case logicalFloat:
		if l.Physical == parquet.Types.Double && t.ID == schema.TypeFloat64 || l.Physical == parquet.Types.Float && t.ID == schema.TypeFloat32 {
			return c.relabel
		}
	case logicalDate:
		if t.ID == schema.TypeDate && l.Physical == parquet.Types.Int32 {
			return c.relabel
		}
	case logicalTimestamp:
		if (t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ) && l.Physical == parquet.Types.Int64 {
			return c.instants
		}
	case logicalText, logicalBinary:
		if (t.ID == schema.TypeText || t.ID == schema.TypeSymbol) && c.field.MaxLength == 0 {
			return c.text
		}
		if t.ID == schema.TypeBytea && (l.Logical.Kind == logicalBinary || !c.opt.PostgresInput) {
			return c.relabel
		}
	case logicalDecimal:
		if t.Kind() == schema.KindInt64 && t.ID == schema.TypeNumeric && t.Scale == l.Logical.Scale && t.Precision >= l.Logical.Precision {
			return c.scaled
		}
	}
	return nil
}

func (c *parquetConverter) fastInts() func(*column.Vector) (*column.Vector, bool) {
	is32 := c.leaf.Physical == parquet.Types.Int32
	switch {
	case c.elem.ID == schema.TypeInt32 && is32, c.elem.ID == schema.TypeInt64 && !is32:
		return c.relabel
	case c.elem.ID == schema.TypeInt64:
		return c.widen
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

// instants scales timestamps to microseconds in place. It returns false on overflow.
func (c *parquetConverter) instants(v *column.Vector) (*column.Vector, bool) {
	in := v.Int64s[:v.N]
	switch c.leaf.Logical.Nanos {
	case 1_000_000:
		for _, x := range in {
			if x > math.MaxInt64/1000 || x < math.MinInt64/1000 {
				return nil, false
			}
		}
		for i, x := range in {
			in[i] = x * 1000
		}
	case 1:
		for i, x := range in {
			in[i] = decode.NanosToMicros(x)
		}
	}
	return c.relabel(v)
}

// text is the zero-copy fast path for string columns. It returns false if any string contains NUL
// or invalid UTF-8.
func (c *parquetConverter) text(v *column.Vector) (*column.Vector, bool) {
	if bytes.IndexByte(v.Data, 0) >= 0 {
		return nil, false
	}
	if !isASCII(v.Data) {
		for i := range v.N {
			if !utf8.Valid(v.Bytes(i)) {
				return nil, false
			}
		}
	}
	return c.relabel(v)
}

// isASCII reports whether b has only ASCII characters.
func isASCII(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b)&0x8080808080808080 != 0 {
			return false
		}
		b = b[8:]
	}
	for _, c := range b {
		if c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// fill converts one value.
func (c *parquetConverter) fill(v *column.Vector, i int) string {
	f := c.filler
	switch v.Kind() {
	case schema.KindBool:
		return f.Bool(v.Bools[i])
	case schema.KindInt32:
		return c.fillInt(int64(v.Int32s[i]), uint64(uint32(v.Int32s[i])))
	case schema.KindInt64:
		return c.fillInt(v.Int64s[i], uint64(v.Int64s[i]))
	case schema.KindFloat32:
		return f.Float(float64(v.Float32s[i]), 32)
	case schema.KindFloat64:
		return f.Float(v.Float64s[i], 64)
	}
	return c.fillBytes(v.Bytes(i))
}

func (c *parquetConverter) fillInt(x int64, unsigned uint64) string {
	f, l := c.filler, &c.leaf.Logical
	switch l.Kind {
	case logicalUnsigned:
		if unsigned > math.MaxInt64 {
			return f.Number(fmt.Appendf(nil, "%d", unsigned))
		}
		return f.Int(int64(unsigned))
	case logicalDate:
		if int64(int32(x)) != x {
			return "the date is out of range"
		}
		return f.Date(int32(x))
	case logicalTime:
		return f.TimeOfDay(ticksToMicros(x, l.Nanos))
	case logicalTimestamp:
		if l.Nanos == 1_000_000 && (x > math.MaxInt64/1000 || x < math.MinInt64/1000) {
			return "the timestamp is out of range"
		}
		return f.Instant(ticksToMicros(x, l.Nanos))
	case logicalDecimal:
		return f.Decimal(column.DecimalFromInt64(x, l.Scale))
	}
	return f.Int(x)
}

func (c *parquetConverter) fillBytes(b []byte) string {
	f, l := c.filler, &c.leaf.Logical
	switch {
	case l.Julian:
		return f.Instant(julianMicros(b))
	case l.Kind == logicalDecimal:
		d, err := decode.BigEndianDecimal(b, l.Scale)
		if err != nil {
			return err.Error()
		}
		return f.Decimal(d)
	case l.Kind == logicalUUID:
		if c.elem.ID == schema.TypeUUID || c.elem.ID == schema.TypeBytea {
			return f.Binary(b)
		}
		return f.Text(formatUUID(b))
	case l.Kind == logicalBinary && (c.elem.ID == schema.TypeBytea || c.elem.ID == schema.TypeUUID):
		return f.Binary(b)
	case !utf8.Valid(b):
		return "text is not valid UTF-8"
	case l.Kind == logicalJSON:
		return f.Untyped(b)
	}
	return f.Text(b)
}
