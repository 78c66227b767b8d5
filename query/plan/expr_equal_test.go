package plan_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestSameExprComparesArraysInPlace(t *testing.T) {
	const n = 1 << 20
	array := func(length int, last int64) plan.Expr {
		list := column.New(schema.Int64, length)
		for i := range length {
			list.Append(column.IntValue(schema.Int64, int64(i/(n-1))*last))
		}
		return &plan.Const{Value: column.Value{Type: schema.Int64.AsList(), List: list}}
	}
	long, noList := array(n, 1), &plan.Const{Value: column.Value{Type: schema.Int64.AsList()}}
	for name, c := range map[string]struct {
		a, b plan.Expr
		same bool
	}{
		"equal":        {long, array(n, 1), true},
		"last differs": {long, array(n, 2), false},
		"prefix":       {long, array(n-1, 1), false},
		"one empty":    {long, noList, false},
		"both empty":   {array(0, 1), noList, true},
	} {
		before := testutil.AllocatedBytes()
		same := plan.SameExpr(c.a, c.b)
		if allocated := testutil.AllocatedBytes() - before; same != c.same || allocated > n {
			t.Errorf("%s: got %t after allocating %d bytes, want %t", name, same, allocated, c.same)
		}
	}
}
