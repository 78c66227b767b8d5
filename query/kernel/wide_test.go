package kernel

import (
	"bytes"
	"cmp"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestWideKeys checks that hash keys, sort keys and abbreviated keys agree with numeric comparison,
// including for numerics that exceed 128 bits.
func TestWideKeys(t *testing.T) {
	testutil.Slow(t)
	v := column.New(schema.Numeric, 0)
	for _, s := range []string{
		"-1e131071", "-1.5e60", "-1e60", "-99999999999999999999999999999999999999", "-1", "-1e-300", "0", "0e-300", "1e-16383", "1e-300",
		"1", "1.00000000000000000000000000000000000000000000000000", "1.00000000000000000000000000000000000000000000000001", "1.5",
		"99999999999999999999999999999999999999", "100000000000000000000000000000000000000", "1e60", "1e60", "1e49151", "1e49152", "1e131071", "NaN",
	} {
		n, err := column.ParseNumeric(s)
		if err != nil {
			t.Fatal(err)
		}
		v.AppendNumeric(n)
	}
	for i := range v.N {
		for j := range v.N {
			want := v.Numeric(i).Cmp(v.Numeric(j))
			if want != CompareRows(v, i, v, j) || i < j && want > 0 {
				t.Errorf("rows %d and %d compare as %d", i, j, CompareRows(v, i, v, j))
			}
			if equal := bytes.Equal(AppendKey(nil, v, i), AppendKey(nil, v, j)); equal != (want == 0) {
				t.Errorf("rows %d and %d: equal keys: %t", i, j, equal)
			}
			a, b := AppendOrderKey(nil, v, i, false, false), AppendOrderKey(nil, v, j, false, false)
			if bytes.Compare(a, b) != want {
				t.Errorf("rows %d and %d: keys in the order %d", i, j, bytes.Compare(a, b))
			}
			p, _ := OrderPrefixes(nil, v, []uint32{uint32(i), uint32(j)}, false, false)
			if c := cmp.Compare(p[0], p[1]); c != 0 && c != want {
				t.Errorf("rows %d and %d: prefixes in the order %d", i, j, c)
			}
		}
	}
}
