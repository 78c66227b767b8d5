package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// in tests membership in a list of constants.
type in struct {
	logic
	// ints is the set of list items for boolean, integer and float types. Floats are keyed by their
	// normalized bit pattern. Items of other types are in keys.
	ints    map[int64]struct{}
	keys    map[string]struct{}
	charge  resource.Buffers // for ints and keys
	hasNull bool
	negated bool
	list    *column.Vector
	// plain is a buffer for converting a constant left operand from a scaled integer to a Decimal.
	plain column.Vector
	// short caches the IN list as integers if it has at most maxShortList items. The conversion
	// depends on the decimal scale of the left operand, so shortType records the operand type for
	// which the cache is valid.
	short     []int64
	shortType schema.Type
}

// maxShortList is the list length up to which one vectorized comparison per item beats hashing.
const maxShortList = 16

func compileIn(e *plan.In, h scope) (node, error) {
	arg, err := compile(e.Arg, h)
	if err != nil {
		return nil, err
	}
	return &in{logic: logic{args: []node{arg}}, hasNull: e.HasNull, negated: e.Negated, list: e.List}, nil
}

// buildSet hashes the list at the first evaluation, when there is a statement to charge. A pushed-down list has a set in
// each worker of each scan.
func (x *in) buildSet(ctx *fn.Context) error {
	const entryBytes = 32
	if x.ints != nil {
		return nil
	}
	if err := x.charge.Cover(ctx.Account(), int64(entryBytes*x.list.N+x.list.DataBytes())); err != nil {
		return err
	}
	x.ints, x.keys = map[int64]struct{}{}, map[string]struct{}{}
	for i := range x.list.N {
		if k, ok := kernel.WordKey(x.list, i); ok {
			x.ints[k] = struct{}{}
		} else {
			x.keys[string(kernel.AppendKey(nil, x.list, i))] = struct{}{}
		}
	}
	return nil
}

func (x *in) eval(fr *frame) (*column.Vector, error) { return x.vector(x, fr) }

func (x *in) truth(fr *frame, t, null column.Bitmap) error {
	v, err := x.argument(fr)
	if err != nil {
		return err
	}
	if err := x.buildSet(fr.ctx); err != nil {
		return err
	}
	clear(t)
	clear(null)
	if v.Const {
		x.constTruth(v, fr, t, null)
		return nil
	}
	if k := v.Kind(); x.list.N <= maxShortList && (k == schema.KindInt32 || k == schema.KindInt64) {
		x.matchShort(v, fr.n, t)
	} else {
		key := make([]byte, 0, 128)
		for i := range fr.n {
			if x.contains(v, i, &key) {
				t.Set(i)
			}
		}
	}
	kernel.AndNot(t, v.Nulls)
	copy(null, v.Nulls)
	if x.hasNull {
		copy(null, t)
		kernel.Not(null, fr.n)
	}
	x.finish(fr, t, null)
	return nil
}

// argument evaluates the left operand of IN. If the list is short, a numeric operand is left as
// scaled integers, which matchShort compares directly.
func (x *in) argument(fr *frame) (*column.Vector, error) {
	if x.list.N > maxShortList || x.list.Kind() != schema.KindDecimal || x.list.Wide() {
		return x.args[0].eval(fr)
	}
	v, err := scaled(x.args[0], fr)
	if err != nil || !v.Const {
		return v, err
	}
	return decimals(fr.ctx, v, &x.plain)
}

// matchShort sets the bits of t for the integers of v that are in the list.
func (x *in) matchShort(v *column.Vector, n int, t column.Bitmap) {
	if x.shortType != v.Type {
		x.short, x.shortType = x.short[:0], v.Type
		for i := range x.list.N {
			if k, ok := integerItem(x.list, i, v.Type.Scale); ok {
				x.short = append(x.short, k)
			}
		}
	}
	x.t2 = resizeBitmap(x.t2, n)
	for _, k := range x.short {
		switch {
		case v.Kind() == schema.KindInt64:
			kernel.MatchInt64(v.Int64s[:n], k, k, x.t2)
		case k == int64(int32(k)):
			kernel.MatchInt32(v.Int32s[:n], int32(k), int32(k), x.t2)
		default:
			continue
		}
		kernel.Or(t, x.t2)
	}
}

// integerItem returns item i of list, multiplied by 10^scale if it is a Decimal. It returns false
// if the result is not an int64, in which case no argument can equal the item.
func integerItem(list *column.Vector, i int, scale uint8) (int64, bool) {
	if list.Kind() != schema.KindDecimal {
		return kernel.WordKey(list, i)
	}
	d := list.Value(i).D
	if d.IsSpecial() {
		return 0, false
	}
	r, err := d.Rescale(scale)
	return int64(r.Coef.Lo), err == nil && r.Coef.IsInt64() && r.Cmp(d) == 0
}

// constTruth evaluates IN for a constant vector with a single lookup.
func (x *in) constTruth(v *column.Vector, fr *frame, t, null column.Bitmap) {
	hit := !v.IsNull(0) && x.contains(v, 0, new([]byte))
	switch {
	case hit:
		t.SetAll(fr.n)
	case v.IsNull(0) || x.hasNull:
		null.SetAll(fr.n)
	}
	x.finish(fr, t, null)
}

func (x *in) finish(fr *frame, t, null column.Bitmap) {
	if x.negated {
		kernel.NotTruth(t, null, fr.n)
	}
	if fr.sel != nil {
		kernel.And(t, fr.sel)
		kernel.And(null, fr.sel)
	}
}

// contains reports whether row i of v is in the list. key is scratch space. x does not keep it, because it is not
// charged, and thousands of expressions can read one wide value.
func (x *in) contains(v *column.Vector, i int, key *[]byte) bool {
	if k, ok := kernel.WordKey(v, i); ok {
		_, hit := x.ints[k]
		return hit
	}
	*key = kernel.AppendKey((*key)[:0], v, i)
	_, hit := x.keys[string(*key)]
	return hit
}
