package mathfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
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
	if got, err := builtins.CallWithin(t, "power", numeric("1"), huge); err != nil || textio.FormatValue(&fn.Context{}, got) != "1.0000000000000000" {
		t.Errorf("a power of 1: got %v, %v", got, err)
	}
	if _, err := builtins.CallWithin(t, "power", numeric("1.00000000000000000001"), huge); err == nil || sqlerr.Code(err) != sqlerr.NumericOutOfRange {
		t.Errorf("got %v, want SQLSTATE 22003", err)
	}
}
