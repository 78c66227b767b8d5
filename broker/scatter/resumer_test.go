package scatter

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

func textBatch(values ...string) *column.Batch {
	v := column.New(schema.Text, len(values))
	for _, s := range values {
		v.AppendString(s)
	}
	return &column.Batch{N: len(values), Cols: []*column.Vector{v}}
}

// Each execution is a list of one-letter rows. All but the last break off.
func TestResumer(t *testing.T) {
	rows, limited, groups := &plan.Leaf{Limit: -1}, &plan.Leaf{Limit: 3}, &plan.Leaf{Aggregate: true, Limit: -1}
	lost := sqlerr.New(sqlerr.ConnectionFailure, "lost")
	f := func(l *plan.Leaf, want string, wantOK bool, executions ...string) {
		t.Helper()
		got, memory := "", resource.NewAccount(1<<20)
		rs := (&runner{}).newResumer(&fn.Context{Memory: memory}, l, func(b *column.Batch, _ bool) error {
			for i := range b.N {
				got += string(b.Cols[0].Bytes(i))
			}
			return nil
		})
		rs.active = true
		var err error
		for i := 0; i < len(executions) && err == nil; i++ {
			for _, row := range strings.Split(executions[i], "") {
				// In an aggregation, digits stand for partial aggregates.
				err = errors.Join(err, rs.put(textBatch(row), l.Aggregate && row > "9"))
			}
			if i < len(executions)-1 {
				err = errors.Join(err, rs.restart(lost))
			} else {
				err = errors.Join(err, rs.finish())
			}
		}
		if rs.close(); got != want || (err == nil) != wantOK || err != nil && !errors.Is(err, lost) || memory.Used() != 0 {
			t.Errorf("%q: got %q and %v with %d bytes still reserved, want %q", executions, got, err, memory.Used(), want)
		}
	}
	f(rows, "abdc", true, "ab", "dbca")
	f(rows, "aabab", true, "aab", "baaab")
	f(rows, "abcd", true, "ab", "dc", "bac", "dcba")
	f(rows, "ab", false, "ab", "acd")
	f(rows, "aa", false, "aa", "ab")
	f(rows, "a", false, "a", "a", "a", "a", "ab")
	f(limited, "abcd", true, "ab", "cad")
	f(groups, "34", true, "12", "34")
	f(groups, "ab2", true, "1a", "b2a")
	f(groups, "a", false, "a", "12")
}

func fingerprintOf(v *column.Vector, i int) fingerprint {
	h, b := rowHasher{}, &column.Batch{N: v.N, Cols: []*column.Vector{v}}
	h.begin(b)
	return h.of(b, i)
}

func TestFingerprintsTellEqualValuesApart(t *testing.T) {
	for _, v := range []*column.Vector{
		{Type: schema.Float64, N: 2, Float64s: []float64{0, math.Copysign(0, -1)}},
		{Type: schema.Interval, N: 2, Intervals: []column.Interval{{Months: 1}, {Days: 30}}},
		{Type: schema.Numeric, N: 2, Decimals: []column.Decimal{{Scale: 1}, {Scale: 2}}},
	} {
		if fingerprintOf(v, 0) == fingerprintOf(v, 1) {
			t.Errorf("two values of type %v have the same fingerprint", v.Type)
		}
	}
}

// A large result continues on the other replica, which has another row order and has consumed further.
// Both the fingerprints and, for an aggregation, the held batches exceed their memory.
func TestLargeResultSurvivesFailure(t *testing.T) {
	f := func(name string, aggregate bool, rows, width int) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, "a", "b")
				g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: 1}}}}}
				g.place("s1", "a", "b")
				var failed atomic.Bool
				scan := func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
					first, end := f.Leaf.Limit != 0 && !failed.Swap(true), rows
					if !first && len(f.Snapshot) == 0 {
						end += 10
					}
					f.OnStart([]plan.ReadPosition{{Seq: uint64(end)}})
					if f.Leaf.Limit == 0 {
						return stats.Leaf{}, nil
					}
					order := rand.Perm(end)
					if first {
						order = order[:end*9/10]
					}
					for ids := range slices.Chunk(order, rows/100) {
						b := textBatch(slices.Repeat([]string{strings.Repeat("x", width)}, len(ids))...)
						b.Cols = append(b.Cols, &column.Vector{Type: schema.Int64, N: b.N})
						for _, id := range ids {
							b.Cols[1].Int64s = append(b.Cols[1].Int64s, int64(id))
						}
						if err := emit(b); err != nil {
							return stats.Leaf{}, err
						}
					}
					if first {
						return stats.Leaf{}, errors.New("connection reset")
					}
					return stats.Leaf{}, nil
				}
				g.servers["a"].execute, g.servers["b"].execute = scan, scan
				spill, err := resource.OpenSpill(vfs.NewMem(), "/spill", 1<<30)
				if err != nil {
					t.Fatal(err)
				}
				seen := make([]int, rows+10)
				l := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Aggregate: aggregate, Limit: -1}
				err = g.sc.NewRunner(leaf.Options{Spill: spill}).RunLeaf(&fn.Context{Context: t.Context()}, l, func(b *column.Batch) error {
					for _, id := range b.Cols[1].Int64s {
						seen[id]++
					}
					return nil
				})
				if err != nil || !slices.Equal(seen, append(slices.Repeat([]int{1}, rows), make([]int, 10)...)) {
					t.Errorf("rows are missing or repeated: %v", err)
				}
				if spill.Files() == 0 || spill.Used() != 0 {
					t.Errorf("%d spill files were created, and %d bytes remain", spill.Files(), spill.Used())
				}
			})
		})
	}
	f("rows", false, 80_000, 30)
	f("partial aggregates", true, 100, 400<<10)
}

// Replicas may put a row into batches with other NULLs, or represent its values as constants.
func TestFingerprintsIgnoreTheRestOfTheBatch(t *testing.T) {
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Text} {
		x, zero := column.Value{Type: typ, I: -7, B: []byte("x")}, column.Value{Type: typ}
		plain, nullable := column.New(typ, 0), column.New(typ, 0)
		plain.Append(zero)
		plain.Append(x)
		nullable.AppendNull()
		nullable.Append(x)
		want := fingerprintOf(plain, 1)
		if fingerprintOf(nullable, 1) != want || fingerprintOf(column.NewConst(x, 2), 1) != want {
			t.Errorf("a value of type %v has several fingerprints", typ)
		}
		if f := fingerprintOf(plain, 0); f == want || f == fingerprintOf(nullable, 0) {
			t.Errorf("two values of type %v have the same fingerprint", typ)
		}
	}
}
