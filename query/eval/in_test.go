package eval

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestShortListsAgreeWithHashing compares the two implementations of IN. It evaluates a short list,
// and then the same items repeated until the list is long enough to use a hash table.
func TestShortListsAgreeWithHashing(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 600 {
		b := numericColumns(r, 1+r.IntN(150))
		k := r.IntN(len(b.Cols))
		arg := ref(k, b.Cols[k].Type)
		if r.IntN(3) > 0 {
			arg = &plan.Cast{Arg: arg, Typ: schema.Numeric}
		}
		short, long := column.New(arg.Type(), 0), column.New(arg.Type(), 0)
		for range 6 {
			other, i := b.Cols[r.IntN(len(b.Cols))], r.IntN(b.N)
			if arg.Type() == schema.Numeric && !other.IsNull(i) {
				short.AppendNumeric(other.Numeric(i))
			} else if arg.Type() != schema.Numeric && !b.Cols[k].IsNull(i) {
				short.AppendFrom(b.Cols[k], i)
			}
		}
		for range maxShortList + 1 {
			long.AppendAll(short)
		}
		e := plan.In{Arg: arg, HasNull: r.IntN(5) == 0, Negated: r.IntN(2) == 0}
		evaluate := func(list *column.Vector) *column.Vector {
			e.List = list
			p, err := Compile(&e, nil)
			if err != nil {
				t.Fatal(err)
			}
			v, err := p.Eval(&fn.Context{}, b, nil)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		if want, got := evaluate(long), evaluate(short); !slices.Equal(got.Bools, want.Bools) || !slices.Equal(got.Nulls, want.Nulls) {
			t.Fatalf("%s: got %v, want %v", plan.ExprString(&e), got.Bools, want.Bools)
		}
	}
}

func TestInKeepsNoCopyOfItsArgument(t *testing.T) {
	const size, expressions = 1 << 20, 50
	wide, list := column.New(schema.Text, 1), column.New(schema.Text, 1)
	wide.AppendBytes(make([]byte, size))
	list.AppendBytes([]byte("a"))
	before := testutil.LiveBytes()
	var programs []*Program
	for range expressions {
		p, err := Compile(&plan.In{Arg: ref(0, schema.Text), List: list}, nil)
		if err == nil {
			_, err = p.Eval(&fn.Context{}, &column.Batch{N: 1, Cols: []*column.Vector{wide}}, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		programs = append(programs, p)
	}
	if kept := testutil.LiveBytes() - before; kept > expressions*size/4 {
		t.Errorf("the expressions keep %d bytes", kept)
	}
	runtime.KeepAlive(programs)
}
