package eval

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A statement can have thousands of nodes that copy values, and no function call between them.
func TestNodesThatCopyValuesNoticeCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, e := range []plan.Expr{
		&plan.Array{Elems: []plan.Expr{ref(0, schema.Int32)}, Typ: schema.Int32.AsList()},
		&plan.Case{Whens: []plan.When{{Cond: ref(2, schema.Bool), Then: ref(1, schema.Text)}}, Typ: schema.Text},
	} {
		p, err := Compile(e, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Eval(&fn.Context{Context: ctx}, input(), nil); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%T: got error %v", e, err)
		}
	}
}
