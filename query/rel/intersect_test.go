package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// multiset is an operator that returns the value k counts[k] times, with NULL in place of 0.
type multiset struct {
	emptyOperator
	counts []int
	scan   batchScan
}

// newMultiset returns k%period copies of each k in [1, keys), and period NULLs.
func newMultiset(size, keys, period int) *multiset {
	m := &multiset{counts: make([]int, size)}
	v := column.New(schema.Int64, keys)
	for pass := range period {
		for k := range keys {
			if k == 0 || pass < k%period {
				m.counts[k]++
				v.Append(column.Value{Type: schema.Int64, I: int64(k), Null: k == 0})
			}
		}
	}
	m.scan.Batch = &column.Batch{N: v.N, Cols: []*column.Vector{v}}
	return m
}

func (m *multiset) Open() error {
	m.scan = batchScan{Batch: m.scan.Batch}
	return nil
}

func (m *multiset) Next() (*column.Batch, error) { return m.scan.Next(), nil }

func TestMultiplicities(t *testing.T) {
	operations := []struct {
		name string
		node plan.SetOp
		want func(left, right int) int
	}{
		{"INTERSECT", plan.SetOp{Kind: plan.SetIntersect}, func(l, r int) int { return min(l, r, 1) }},
		{"INTERSECT ALL", plan.SetOp{Kind: plan.SetIntersect, All: true}, func(l, r int) int { return min(l, r) }},
		{"EXCEPT", plan.SetOp{Kind: plan.SetExcept}, func(l, r int) int { return max(min(l, 1)-r, 0) }},
		{"EXCEPT ALL", plan.SetOp{Kind: plan.SetExcept, All: true}, func(l, r int) int { return max(l-r, 0) }},
	}
	for _, tc := range []struct {
		name                string
		leftKeys, rightKeys int
		memory              int64
		wantSpill           bool
	}{
		{"small", 30, 20, 1 << 30, false},
		{"empty left", 0, 20, 1 << 30, false},
		{"empty right", 30, 0, 1 << 30, false},
		{"left ends during read-ahead", 100, 3 * readAheadKeys, 1 << 30, false},
		{"left outlasts read-ahead", 5 * readAheadKeys, 2 * readAheadKeys, 1 << 30, false},
		{"spill", 100_000, 150_000, 3 << 20, true},
	} {
		size := max(tc.leftKeys, tc.rightKeys)
		left, right := newMultiset(size, tc.leftKeys, 4), newMultiset(size, tc.rightKeys, 3)
		for _, o := range operations {
			t.Run(tc.name+"/"+o.name, func(t *testing.T) {
				spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
				if err != nil {
					t.Fatal(err)
				}
				rt := newQueryRuntime(&fn.Context{Context: t.Context(), Memory: resource.NewAccount(tc.memory)}, spill)
				o.node.Out = []plan.OutCol{{Type: schema.Int64}}
				for k, got := range countRows(t, rt, newIntersect(rt, &o.node, left, right, false), size) {
					if want := o.want(left.counts[k], right.counts[k]); got != want {
						t.Fatalf("value %d occurs %d times, want %d", k, got, want)
					}
				}
				if spilled := spill.Files() > 0; spilled != tc.wantSpill {
					t.Errorf("spilled = %v", spilled)
				}
				if rt.Mem.Used() != 0 || spill.Used() != 0 {
					t.Errorf("leaked %d bytes of memory and %d bytes of spill files", rt.Mem.Used(), spill.Used())
				}
			})
		}
	}
}

// countRows runs op and returns its result in the form of multiset.counts.
func countRows(t *testing.T, rt *queryRuntime, op operator, size int) []int {
	t.Helper()
	defer op.Close()
	if err := op.Open(); err != nil {
		t.Fatal(err)
	}
	counts := make([]int, size)
	err := drain(rt, op, func(b *column.Batch, _ bool) error {
		for i := range b.N {
			counts[b.Cols[0].Value(i).I]++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return counts
}
