package rel

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// repeatedBatch returns the same batch forever.
type repeatedBatch struct {
	operator
	batch *column.Batch
}

func (r repeatedBatch) Next() (*column.Batch, error) { return r.batch, nil }

func TestCopiesOfProjectedColumnsAreCharged(t *testing.T) {
	v := column.NewConst(column.TextValue(strings.Repeat("x", 1<<20)), 1).Flatten()
	progs, err := eval.CompileAll(slices.Repeat([]plan.Expr{&plan.ColRef{Typ: v.Type}}, 40), nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &project{rt: &queryRuntime{Ctx: &fn.Context{Context: t.Context(), Memory: resource.NewAccount(8 << 20)}}, progs: progs}
	p.input = repeatedBatch{batch: fn.OneColumn(v)}
	b, err := p.Next()
	if err != nil {
		t.Fatal(err)
	}
	err = resource.Abortable(func() error { reduce.Concat([]*column.Batch{b}); return nil })
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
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
