package startree

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn"
)

func TestExpressionsOfABuildShareOneLimit(t *testing.T) {
	c := newCompiler(t.Context())
	first, second := c.newContext(fn.Postgres).Memory, c.newContext(fn.Pinot).Memory
	if err := first.Reserve(first.Limit()); err != nil {
		t.Fatal(err)
	}
	if second.Reserve(1) == nil {
		t.Error("the second expression has its own limit")
	}
}
