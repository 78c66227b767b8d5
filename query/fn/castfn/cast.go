package castfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Cast converts v to type to with the semantics of an explicit CAST. It writes the result to out,
// which does not share memory with v. sel selects the rows to convert (nil means all); other rows
// get undefined values and raise no errors. NULLs stay NULL.
func Cast(ctx *fn.Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector) error {
	if v.Const && v.N > 0 {
		return castConst(ctx, v, to, sel, out)
	}
	return castRows(ctx, v, to, sel, out, false)
}

func castRows(ctx *fn.Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector, whole bool) error {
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

// castConst casts a constant vector by converting its value once.
func castConst(ctx *fn.Context, v *column.Vector, to schema.Type, sel column.Bitmap, out *column.Vector) error {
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
func CastValue(ctx *fn.Context, v column.Value, to schema.Type) (_ column.Value, err error) {
	if v.Null {
		return column.NullValue(to), nil
	}
	if v.Type == to {
		return v, nil
	}
	if x, ok := widened(v, to); ok {
		return x, nil
	}
	defer sqlerr.RecoverAbort(&err)
	in, out := column.New(v.Type, 1), column.NewCharged(ctx.Account(), to, 1)
	in.Append(v)
	if err := Cast(ctx, in, to, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Detached().Value(0), nil // the value can outlive the statement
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
	ctx *fn.Context
	v   *column.Vector
	to  schema.Type
	sel column.Bitmap
	out *column.Vector
	// elements is true if the rows are the elements of arrays. The cast must then not return
	// fn.ErrWide, which asks for a retry with fewer rows, because an array cannot be split.
	elements bool
}

// live reports whether row i must be converted.
func (c *castArgs) live(i int) bool {
	return (c.sel == nil || c.sel.Get(i)) && !c.v.IsNull(i)
}

// each calls f for each selected non-NULL row, and appends NULL for the other rows. f must append
// one value.
func (c *castArgs) each(f func(i int) error) error {
	row := fn.Call{Ctx: c.ctx, Args: []*column.Vector{c.v}, Out: c.out}
	defer row.Release()
	large := fn.SizeCheckInterval(row.Args) > 0 || c.padding() > fn.SmallBytes
	if c.elements { // fail early if the padding alone does not fit
		if err := c.ctx.CheckMemory(int64(fn.MulSize(c.v.N-c.v.Nulls.Count(), c.padding()))); err != nil {
			return err
		}
	}
	converted := 0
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
		converted++
		if err := c.checkProgress(converted); err != nil {
			return err
		}
	}
	return nil
}

// checkProgress is called after each row. The elements of arrays can be far more than a batch, and a short text can take
// long to convert or expand a hundredfold.
func (c *castArgs) checkProgress(converted int) error {
	const checkRows = 64
	if converted%checkRows == 0 { // some converters append to c.out.Data directly
		if err := c.out.Settle(); err != nil {
			return err
		}
	}
	if growth := len(c.out.Data) - len(c.v.Data); c.to.ID == schema.TypeJSONB && growth > fn.WideBytes {
		return c.ctx.CheckMemory(2 * int64(growth))
	}
	if c.out.Wide() || c.to.ID == schema.TypeJSONPath || converted%checkRows == 0 {
		return c.ctx.Canceled()
	}
	return nil
}

// padding returns the length to which results are padded with blanks or zeros.
func (c *castArgs) padding() int {
	if c.to.ID == schema.TypeChar || c.to.ID == schema.TypeBit {
		return int(c.to.Length)
	}
	return 0
}

// reserveForRow reserves the memory for converting the large value in row i.
func (c *castArgs) reserveForRow(row *fn.Call, i int) error {
	n := fn.MulSize(row.ArgSize(0, i), fn.WorkFactor) + 2*c.padding()
	if c.v.Kind() == schema.KindBytes && (c.to.Kind() == schema.KindList || c.to.ID == schema.TypeJSONB) {
		n += fn.ParsedBytes(c.v.Bytes(i))
	}
	if c.elements {
		return row.Reserve(n)
	}
	if c.out.N > 0 && fn.ResultBytes(c.out)+n > fn.WideBytes {
		return fn.ErrWide
	}
	row.Release()
	return row.Reserve(n)
}

type converter func(*castArgs) error

// conversion returns the converter between two types, or an error if no cast exists.
func conversion(from, to schema.Type) (converter, error) {
	if from.List && to.List && from.More != to.More {
		return nil, pgtype.ErrDimensions()
	}
	if !pgtype.CanCast(from, to, true) {
		return nil, sqlerr.New("42846", "cannot cast type %s to %s", pgtype.Unmodified(from), pgtype.Unmodified(to))
	}
	switch {
	case from.ID == schema.TypeNested || to.ID == schema.TypeNested:
		return nestedConversion(from, to), nil
	case from.ID == schema.TypeUnknown && !pgtype.IsStringType(to.ID), from.ID == schema.TypeUnknown && to.List:
		return castFromText, nil
	case from.Kind() == schema.KindList && to.Kind() == schema.KindList:
		return castLists, nil
	case from.Kind() == schema.KindList:
		return castToText, nil
	case to.Kind() == schema.KindList:
		return castFromText, nil
	case pgtype.NumericRank(from) > 0 && pgtype.NumericRank(to) > 0:
		return numericConversion(from, to), nil
	case from.ID == schema.TypeJSON && to.ID == schema.TypeJSONB:
		return castJSONToJSONB, nil
	case from.ID == to.ID:
		return castSame, nil
	}
	return scalarConversion(from, to)
}

func scalarConversion(from, to schema.Type) (converter, error) {
	switch {
	case from.ID == schema.TypeTimeTZ && to.ID == schema.TypeTime, to.ID == schema.TypeTimeTZ && !pgtype.IsStringType(from.ID):
		return castTimeTZ, nil
	case pgtype.IsOIDLike(from.ID) || pgtype.IsOIDLike(to.ID):
		return oidConversion(from, to), nil
	case from.ID == schema.TypeInet && to.ID == schema.TypeCIDR:
		return castToNetwork, nil
	case from.ID == schema.TypeInet && to.IsText() && to.ID != schema.TypeName:
		return castInetToText, nil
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
	case from.ID == schema.TypeBool && pgtype.IsStringType(to.ID):
		return castBoolToText, nil
	case to.ID == schema.TypeBool && from.ID == schema.TypeInt32:
		return castIntToBool, nil
	case from.ID == schema.TypeJSONB && !pgtype.IsStringType(to.ID) && to.ID != schema.TypeJSON:
		return castJSONScalar, nil
	case from.ID == schema.TypeInternalChar && to.ID == schema.TypeInt32:
		return castCharToInt, nil
	case pgtype.IsStringType(from.ID) && (pgtype.IsStringType(to.ID) || to.ID == schema.TypeInternalChar),
		from.ID == schema.TypeInternalChar && pgtype.IsStringType(to.ID):
		return castSame, nil
	}
	if to.ID == schema.TypeInternalChar && from.ID == schema.TypeInt32 {
		return castIntToChar, nil
	}
	if pgtype.IsStringType(to.ID) {
		return castToText, nil
	}
	return castFromText, nil
}

// castJSONToJSONB converts json to jsonb without rejecting values such as \u0000. jsonb operators
// apply this cast implicitly to json columns, so one such stored value would otherwise fail every
// query. The result is validated only when it is written to a table.
func castJSONToJSONB(c *castArgs) error {
	return c.each(func(i int) error {
		doc, err := textio.ParseJSONB(c.v.Bytes(i))
		c.out.AppendBytes(doc)
		return err
	})
}

// castToText applies the text output function to each row.
func castToText(c *castArgs) error {
	limited := c.to.Length > 0 || c.to.ID == schema.TypeName || c.to.ID == schema.TypeInternalChar
	var buf []byte
	return c.each(func(i int) error {
		if limited {
			b, err := pgtype.FitText(textio.FormatText(buf[:0], c.ctx, c.v, i), c.to)
			c.out.AppendBytes(b)
			return err
		}
		c.out.Data = textio.FormatText(c.out.Data, c.ctx, c.v, i)
		c.out.Offsets = append(c.out.Offsets, uint32(len(c.out.Data)))
		c.out.N++
		return nil
	})
}

// castInetToText includes the prefix length even for a single host, as PostgreSQL's cast does. The output function omits it.
func castInetToText(c *castArgs) error {
	return c.each(func(i int) error {
		b, err := pgtype.FitText(textio.FormatInet(nil, schema.Type{ID: schema.TypeCIDR}, c.v.Bytes(i)), c.to)
		c.out.AppendBytes(b)
		return err
	})
}

// castFromText is an I/O conversion cast: it formats each row and parses the text as the target
// type.
func castFromText(c *castArgs) error {
	var buf []byte
	return c.each(func(i int) error {
		buf = textio.FormatText(buf[:0], c.ctx, c.v, i)
		x, err := textio.ParseText(c.ctx, buf, c.to)
		if err != nil {
			return err
		}
		c.out.Append(x)
		return nil
	})
}

// castSame casts between types with the same storage representation. It copies the values and
// applies type modifiers, such as the length of varchar(n).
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
			b = pgtype.TrimBlanks(b)
		}
		b, err := pgtype.FitText(b, c.to)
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

// castLists casts an array vector by converting its element vector.
func castLists(c *castArgs) error {
	v := c.v
	from, to := int(v.Offsets[0]), int(v.Offsets[v.N])
	if v.Type.More != c.to.More && from < to {
		return pgtype.ErrMixedDimensions()
	}
	if v.Elems.Wide() || v.Type.ID == schema.TypeRecord {
		// Check memory for all elements together, because each of them may be too small to be
		// checked on its own (see fn.SmallBytes).
		if err := c.ctx.CheckMemory(int64(fn.ListBytes(v, from, to))); err != nil {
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
		b, err := pgtype.FitText([]byte(s), c.to)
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
		case x < 0: // as text, the byte would not be valid UTF-8
			return sqlerr.Unsupported(`a non-ASCII value of type "char"`)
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
	case pgtype.IsOIDLike(from.ID) && pgtype.IsOIDLike(to.ID):
		return func(c *castArgs) error {
			c.out.Int64s = append(c.out.Int64s, c.v.Int64s[:c.v.N]...)
			c.out.N = c.v.N
			return nil
		}
	case pgtype.IsOIDLike(from.ID) && (to.ID == schema.TypeInt64 || to.ID == schema.TypeInt32):
		return castOIDToInt
	case pgtype.IsOIDLike(to.ID) && pgtype.NumericRank(from) > 0:
		return castIntToOID
	case pgtype.IsOIDLike(to.ID):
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

// castJSONScalar converts a jsonb number or boolean.
func castJSONScalar(c *castArgs) error {
	return c.each(func(i int) error {
		b := c.v.Bytes(i)
		isBool := string(b) == "true" || string(b) == "false"
		isNumber := len(b) > 0 && (b[0] == '-' || b[0] >= '0' && b[0] <= '9')
		if isBool != (c.to.ID == schema.TypeBool) || !isBool && !isNumber {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot cast jsonb %s to type %s", textio.JSONKind(b), pgtype.Unmodified(c.to))
		}
		v, err := textio.ParseText(c.ctx, b, schema.Numeric)
		if isBool {
			v, err = textio.ParseText(c.ctx, b, schema.Bool)
		}
		if err == nil {
			v, err = CastValue(c.ctx, v, c.to)
		}
		if err != nil {
			return err
		}
		c.out.Append(v)
		return nil
	})
}
