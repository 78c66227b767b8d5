package rel

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

func TestCopiesOfProjectedColumnsAreCharged(t *testing.T) {
	for _, source := range wideSources {
		ctx := limited(8 << 20)
		root, err := bind(ctx, strings.ReplaceAll(source, "$value", "repeat('x', 1000000)")+" select v"+strings.Repeat(", v", 40)+" from w")
		if err != nil {
			t.Fatal(err)
		}
		result, err := Run(ctx, root, Env{})
		if err != nil {
			t.Fatal(err)
		}
		err = resource.Abortable(func() error {
			b, err := result.(*rows).op.Next()
			if err == nil {
				reduce.Concat([]*column.Batch{b})
			}
			return err
		})
		if result.Close(); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %v, want SQLSTATE 53200", source, err)
		}
	}
}

func TestRangeKeysOfRepeatedColumns(t *testing.T) {
	v := column.NewConst(column.TextValue(strings.Repeat("x", 1<<20)), 1).Flatten()
	e, err := NewSortKeyEncoder(&fn.Context{Context: t.Context()}, slices.Repeat([]plan.SortKey{{Expr: &plan.ColRef{Typ: v.Type}}}, 40))
	if err != nil {
		t.Fatal(err)
	}
	if err := e.SetBatch(fn.OneColumn(v)); err != nil {
		t.Fatal(err)
	}
	if n := len(e.Key(0)); n > 2<<20 {
		t.Errorf("the key has %d bytes", n)
	}
}
