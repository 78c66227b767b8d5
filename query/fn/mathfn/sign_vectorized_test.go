package mathfn

import (
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestSignFunctionsFailOnlyForSelectedRows(t *testing.T) {
	for typ, lowest := range map[schema.Type]int64{schema.Int16: math.MinInt16, schema.Int32: math.MinInt32, schema.Int64: math.MinInt64} {
		for name, want := range map[string]int64{"abs": 7, "-": -7} {
			f, args, out := fntest.Find(t, Register, name, typ), []*column.Vector{fntest.Ints(typ, lowest, lowest+1, 7)}, &column.Vector{}
			if err := f.Eval(nil, args, 3, nil, out); err == nil {
				t.Errorf("%s(%s) did not overflow", name, typ)
			}
			if err := f.Eval(nil, args, 3, fntest.Selection(3, 1, 2), out); err != nil || out.Value(1).I != -(lowest+1) || out.Value(2).I != want {
				t.Errorf("%s(%s): got %v, %v", name, typ, out, err)
			}
		}
	}
}

func TestScaledAbs(t *testing.T) {
	typ, out := schema.ScaledNumeric(2), &column.Vector{}
	if !scaledAbs([]*column.Vector{fntest.Ints(typ, -150, 3)}, 2, out) || out.Type != typ || !slices.Equal(out.Int64s, []int64{150, 3}) {
		t.Errorf("got %v", out)
	}
	if scaledAbs([]*column.Vector{fntest.Ints(typ, math.MinInt64)}, 1, out) {
		t.Error("the smallest integer did not overflow")
	}
}
