package mathfn

import (
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/kernel"
)

func TestPowerNearOneWithHugeExponent(t *testing.T) {
	numeric := func(text string) column.Value {
		v, err := textio.ParseText(nil, []byte(text), schema.Numeric)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	huge := numeric("9e131000")
	if got, err := fntest.Call(t, Register, "power", numeric("1"), huge); err != nil || textio.FormatValue(&fn.Context{}, got) != "1.0000000000000000" {
		t.Errorf("a power of 1: got %v, %v", got, err)
	}
	if _, err := fntest.Call(t, Register, "power", numeric("1.00000000000000000001"), huge); err == nil || sqlerr.Code(err) != sqlerr.NumericOutOfRange {
		t.Errorf("got %v, want SQLSTATE 22003", err)
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		+(int4,int4) 2147483647; 1 => ERROR 22003
		-(int8,int8) -9223372036854775808; 1 => ERROR 22003
		*(float8,float8) 1e-300; 1e-300 => ERROR 22003
		*(numeric,numeric) 1.5; 1.50 => 2.250
		/(int4,int4) -7; 2 => -3
		/(numeric,numeric) 1; 0 => ERROR 22012
		%(numeric,numeric) 7.5; 2 => 1.5
		<<(int4,int4) 1; 33 => 2
		round(float8) 2.5 => 2
		round(numeric,int4) 1250; -2 => 1300
		trunc(numeric,int4) -1.99; 1 => -1.9
		floor(numeric) -1.5 => -2
		sqrt(numeric) 2 => 1.414213562373095
		ln(numeric) 2 => 0.6931471805599453
		exp(numeric) 1 => 2.7182818284590452
		exp(numeric) -40.5 => 0.000000000000000002576757109154981
		ln(numeric) 1e300 => 690.77552789821371
		power(numeric,numeric) 0.005; 7 => 0.0000000000000001
		log(numeric,numeric) 0; 2 => ERROR 2201E
		log(numeric,numeric) 2; -1 => ERROR 2201E
		power(float8,float8) -1; 0.5 => ERROR 2201F
		lcm(int4,int4) 4; 6 => 12
		width_bucket(float8,float8,float8,int4) 5; 0; 10; 4 => 3
		sind(float8) 30 => 0.5
		acosd(float8) -0.5 => 120
		|/(float8) 9 => 3
		@(int4) -3 => 3
	`)
}

func TestDivisionByConstant(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for typ, most := range map[schema.Type]int64{schema.Int16: math.MaxInt16, schema.Int32: math.MaxInt32, schema.Int64: math.MaxInt64} {
		for _, op := range []string{"/", "%"} {
			f := fntest.Find(t, Register, op, typ, typ)
			for range 1000 {
				d := []int64{r.Int64N(most), most, most/2 + 1, -3}[r.IntN(4)] >> r.IntN(64)
				multiple := most - most%max(d, 1)
				x := fntest.Ints(typ, 0, -1, most, -most-1, multiple, multiple-1, -multiple, 1-multiple, r.Int64N(most))
				fntest.CheckBatch(t, &fn.Context{}, f, x, column.NewConst(column.IntValue(typ, d), x.N))
			}
		}
	}
}

func TestFloatDivisionErrors(t *testing.T) {
	values := []float64{0, 1, -3, 1e-300, 1e300, math.Inf(1), math.Inf(-1), math.NaN()}
	for _, x := range values {
		for _, y := range values {
			args := []*column.Vector{fntest.Floats(1, x), fntest.Floats(0, y)}
			_, want := divFloat(x, y)
			if err := divFloat64s(nil, args, 2, fntest.Selection(2, 1), &column.Vector{}); !errors.Is(err, want) {
				t.Errorf("%v / %v: got %v, want %v", x, y, err, want)
			}
		}
	}
}

// TestRoundedQuotient checks that the fused round(x / y) and its variants, on both Decimals and
// scaled integers, match a separate division and rounding. The quotients are close to multiples of
// 1/2, where double rounding matters.
func TestRoundedQuotient(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	scaledRuns := 0
	for _, name := range []string{"floor", "ceil", "round", "trunc"} {
		round := fntest.Find(t, Register, name, schema.Numeric)
		for division, fused := range round.Fused {
			for range 20_000 {
				d, scale := r.Int64()>>r.IntN(64)-r.Int64N(2), uint8(r.IntN(4))
				n := int64(r.Uint64()) >> r.IntN(1+r.IntN(64))
				n = (n-n%max(d, 1))/2 + r.Int64N(3) - 1
				x, y := column.DecimalFromInt64(n, scale), column.DecimalFromInt64(d, []uint8{scale, scale, 0, 2, 60}[r.IntN(5)])
				if r.IntN(100) == 0 {
					x = column.NaN
				}
				args := []*column.Vector{column.NewConst(column.DecimalValue(x), 1), column.NewConst(column.DecimalValue(y), 1)}
				var quotient, want, got column.Vector
				wantErr := division.Eval(nil, args, 1, nil, &quotient)
				if wantErr == nil {
					wantErr = round.Eval(nil, []*column.Vector{&quotient}, 1, nil, &want)
				}
				check := func(err error) {
					if !errors.Is(err, wantErr) || err == nil && got.Numeric(0).String() != want.Numeric(0).String() {
						t.Fatalf("%s(%v / %v) differs as %v: errors %v and %v", name, x, y, got.Type, err, wantErr)
					}
				}
				check(fused.Eval(nil, args, 1, nil, &got))
				args[0].Const = false
				if fused.Scaled([]*column.Vector{kernel.Scaled(args[0]), kernel.Scaled(args[1])}, 1, &got) {
					scaledRuns++
					check(nil)
				}
			}
		}
	}
	if scaledRuns == 0 {
		t.Error("the scaled form never ran")
	}
}

// The statement cannot be canceled during a call.
func TestLogarithmNearOneIsFast(t *testing.T) {
	nearOne := func(last int64) column.Numeric {
		return column.AddNumeric(column.Numeric{Coef: big.NewInt(1)}, column.Numeric{Coef: big.NewInt(last), Scale: 16383})
	}
	start := testutil.CPUTime()
	for i := range int64(4) {
		if got, err := logNumeric(nearOne(1), nearOne(i+1)); err != nil || got.Cmp(column.Numeric{Coef: big.NewInt(i + 1)}) != 0 {
			t.Errorf("got %v, %v, want %d", got.Float64(), err, i+1)
		}
	}
	if used := testutil.CPUTime() - start; used > 3*time.Second && !testutil.RaceEnabled {
		t.Errorf("took %v of CPU time", used)
	}
}
