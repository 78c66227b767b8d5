package cmpfn

import (
	"bytes"
	"cmp"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// cmpOp is a comparison operator.
type cmpOp uint8

const (
	opEQ cmpOp = iota
	opNE
	opLT
	opLE
	opGT
	opGE
)

// holds reports whether the three-way comparison result c satisfies op.
func (op cmpOp) holds(c int) bool {
	switch op {
	case opEQ:
		return c == 0
	case opNE:
		return c != 0
	case opLT:
		return c < 0
	case opLE:
		return c <= 0
	case opGT:
		return c > 0
	}
	return c >= 0
}

// swapped returns the operator that gives the same result with its operands exchanged, e.g. > for
// <.
func (op cmpOp) swapped() cmpOp {
	switch op {
	case opLT:
		return opGT
	case opLE:
		return opGE
	case opGT:
		return opLT
	case opGE:
		return opLE
	}
	return op
}

var comparisons = []struct {
	name string
	op   cmpOp
}{{"=", opEQ}, {"<>", opNE}, {"<", opLT}, {"<=", opLE}, {">", opGT}, {">=", opGE}}

// comparableTypes are the types that have comparison operators.
var comparableTypes = []string{
	"bool", "int2", "int4", "int8", "float4", "float8", "numeric", "text", "bpchar", "name", "char",
	"date", "time", "timestamp", "timestamptz", "interval", "bytea", "uuid", "oid", "jsonb",
	"money", "bit", "varbit", "inet", "macaddr", "macaddr8", "xid8", "pg_lsn", "tid", "timetz",
}

var crossComparisons = [][3]schema.Type{
	{schema.Name, schema.Text, schema.Text}, {schema.Text, schema.Name, schema.Text},
	{schema.Date, schema.Timestamp, schema.Timestamp}, {schema.Timestamp, schema.Date, schema.Timestamp},
	{schema.Date, schema.TimestampTZ, schema.TimestampTZ}, {schema.TimestampTZ, schema.Date, schema.TimestampTZ},
	{schema.Timestamp, schema.TimestampTZ, schema.TimestampTZ}, {schema.TimestampTZ, schema.Timestamp, schema.TimestampTZ},
}

func registerCompare(r *fn.Registry) {
	for _, c := range comparisons {
		eval := compareEval(c.op)
		same := map[schema.Type]*fn.Func{}
		for _, t := range comparableTypes {
			typ := pgtype.MustType(t)
			same[typ] = r.Vec(c.name+"("+t+","+t+") bool", eval)
		}
		same[schema.Numeric].Scaled = scaledCompare(c.op)
		for _, p := range append(pgtype.MixedNumericPairs, crossComparisons...) {
			r.AddSignature(same[p[2]], p[0], p[1])
		}
		r.Vec(c.name+"(anyarray,anyarray) bool", eval)
	}
	r.Alias("<>", "!=")
}

// compareEval returns the vectorized comparison of two vectors of one kind. It dispatches on the
// kind once per batch.
func compareEval(op cmpOp) fn.EvalFunc {
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		a, b := args[0], args[1]
		out.Reset(schema.Bool)
		out.Resize(n)
		if a.Type.ID == schema.TypeRecord {
			return compareRecordArrays(ctx, op, a, b, sel, out.Bools)
		}
		switch a.Kind() {
		case schema.KindInt32:
			compareSlices(op, a.Int32s, b.Int32s, a.Const, b.Const, out.Bools)
		case schema.KindInt64:
			compareSlices(op, a.Int64s, b.Int64s, a.Const, b.Const, out.Bools)
		case schema.KindFloat32:
			compareFloatSlices(op, a.Float32s, b.Float32s, a.Const, b.Const, out.Bools)
		case schema.KindFloat64:
			compareFloatSlices(op, a.Float64s, b.Float64s, a.Const, b.Const, out.Bools)
		case schema.KindBytes:
			compareBytes(op, a, b, out.Bools)
		case schema.KindInterval:
			compareIntervals(op, a, b, out.Bools)
		default:
			compareRows(op, a, b, out.Bools)
		}
		return nil
	}
}

