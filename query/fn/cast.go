package fn

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Cast converts v to type to, as CAST does, into out, which does not share v's
// memory. Rows outside sel (nil: all) get undefined values and raise no
// errors; NULLs stay NULL.
func Cast(ctx *Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector) error {
	if v.Const && v.N > 0 {
		return castConst(ctx, v, to, sel, out)
	}
	return castRows(ctx, v, to, sel, out, false)
}

func castRows(ctx *Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector, whole bool) error {
	out.Reset(to)
	conv, err := conversion(v.Type, to)
	if err != nil {
		return err
	}
	if err := conv(&castArgs{ctx: ctx, v: v, to: to, sel: sel, out: out, elements: whole}); err != nil {
		return err
	}
	if out.N == v.N && v.HasNulls() {
		keepNulls(out, v)
	}
	return nil
}

// castConst converts the one value of a Const vector.
func castConst(ctx *Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector) error {
	n := v.N
	if v.IsNull(0) || sel != nil && !sel.Any() {
		out.Reset(to)
		out.AppendNull()
	} else {
		one := *v
		one.N, one.Const = 1, false
		if err := Cast(ctx, &one, to, nil, out); err != nil {
			return err
		}
	}
	out.N, out.Const = n, true
	return nil
}

// CastValue converts one value, as CAST does.
func CastValue(ctx *Context, v column.Value, to schema.Type) (column.Value, error) {
	if v.Null {
		return column.NullValue(to), nil
	}
	if v.Type == to {
		return v, nil
	}
	if x, ok := widened(v, to); ok {
		return x, nil
	}
	in, out := column.New(v.Type, 1), column.New(to, 1)
	in.Append(v)
	if err := Cast(ctx, in, to, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

// widened is the fast path for integer conversions that cannot overflow.
func widened(v column.Value, to schema.Type) (column.Value, bool) {
	switch {
	case to == schema.Int64 && (v.Type == schema.Int32 || v.Type == schema.Int16), to == schema.Int32 && v.Type == schema.Int16:
		return column.IntValue(to, v.I), true
	case to == schema.Float64 && (v.Type == schema.Int32 || v.Type == schema.Int16):
		return column.FloatValue(to, float64(v.I)), true
	}
	return column.Value{}, false
}

func keepNulls(out, v *column.Vector) {
	for len(out.Nulls) < column.Words(out.N) {
		out.Nulls = append(out.Nulls, 0)
	}
	kernel.Or(out.Nulls, v.Nulls[:min(len(v.Nulls), len(out.Nulls))])
}

// castArgs holds the input and output of a vector cast.
type castArgs struct {
	ctx *Context
	v   *column.Vector
	to  schema.Type
	sel column.Bitmap
	out *column.Vector
	// elements is true if the rows are array elements, so that the cast must not return ErrWide.
	elements bool
}

// live reports whether row i must be converted.
func (c *castArgs) live(i int) bool {
	return (c.sel == nil || c.sel.Get(i)) && !c.v.IsNull(i)
}

// each calls f for each live row and appends NULL for the others. f must append one value.
func (c *castArgs) each(f func(i int) error) error {
	row := call{ctx: c.ctx, args: []*column.Vector{c.v}, out: c.out}
	defer row.Release()
	large := SizeCheckInterval(row.args) > 0 || c.padding() > smallBytes
	for i := range c.v.N {
		if !c.live(i) {
			c.out.AppendNull()
			continue
		}
		if large {
			if err := c.reserveForRow(&row, i); err != nil {
				return err
			}
		}
		if err := f(i); err != nil {
			return err
		}
	}
	return nil
}

// padding returns the length to which results are blank-padded.
func (c *castArgs) padding() int {
	if c.to.ID == schema.TypeChar {
		return int(c.to.Length)
	}
	return 0
}

// reserveForRow reserves the memory for converting the large value in row i.
func (c *castArgs) reserveForRow(row *call, i int) error {
	n := MulSize(row.ArgSize(0, i), workFactor) + 2*c.padding()
	if c.v.Kind() == schema.KindBytes && (c.to.Kind() == schema.KindList || c.to.ID == schema.TypeJSONB) {
		n += ParsedBytes(c.v.Bytes(i))
	}
	if c.elements {
		return row.Reserve(n)
	}
	if c.out.N > 0 && resultBytes(c.out)+n > wideBytes {
		return ErrWide
	}
	row.Release()
	return row.Reserve(n)
}

type converter func(*castArgs) error

// conversion finds the loop that converts between two types.
func conversion(from, to schema.Type) (converter, error) {
	if from.List && to.List && from.More != to.More {
		return nil, ErrDimensions()
	}
	if !CanCast(from, to, true) {
		return nil, sqlerr.New("42846", "cannot cast type %s to %s", Unmodified(from), Unmodified(to))
	}
	switch {
	case from.ID == schema.TypeNested || to.ID == schema.TypeNested:
		return nestedConversion(from, to), nil
	case from.ID == schema.TypeUnknown && !isStringType(to.ID), from.ID == schema.TypeUnknown && to.List:
		return castFromText, nil
	case from.Kind() == schema.KindList && to.Kind() == schema.KindList:
		return castLists, nil
	case from.Kind() == schema.KindList:
		return castToText, nil
	case to.Kind() == schema.KindList:
		return castFromText, nil
	case NumericRank(from) > 0 && NumericRank(to) > 0:
		return numericConversion(from, to), nil
	case from.ID == to.ID:
		return castSame, nil
	}
	return scalarConversion(from, to)
}

func scalarConversion(from, to schema.Type) (converter, error) {
	switch {
	case from.ID == schema.TypeTimeTZ && to.ID == schema.TypeTime, to.ID == schema.TypeTimeTZ && !isStringType(from.ID):
		return castTimeTZ, nil
	case isOIDLike(from.ID) || isOIDLike(to.ID):
		return oidConversion(from, to), nil
	case from.ID == schema.TypeInet && to.ID == schema.TypeCIDR:
		return castToNetwork, nil
	case from.ID == schema.TypeMacaddr8 && to.ID == schema.TypeMacaddr:
		return castToShortMAC, nil
	case from.ID == schema.TypeMoney && to.ID == schema.TypeNumeric:
		return castMoneyToNumeric, nil
	case from.IsBits() && to.IsInteger() || from.IsInteger() && to.IsBits():
		return castBits, nil
	case from.IsTime() || from.ID == schema.TypeTime || from.ID == schema.TypeInterval:
		if c := timeConversion(from.ID, to.ID); c != nil {
			return c, nil
		}
	case from.ID == schema.TypeBool && to.ID == schema.TypeInt32:
		return castBoolToInt, nil
	case from.ID == schema.TypeBool && isStringType(to.ID):
		return castBoolToText, nil
	case to.ID == schema.TypeBool && from.ID == schema.TypeInt32:
		return castIntToBool, nil
	case from.ID == schema.TypeJSONB && !isStringType(to.ID) && to.ID != schema.TypeJSON:
		return castJSONScalar, nil
	case from.ID == schema.TypeInternalChar && to.ID == schema.TypeInt32:
		return castCharToInt, nil
	case isStringType(from.ID) && (isStringType(to.ID) || to.ID == schema.TypeInternalChar),
		from.ID == schema.TypeInternalChar && isStringType(to.ID):
		return castSame, nil
	}
	if to.ID == schema.TypeInternalChar && from.ID == schema.TypeInt32 {
		return castIntToChar, nil
	}
	if isStringType(to.ID) {
		return castToText, nil
	}
	return castFromText, nil
}

// castToText applies the text output function to each row.
func castToText(c *castArgs) error {
	limited := c.to.Length > 0 || c.to.ID == schema.TypeName || c.to.ID == schema.TypeInternalChar
	var buf []byte
	return c.each(func(i int) error {
		if limited {
			b, err := fitText(FormatText(buf[:0], c.ctx, c.v, i), c.to)
			c.out.AppendBytes(b)
			return err
		}
		c.out.Data = FormatText(c.out.Data, c.ctx, c.v, i)
		c.out.Offsets = append(c.out.Offsets, uint32(len(c.out.Data)))
		c.out.N++
		return nil
	})
}

// castFromText is an I/O conversion cast: it formats each row and parses the text as the target
// type.
func castFromText(c *castArgs) error {
	var buf []byte
	return c.each(func(i int) error {
		buf = FormatText(buf[:0], c.ctx, c.v, i)
		x, err := ParseText(c.ctx, buf, c.to)
		if err != nil {
			return err
		}
		c.out.Append(x)
		return nil
	})
}

// castSame copies values of one representation and applies modifiers.
func castSame(c *castArgs) error {
	if c.v.Kind() != schema.KindBytes {
		kernel.Concat(c.out, c.v)
		return nil
	}
	from := c.v.Type
	if !needsFit(from, c.to) {
		kernel.Concat(c.out, c.v)
		c.out.Type = c.to
		return nil
	}
	return c.each(func(i int) error {
		b := c.v.Bytes(i)
		if from.ID == schema.TypeChar && c.to.ID != schema.TypeChar {
			b = trimBlanks(b)
		}
		b, err := fitText(b, c.to)
		c.out.AppendBytes(b)
		return err
	})
}

func needsFit(from, to schema.Type) bool {
	if from.ID == schema.TypeChar || to.ID == schema.TypeInternalChar {
		return from != to
	}
	return to.Length > 0 && from != to || to.ID == schema.TypeName && from.ID != schema.TypeName
}

// fitText applies the length limit of t to b. It truncates to varchar(n), to the 63 bytes of name
// or to the one byte of "char", and pads char(n) and bit(n). The result may alias b.
func fitText(b []byte, t schema.Type) ([]byte, error) {
	switch t.ID {
	case schema.TypeVarchar:
		if t.Length > 0 {
			return b[:runePrefix(b, int(t.Length))], nil
		}
	case schema.TypeChar:
		if t.Length > 0 {
			return padChar(b, int(t.Length)), nil
		}
	case schema.TypeName:
		return b[:min(len(b), wholeRunes(b, 63))], nil
	case schema.TypeInternalChar:
		if len(b) == 4 && b[0] == '\\' {
			if n, err := strconv.ParseUint(string(b[1:]), 8, 8); err == nil {
				b = bytes.TrimRight([]byte{byte(n)}, "\x00")
			}
		}
		if len(b) > 0 && b[0] > 0x7f {
			return nil, sqlerr.Unsupported(`a non-ASCII value of type "char"`)
		}
		return b[:min(len(b), 1)], nil
	case schema.TypeBit, schema.TypeVarbit:
		return fitBits(b, t), nil
	}
	return b, nil
}

// runePrefix returns the length in bytes of the first n characters.
func runePrefix(b []byte, n int) int {
	if len(b) <= n {
		return len(b)
	}
	for i, c := range b {
		if c&0xC0 != 0x80 {
			if n == 0 {
				return i
			}
			n--
		}
	}
	return len(b)
}

// wholeRunes returns the longest length up to limit that does not cut a character.
func wholeRunes(b []byte, limit int) int {
	if len(b) <= limit {
		return len(b)
	}
	for limit > 0 && b[limit]&0xC0 == 0x80 {
		limit--
	}
	return limit
}

func padChar(b []byte, n int) []byte {
	have := runeCount(b)
	if have >= n {
		return b[:runePrefix(b, n)]
	}
	out := append(make([]byte, 0, len(b)+n-have), b...)
	for range n - have {
		out = append(out, ' ')
	}
	return out
}

// runeCount returns the number of UTF-8 characters in b. It counts the bytes that are not
// continuation bytes, eight at a time.
func runeCount(b []byte) int {
	n := 0
	for ; len(b) >= 8; b = b[8:] {
		w := binary.LittleEndian.Uint64(b)
		n += 8 - bits.OnesCount64(w>>7&^(w>>6)&0x0101010101010101)
	}
	for _, c := range b {
		if c&0xC0 != 0x80 {
			n++
		}
	}
	return n
}

// castLists converts the elements of all lists at once.
func castLists(c *castArgs) error {
	v := c.v
	from, to := int(v.Offsets[0]), int(v.Offsets[v.N])
	if v.Type.More != c.to.More && from < to {
		return ErrMixedDimensions()
	}
	if v.Elems.Wide() || v.Type.ID == schema.TypeRecord {
		// Each element alone can be too small to be charged.
		if err := c.ctx.CheckMemory(int64(listBytes(v, from, to))); err != nil {
			return err
		}
	}
	elems := v.Elems.Slice(from, to)
	if err := castRows(c.ctx, elems, c.to.Elem(), nil, c.out.Elems, true); err != nil {
		return err
	}
	if c.out.Elems.Const {
		c.out.Elems = c.out.Elems.Flatten()
	}
	for i := range v.N {
		c.out.Offsets = append(c.out.Offsets, v.Offsets[i+1]-uint32(from))
	}
	c.out.N = v.N
	return nil
}

func castBoolToInt(c *castArgs) error {
	return c.each(func(i int) error {
		x := int32(0)
		if c.v.Bools[i] {
			x = 1
		}
		c.out.Int32s = append(c.out.Int32s, x)
		c.out.N++
		return nil
	})
}

func castBoolToText(c *castArgs) error {
	return c.each(func(i int) error {
		s := "false"
		if c.v.Bools[i] {
			s = "true"
		}
		b, err := fitText([]byte(s), c.to)
		c.out.AppendBytes(b)
		return err
	})
}

func castIntToBool(c *castArgs) error {
	return c.each(func(i int) error {
		c.out.Bools = append(c.out.Bools, c.v.Int32s[i] != 0)
		c.out.N++
		return nil
	})
}

// castIntToChar converts an integer to "char". Zero becomes the empty string.
func castIntToChar(c *castArgs) error {
	return c.each(func(i int) error {
		x := c.v.Int32s[i]
		switch {
		case x < math.MinInt8 || x > math.MaxInt8:
			return sqlerr.New(sqlerr.NumericOutOfRange, `"char" out of range`)
		case x == 0:
			c.out.AppendBytes(nil)
		default:
			c.out.AppendBytes([]byte{byte(x)})
		}
		return nil
	})
}

func castCharToInt(c *castArgs) error {
	return c.each(func(i int) error {
		x := int32(0)
		if b := c.v.Bytes(i); len(b) > 0 {
			x = int32(int8(b[0]))
		}
		c.out.Int32s = append(c.out.Int32s, x)
		c.out.N++
		return nil
	})
}

// oidConversion converts between oid, the reg types, integers and text.
func oidConversion(from, to schema.Type) converter {
	switch {
	case isOIDLike(from.ID) && isOIDLike(to.ID):
		return func(c *castArgs) error {
			c.out.Int64s = append(c.out.Int64s, c.v.Int64s[:c.v.N]...)
			c.out.N = c.v.N
			return nil
		}
	case isOIDLike(from.ID) && (to.ID == schema.TypeInt64 || to.ID == schema.TypeInt32):
		return castOIDToInt
	case isOIDLike(to.ID) && NumericRank(from) > 0:
		return castIntToOID
	case isOIDLike(to.ID):
		return castFromText
	}
	return castToText
}

func castOIDToInt(c *castArgs) error {
	return c.each(func(i int) error {
		if c.out.Kind() == schema.KindInt32 {
			c.out.Int32s = append(c.out.Int32s, int32(uint32(c.v.Int64s[i])))
		} else {
			c.out.Int64s = append(c.out.Int64s, c.v.Int64s[i])
		}
		c.out.N++
		return nil
	})
}

func castIntToOID(c *castArgs) error {
	return c.each(func(i int) error {
		var x int64
		if c.v.Kind() == schema.KindInt32 {
			x = int64(uint32(c.v.Int32s[i]))
		} else if x = c.v.Int64s[i]; x < 0 || x > 1<<32-1 {
			return sqlerr.New(sqlerr.NumericOutOfRange, "OID out of range")
		}
		c.out.Int64s = append(c.out.Int64s, x)
		c.out.N++
		return nil
	})
}
