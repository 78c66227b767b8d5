package mathfn

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestIntArithAtTheBounds(t *testing.T) {
	// The SIMD loops compute eight rows, and the scalar loops two.
	for _, n := range []int{2, 8} {
		testIntArithAtTheBounds(t, n)
	}
}

func testIntArithAtTheBounds(t *testing.T, n int) {
	for typ, hi := range map[schema.Type]int64{schema.Int16: math.MaxInt16, schema.Int32: math.MaxInt32} {
		lo := -hi - 1
		var operands []*column.Vector
		for _, x := range []int64{lo, lo + 1, -2, -1, 0, 1, 2, hi / 2, hi/2 + 1, hi - 1, hi} {
			constant := column.NewConst(column.IntValue(typ, x), n)
			operands = append(operands, constant, constant.Flatten())
		}
		for _, op := range []ArithOp{OpAdd, OpSub, OpMul} {
			for _, a := range operands {
				for _, b := range operands {
					var out column.Vector
					err := intArith(op, lo, hi)(nil, []*column.Vector{a, b}, n, nil, &out)
					want := op.apply(a.Value(0).I, b.Value(0).I)
					if (err != nil) != (want < lo || want > hi) || err == nil && out.Value(1).I != want {
						t.Errorf("operator %d on %s %v and %v: got %v (%v), want %d", op, typ, a.Int32s, b.Int32s, out.Int32s, err, want)
					}
				}
			}
		}
	}
}