// compareSlices normalizes the operands to "column op column" or "column op constant", and compares
// them.
func compareSlices[T cmp.Ordered](op cmpOp, a, b []T, aConst, bConst bool, out []bool) {
	switch {
	case aConst && bConst:
		x := op.holds(cmp.Compare(a[0], b[0]))
		for i := range out {
			out[i] = x
		}
	case aConst:
		compareConst(op.swapped(), b[:len(out)], a[0], out)
	case bConst:
		compareConst(op, a[:len(out)], b[0], out)
	default:
		compareVectors(op, a[:len(out)], b[:len(out)], out)
	}
}

func compareConst[T cmp.Ordered](op cmpOp, a []T, x T, out []bool) {
	switch op {
	case opEQ:
		for i := range out {
			out[i] = a[i] == x
		}
	case opNE:
		for i := range out {
			out[i] = a[i] != x
		}
	case opLT:
		for i := range out {
			out[i] = a[i] < x
		}
	case opLE:
		for i := range out {
			out[i] = a[i] <= x
		}
	case opGT:
		for i := range out {
			out[i] = a[i] > x
		}
	case opGE:
		for i := range out {
			out[i] = a[i] >= x
		}
	}
}

func compareVectors[T cmp.Ordered](op cmpOp, a, b []T, out []bool) {
	switch op {
	case opEQ:
		for i := range out {
			out[i] = a[i] == b[i]
		}
	case opNE:
		for i := range out {
			out[i] = a[i] != b[i]
		}
	case opLT:
		for i := range out {
			out[i] = a[i] < b[i]
		}
	case opLE:
		for i := range out {
			out[i] = a[i] <= b[i]
		}
	case opGT:
		for i := range out {
			out[i] = a[i] > b[i]
		}
	case opGE:
		for i := range out {
			out[i] = a[i] >= b[i]
		}
	}
}

// compareFloatSlices compares with Go's operators and then corrects the rows with a NaN. In
// PostgreSQL, NaN equals itself and is greater than every number.
func compareFloatSlices[T float32 | float64](op cmpOp, a, b []T, aConst, bConst bool, out []bool) {
	compareSlices(op, a, b, aConst, bConst, out)
	ia, ib := 1, 1
	if aConst {
		ia = 0
	}
	if bConst {
		ib = 0
	}
	for i := range out {
		x, y := a[i*ia], b[i*ib]
		if x != x || y != y {
			out[i] = op.holds(kernel.CompareFloats(float64(x), float64(y)))
		}
	}
}

func compareBytes(op cmpOp, a, b *column.Vector, out []bool) {
	padded := a.Type.ID == schema.TypeChar || b.Type.ID == schema.TypeChar
	switch {
	case padded:
		a, b = trimConstant(a), trimConstant(b)
		for i := range out {
			out[i] = op.holds(bytes.Compare(pgtype.TrimBlanks(a.Bytes(i)), pgtype.TrimBlanks(b.Bytes(i))))
		}
	case kernel.IsStructured(a.Type):
		compareRows(op, a, b, out)
	case op == opEQ:
		for i := range out {
			out[i] = bytes.Equal(a.Bytes(i), b.Bytes(i))
		}
	case op == opNE:
		for i := range out {
			out[i] = !bytes.Equal(a.Bytes(i), b.Bytes(i))
		}
	default:
		for i := range out {
			out[i] = op.holds(bytes.Compare(a.Bytes(i), b.Bytes(i)))
		}
	}
}

// trimConstant removes the padding of a constant, which can take megabytes, once instead of for each row.
func trimConstant(v *column.Vector) *column.Vector {
	if !v.Const {
		return v
	}
	text := pgtype.TrimBlanks(v.Bytes(0))
	return &column.Vector{Type: v.Type, N: v.N, Const: true, Data: text, Offsets: []uint32{0, uint32(len(text))}}
}

// compareIntervals compares intervals by their total length in microseconds. It falls back to
// compareRows if a length might overflow int64.
func compareIntervals(op cmpOp, a, b *column.Vector, out []bool) {
	var x, y [256]int64
	for from := 0; from < len(out); from += len(x) {
		n := min(len(x), len(out)-from)
		if !intervalLengths(x[:n], a, from) || !intervalLengths(y[:n], b, from) {
			compareRows(op, a, b, out)
			return
		}
		compareSlices(op, x[:n], y[:n], a.Const, b.Const, out[from:from+n])
	}
}

