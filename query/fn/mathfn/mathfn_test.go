package mathfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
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
