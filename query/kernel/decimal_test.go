package kernel

import (
	"bytes"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// boundaryDecimal returns a Decimal that is often next to a power, a square or a rounding tie.
func boundaryDecimal(r *rand.Rand) column.Decimal {
	for {
		x := column.Int128{Hi: r.Int64(), Lo: r.Uint64()}.Big()
		x.Rsh(x, r.UintN(128))
		scale := r.IntN([]int{1, 5, 25, 45, column.MaxDecimalScale + 1}[r.IntN(5)])
		switch r.IntN(7) {
		case 0:
			x.Mul(big.NewInt(r.Int64N(26)), column.Pow10(r.IntN(39)))
		case 1:
			x.Lsh(big.NewInt(1), r.UintN(127))
		case 2:
			x.Mul(x, new(big.Int).Add(x, big.NewInt(r.Int64N(2))))
		case 3: // halfway between two floats
			x.Mul(big.NewInt(1<<53|r.Int64N(1<<53)|1), column.Pow10(scale))
		}
		if x.Add(x, big.NewInt(r.Int64N(3)-1)); r.IntN(3) == 0 {
			x.Neg(x)
		}
		if d, ok := (column.Numeric{Coef: x, Scale: scale}).Decimal(); ok {
			return d
		}
	}
}

func TestDecimalsMatchArbitraryPrecision(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range testutil.Scale(5_000, 50_000) {
		a, b, scale := boundaryDecimal(r), boundaryDecimal(r), r.IntN(1+r.IntN(40))
		x, y := column.NumericOf(a), column.NumericOf(b)
		check := func(op string, got column.Decimal, ok bool, want column.Numeric) {
			if _, fits := want.Decimal(); ok != fits || ok && got.String() != want.String() {
				t.Fatalf("%s of %v, %v, scale %d: got %v, %v, want %v", op, x, y, scale, got, ok, want)
			}
		}
		got, err := AddDecimal(a, b)
		check("sum", got, err == nil, column.AddNumeric(x, y))
		got, err = MulDecimal(a, b)
		check("product", got, err == nil, MulNumeric(x, y))
		got, err = a.Rescale(uint8(scale))
		check("rescaling", got, err == nil, x.Rescale(scale))
		if y.Coef.Sign() != 0 {
			got, err = DivDecimal(a, b)
			check("quotient", got, err == nil, DivNumeric(x, y))
		}
		if root, ok := a.Sqrt(scale); ok {
			check("root", root, true, SqrtNumeric(x, scale))
		}
		unit := column.Pow10(x.Scale)
		floor, rest := new(big.Int).DivMod(x.Scaled(x.Scale+scale), unit, new(big.Int))
		for mode, want := range map[column.Rounding]*big.Int{
			column.RoundFloor:      floor,
			column.RoundCeiling:    new(big.Int).Add(floor, big.NewInt(int64(rest.Sign()))),
			column.RoundTowardZero: new(big.Int).Quo(x.Scaled(x.Scale+scale), unit),
		} {
			if rounded, ok := a.Round(scale, mode); ok {
				check("rounding", rounded, true, column.Numeric{Coef: want, Scale: scale})
			}
		}
		if f := a.NearestFloat64(); f != x.Float64() {
			t.Fatalf("%v as a float: got %v", x, f)
		}
		if !bytes.Equal(appendOrderedDecimal(nil, a), appendOrderedNumeric(nil, x)) {
			t.Fatalf("wrong sort key for %v", x)
		}
	}
}

func TestChainedQuotientsDoNotAllocate(t *testing.T) {
	key := make([]byte, 0, 64)
	allocs := testing.AllocsPerRun(10, func() {
		third, _ := DivDecimal(column.DecimalFromInt64(1, 0), column.DecimalFromInt64(3, 0))
		root, ok := third.Sqrt(int(third.Scale))
		q, err := DivDecimal(column.DecimalFromInt64(12345, 0), root)
		if !ok || err != nil || q.NearestFloat64() == 0 {
			t.Fatal(q, ok, err)
		}
		appendOrderedDecimal(key, q)
	})
	if allocs != 0 {
		t.Errorf("got %v allocations", allocs)
	}
}
