package eval

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// caseWhen evaluates a searched CASE. A branch is evaluated only for the rows that reach it, so
// CASE WHEN y <> 0 THEN x / y END never divides by zero.
type caseWhen struct {
	conds, thens []node
	orElse       node // nil means ELSE NULL
	typ          schema.Type

	rest, hit, null column.Bitmap
	branch          []uint16 // per row: 1 + the index into results, 0 for NULL
	results         []*column.Vector
	// taken holds one bitmap per entry of results, back to back. Each marks the rows that take
	// their value from that result.
	taken column.Bitmap
	out   column.Vector
	wide  []column.Vector // buffers for converting scaled results to Decimals
	plain column.Vector
}

func compileCase(e *plan.Case, h scope) (node, error) {
	x := &caseWhen{typ: e.Typ}
	for _, w := range e.Whens {
		c, err := compile(w.Cond, h)
		if err != nil {
			return nil, err
		}
		t, err := compile(w.Then, h)
		if err != nil {
			return nil, err
		}
		x.conds, x.thens = append(x.conds, c), append(x.thens, t)
	}
	if e.Else == nil {
		return x, nil
	}
	var err error
	x.orElse, err = compile(e.Else, h)
	return x, err
}

func (x *caseWhen) eval(fr *frame) (*column.Vector, error) {
	v, err := x.scaled(fr)
	if err != nil || x.typ.Kind() != schema.KindDecimal {
		return v, err
	}
	return decimals(fr.ctx, v, &x.plain)
}

func (x *caseWhen) scaled(fr *frame) (*column.Vector, error) {
	x.rest, x.hit, x.null = resizeBitmap(x.rest, fr.n), resizeBitmap(x.hit, fr.n), resizeBitmap(x.null, fr.n)
	setSelected(x.rest, fr)
	x.results, x.taken = x.results[:0], x.taken[:0]
	for i, cond := range x.conds {
		if !x.rest.Any() {
			break
		}
		if err := trueRows(cond, x.frame(fr, x.rest), x.hit, x.null); err != nil {
			return nil, err
		}
		if err := x.take(fr, x.thens[i]); err != nil {
			return nil, err
		}
		kernel.AndNot(x.rest, x.hit)
	}
	if x.orElse != nil && x.rest.Any() {
		copy(x.hit, x.rest)
		if err := x.take(fr, x.orElse); err != nil {
			return nil, err
		}
	}
	t := x.typ
	if t.Kind() == schema.KindDecimal {
		var err error
		if t, err = x.unifyScales(fr); err != nil {
			return nil, err
		}
	}
	x.out.ChargeTo(fr.ctx.Account())
	x.assemble(t, fr.n)
	return &x.out, nil
}

// unifyScales picks the output representation of a numeric CASE. If all branch results are scaled
// integers with the same scale, it returns that scaled type. Otherwise it converts them to Decimals
// and returns the declared type of the CASE.
func (x *caseWhen) unifyScales(fr *frame) (schema.Type, error) {
	t := x.typ
	for _, v := range x.results {
		switch {
		case v.Const && v.IsNull(0):
		case v.Type.IsScaled() && (t == x.typ || t.Scale == v.Type.Scale):
			t = schema.ScaledNumeric(v.Type.Scale)
		default:
			return x.typ, x.widen(fr)
		}
	}
	return t, nil
}

// widen converts all branch results to Decimals.
func (x *caseWhen) widen(fr *frame) error {
	for len(x.wide) < len(x.results) {
		x.wide = append(x.wide, column.Vector{})
	}
	for i, v := range x.results {
		var err error
		if x.results[i], err = decimals(fr.ctx, v, &x.wide[i]); err != nil {
			return err
		}
	}
	return nil
}

func (x *caseWhen) frame(fr *frame, sel column.Bitmap) *frame {
	return &frame{ctx: fr.ctx, in: fr.in, n: fr.n, sel: sel}
}

// take evaluates a THEN or ELSE expression for the rows in x.hit, and assigns them to that branch.
func (x *caseWhen) take(fr *frame, then node) error {
	if !x.hit.Any() {
		return nil
	}
	v, err := scaled(then, x.frame(fr, x.hit))
	if err != nil {
		return err
	}
	x.results, x.taken = append(x.results, v), append(x.taken, x.hit...)
	return nil
}

// rowsOf returns the rows that take their value from results[k].
func (x *caseWhen) rowsOf(k int) column.Bitmap { return x.taken[k*len(x.hit):][:len(x.hit)] }

