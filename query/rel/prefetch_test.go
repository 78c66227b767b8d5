package rel

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// barrierLeaves blocks each leaf until want leaves are running concurrently.
type barrierLeaves struct {
	NoServers
	want int

	mu   sync.Mutex
	here int
	all  chan struct{}
}

func newBarrierLeaves(want int) *barrierLeaves {
	return &barrierLeaves{want: want, all: make(chan struct{})}
}

func (l *barrierLeaves) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	if len(leaf.Joins) > 0 {
		return emit(leaf.Joins[0].Table.Rows())
	}
	l.mu.Lock()
	if l.here++; l.here == l.want {
		close(l.all)
	}
	l.mu.Unlock()
	select {
	case <-l.all:
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Minute):
		return errors.New("the other leaves did not come")
	}
	v := column.New(schema.Int32, 3)
	for i := range 3 {
		v.Append(column.IntValue(schema.Int32, int64(i)))
	}
	return emit(&column.Batch{N: v.N, Cols: []*column.Vector{v}})
}

// leafWithSides returns a leaf with n joins, each of which has another leaf as its build side.
func leafWithSides(n int) *plan.Leaf {
	leaf := joinedLeaf(1)
	leaf.Joins = nil
	for range n {
		side := joinedLeaf(1)
		side.Joins = nil
		leaf.Joins = append(leaf.Joins, plan.LeafJoin{Build: side, Keys: leaf.Output, BuildKeys: []int{0}})
	}
	return leaf
}

func TestBuildSidesRunConcurrently(t *testing.T) {
	n, err := drainAll(t, testContext(), leafWithSides(3), Env{Leaves: newBarrierLeaves(3)})
	if n != 3 || err != nil {
		t.Errorf("%d rows, %v", n, err)
	}
	// Both inputs of a join run concurrently if the left one is blocking.
	join := &plan.Join{Left: leafWithSides(2), Right: leafWithSides(2), Kind: plan.JoinInner,
		LeftKeys: []plan.Expr{&plan.ColRef{Typ: schema.Int32}}, RightKeys: []plan.Expr{&plan.ColRef{Typ: schema.Int32}}}
	join.Out = append(join.Left.Columns(), join.Right.Columns()...)
	n, err = drainAll(t, testContext(), join, Env{Leaves: newBarrierLeaves(4)})
	if n != 3 || err != nil {
		t.Errorf("%d joined rows, %v", n, err)
	}
}

// TestCloseStopsPrefetchers closes a plan whose inputs are blocked indefinitely.
func TestCloseStopsPrefetchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := testContext()
		inner, stop := context.WithCancel(context.Background())
		ctx.Context = inner
		rows, err := Run(ctx, leafWithSides(2), Env{Leaves: newBarrierLeaves(100)})
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(10*time.Millisecond, stop) // fires once Next is blocked
		if _, err := rows.Next(); err == nil {
			t.Error("a leaf without its build sides gave rows")
		}
		rows.Close()
	})
}

func (l *barrierLeaves) RunGroups(ctx *fn.Context, leaf *plan.Leaf, _ *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	return l.RunLeaf(ctx, leaf, func(b *column.Batch) error { return emit(b, false) })
}

type panickingLeaves struct{ NoServers }

func (panickingLeaves) RunLeaf(*fn.Context, *plan.Leaf, func(*column.Batch) error) error {
	panic("bug in a leaf")
}

func (panickingLeaves) RunGroups(*fn.Context, *plan.Leaf, *plan.GroupPushdown, func(*column.Batch, bool) error) error {
	panic("bug in a leaf")
}

// Leaves and build sides run on separate goroutines. A panic there must become a query error
// instead of crashing the process.
func TestPanicFailsOnlyTheQuery(t *testing.T) {
	_, err := drainAll(t, testContext(), leafWithSides(3), Env{Leaves: panickingLeaves{}})
	if sqlerr.Code(err) != sqlerr.InternalError {
		t.Errorf("got %v, want an internal error", err)
	}
}

// Another goroutine that reads the session while set_config changes it would end the process.
func TestSessionIsReadByOneGoroutine(t *testing.T) {
	regclass := schema.Type{ID: schema.TypeRegclass}
	plain := &plan.Call{Fn: &fn.Func{}, Typ: schema.Text}
	for name, call := range map[string]*plan.Call{
		"plain":             plain,
		"session function":  {Fn: &fn.Func{NeedsSession: true}, Typ: schema.Text},
		"regclass column":   {Fn: &fn.Func{SetCols: []fn.SetCol{{Type: regclass}}}, Typ: schema.Text},
		"regclass argument": {Fn: &fn.Func{}, Args: []plan.Expr{&plan.Const{Value: column.IntValue(regclass, 1)}}, Typ: schema.Text},
	} {
		prefetched := new(builder).independent(&plan.Join{Left: leafWithSides(0), Right: &plan.FunctionScan{Call: call}})
		w := windows{rt: newQueryRuntime(testContext(), nil), node: &plan.Window{Calls: []plan.WindowCall{{Args: []plan.Expr{call}}}}}
		if want := call == plain; prefetched != want || w.parallelSafe() != want {
			t.Errorf("%s: prefetched %t, parallel window %t, want %t", name, prefetched, w.parallelSafe(), want)
		}
	}
}

// A function that reads the session without declaring it must not be able to end the process either.
func TestForksHaveNoSession(t *testing.T) {
	ctx := testContext()
	ctx.Session = struct{ fn.Session }{}
	q := &query{queryRuntime: newQueryRuntime(ctx, nil)}
	if q.fork().Ctx.Session != nil || q.Fork().Ctx.Session != nil {
		t.Error("another goroutine can reach the session")
	}
}
