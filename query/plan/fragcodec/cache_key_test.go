package fragcodec

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestCacheKeysRejectLargeConstants(t *testing.T) {
	numbers := column.New(schema.Int64, 0)
	for i := range maxKeyBytes {
		numbers.Append(column.IntValue(schema.Int64, int64(i)))
	}
	text := func(n int) plan.Expr { return &plan.Const{Value: column.Value{Type: schema.Text, B: make([]byte, n)}} }
	for name, e := range map[string]plan.Expr{
		"string":       text(2 * maxKeyBytes),
		"array":        &plan.Const{Value: column.Value{Type: schema.Int64.AsList(), List: numbers}},
		"IN list":      &plan.In{Arg: &plan.Const{Value: numbers.Value(0)}, List: numbers},
		"many strings": &plan.Array{Typ: schema.Text.AsList(), Elems: slices.Repeat([]plan.Expr{text(maxKeyBytes / 10)}, 30)},
	} {
		check := func(key []byte, err error) {
			t.Helper()
			if !errors.Is(err, ErrKeyTooLarge) || len(key) > maxKeyBytes+1<<10 {
				t.Errorf("%s: got a key of %d bytes and error %v", name, len(key), err)
			}
		}
		leaf := &plan.Leaf{Table: &schema.Table{}, Output: []plan.Expr{e}, Limit: -1}
		check(AppendExpr(nil, e))
		check(AppendLeaf(nil, leaf))
		check(AppendPushdown(nil, &plan.GroupPushdown{OrderBy: []plan.SortKey{{Expr: e}}}))
		if raw, err := Encode(&plan.Fragment{Leaf: leaf}); err != nil || len(raw) < 2*maxKeyBytes {
			t.Errorf("%s: got a fragment of %d bytes and error %v", name, len(raw), err)
		}
	}
}