// assemble picks each row from the result of its branch.
func (x *caseWhen) assemble(t schema.Type, n int) {
	x.out.Reset(t)
	if slices.ContainsFunc(x.results, (*column.Vector).Wide) {
		x.appendRows(n)
		return
	}
	switch t.Kind() {
	case schema.KindBool:
		pick(x, n, &x.out.Bools, func(v *column.Vector) []bool { return v.Bools })
	case schema.KindInt32:
		pick(x, n, &x.out.Int32s, func(v *column.Vector) []int32 { return v.Int32s })
	case schema.KindInt64:
		pick(x, n, &x.out.Int64s, func(v *column.Vector) []int64 { return v.Int64s })
	case schema.KindFloat32:
		pick(x, n, &x.out.Float32s, func(v *column.Vector) []float32 { return v.Float32s })
	case schema.KindFloat64:
		pick(x, n, &x.out.Float64s, func(v *column.Vector) []float64 { return v.Float64s })
	case schema.KindDecimal:
		pick(x, n, &x.out.Decimals, func(v *column.Vector) []column.Decimal { return v.Decimals })
	case schema.KindInterval:
		pick(x, n, &x.out.Intervals, func(v *column.Vector) []column.Interval { return v.Intervals })
	default:
		x.appendRows(n)
	}
}

// pick builds the output of a CASE with a fixed-width type, copying each row from the result of the
// branch that the row took.
func pick[T any](x *caseWhen, n int, dst *[]T, of func(*column.Vector) []T) {
	x.out.Resize(n)
	out, null := *dst, x.null
	null.SetAll(n)
	for k, v := range x.results {
		if v.Const && v.IsNull(0) {
			continue
		}
		src, stride := of(v), fn.Stride(v)
		for w, rows := range x.rowsOf(k) {
			if !v.Const && w < len(v.Nulls) {
				rows &^= v.Nulls[w]
			}
			null[w] &^= rows
			for ; rows != 0; rows &= rows - 1 {
				i := w<<6 + bits.TrailingZeros64(rows)
				out[i] = src[i*stride]
			}
		}
	}
	if null.Any() {
		x.out.Nulls = append(x.out.Nulls[:0], null...)
	}
}

func (x *caseWhen) appendRows(n int) {
	x.branch = slices.Grow(x.branch[:0], n)[:n]
	clear(x.branch)
	for k := range x.results {
		rows := x.rowsOf(k)
		for i := kernel.FirstSet(rows, 0); i >= 0; i = kernel.FirstSet(rows, i+1) {
			x.branch[i] = uint16(k + 1)
		}
	}
	if x.typ.Kind() == schema.KindBytes {
		x.pickBytes(n)
		return
	}
	for i := range n {
		b := x.branch[i]
		switch {
		case b == 0 || x.results[b-1].IsNull(i):
			x.out.AppendNull()
		default:
			x.out.AppendFrom(x.results[b-1], i)
		}
	}
}

// pickBytes builds the output of a CASE with a string type, copying each row from the result that
// x.branch selects.
func (x *caseWhen) pickBytes(n int) {
	x.out.Grow(n, 0)
	x.null.SetAll(n)
	for i, b := range x.branch {
		var value []byte
		if b != 0 && !x.results[b-1].IsNull(i) {
			value = x.results[b-1].Bytes(i)
			x.null.Clear(i)
		}
		x.out.AppendBytes(value)
	}
	if x.null.Any() {
		x.out.Nulls = append(x.out.Nulls[:0], x.null...)
	}
}

// array evaluates an ARRAY[…] constructor.
type array struct {
	elems []node
	typ   schema.Type
	vecs  []*column.Vector
	out   column.Vector
}

func (x *array) eval(fr *frame) (*column.Vector, error) {
	x.vecs = x.vecs[:0]
	for _, e := range x.elems {
		v, err := e.eval(fr)
		if err != nil {
			return nil, err
		}
		x.vecs = append(x.vecs, v)
	}
	x.out.ChargeTo(fr.ctx.Account())
	x.out.Reset(x.typ)
	const elementsPerCheck = 1 << 16
	rowsPerCheck := 1 + elementsPerCheck/(1+len(x.vecs))
	for i := range fr.n {
		if i%rowsPerCheck == rowsPerCheck-1 {
			if err := fr.ctx.Canceled(); err != nil {
				return nil, err
			}
		}
		// An array of only NULL and empty arrays is empty.
		hasElements := func(v *column.Vector) bool { return fn.HasElements(v, i) }
		if (fr.sel == nil || fr.sel.Get(i)) && (x.typ.More == 0 || slices.ContainsFunc(x.vecs, hasElements)) {
			for _, v := range x.vecs {
				x.out.Elems.AppendFrom(v, i)
			}
		}
		x.out.Offsets = append(x.out.Offsets, uint32(x.out.Elems.N))
		x.out.N++
		if x.typ.More > 0 {
			if err := pgtype.CheckShape(x.out.Value(i).List); err != nil {
				return nil, err
			}
		}
	}
	return &x.out, nil
}