// intervalLengths sets dst to the lengths of the rows starting at from, or only dst[0] if v is
// constant. It returns false for very long intervals.
func intervalLengths(dst []int64, v *column.Vector, from int) bool {
	const maxDays, maxMicros = 1 << 24, 1 << 61
	if v.Const {
		dst, from = dst[:1], 0
	}
	for i, iv := range v.Intervals[from : from+len(dst)] {
		days := int64(iv.Months)*30 + int64(iv.Days)
		if days < -maxDays || days > maxDays || iv.Micros < -maxMicros || iv.Micros > maxMicros {
			return false
		}
		dst[i] = days*kernel.MicrosPerDay + iv.Micros
	}
	return true
}

// compareRows is the row-by-row fallback for kinds that Go's operators cannot compare.
func compareRows(op cmpOp, a, b *column.Vector, out []bool) {
	k, fast := sameScale(a, b)
	if !fast && a.Kind() == schema.KindDecimal && b.Kind() == schema.KindDecimal {
		kernel.CompareDecimals(out, a, b, [3]bool{op.holds(-1), op.holds(0), op.holds(1)})
		return
	}
	for i := range out {
		if fast && a.Decimals[i].Scale == k.Scale {
			out[i] = op.holds(a.Decimals[i].Coef.Cmp(k.Coef))
			continue
		}
		if a.IsNull(i) || b.IsNull(i) {
			out[i] = false
			continue
		}
		out[i] = op.holds(kernel.CompareRows(a, i, b, i))
	}
}

// sameScale enables the fast path for comparing a numeric column a with a constant b. It returns
// the constant rescaled to the scale of a's first row, which most rows share, or false.
func sameScale(a, b *column.Vector) (column.Decimal, bool) {
	if a.Kind() != schema.KindDecimal || b.Kind() != schema.KindDecimal || a.Const || !b.Const || a.N == 0 || a.HasNulls() || b.IsNull(0) {
		return column.Decimal{}, false
	}
	first, k := a.Decimals[0], b.Decimals[0]
	if first.IsWide() || first.IsSpecial() || k.IsWide() || k.IsSpecial() || k.Scale > first.Scale {
		return column.Decimal{}, false
	}
	k, err := k.Rescale(first.Scale)
	return k, err == nil && !k.IsWide()
}

// registerPatternOps registers the bytewise string comparisons ~<~, ~<=~, ~>~ and ~>=~.
func registerPatternOps(r *fn.Registry) {
	for _, c := range comparisons {
		if c.op != opEQ && c.op != opNE {
			r.Vec("~"+c.name+"~(text,text) bool", compareEval(c.op))
		}
	}
}

// registerXIDCompare registers = and <> for transaction IDs.
func registerXIDCompare(r *fn.Registry) {
	for _, op := range comparisons[:2] {
		for _, other := range []string{"xid", "int4"} {
			r.Row(op.name+"(xid,"+other+") bool", func(c *fn.Call, i int) error {
				return c.PutBool((uint32(c.Int64(0, i)) == uint32(c.Args[1].Value(i).I)) == (op.op == opEQ))
			})
		}
	}
}

// scaledCompare returns Func.Scaled for op. It rescales the operand with the smaller scale, and
// fails if that overflows.
func scaledCompare(op cmpOp) func(args []*column.Vector, n int, out *column.Vector) bool {
	return func(args []*column.Vector, n int, out *column.Vector) bool {
		a, b, op := args[0], args[1], op
		if a.Type.Scale < b.Type.Scale {
			a, b, op = b, a, op.swapped()
		}
		up, result := int(a.Type.Scale-b.Type.Scale), fn.ResetValues[bool](out, schema.Bool, n)
		if up == 0 {
			compareSlices(op, a.Int64s, b.Int64s, a.Const, b.Const, result)
			return true
		}
		if up >= len(column.PowersOfTen) {
			return false
		}
		factor := column.PowersOfTen[up]
		limit := math.MaxInt64 / factor
		var rescaled [256]int64
		for from := 0; from < n; from += len(rescaled) {
			to, ys := min(from+len(rescaled), n), b.Int64s[:1]
			if !b.Const {
				ys = b.Int64s[from:to]
			}
			for i, y := range ys {
				if y > limit || y < -limit {
					return false
				}
				rescaled[i] = y * factor
			}
			compareSlices(op, a.Int64s[from*fn.Stride(a):], rescaled[:], a.Const, b.Const, result[from:to])
		}
		return true
	}
}
