package rel

import (
	"context"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
)

var int64Row = []schema.Type{schema.Int64}

// newTestRuntime returns a runtime that must hold no memory and no files when the test ends.
func newTestRuntime(t *testing.T, memoryLimit int64) *queryRuntime {
	spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	rt := newQueryRuntime(&fn.Context{Context: context.Background(), Memory: resource.NewAccount(memoryLimit)}, spill)
	t.Cleanup(func() {
		if rt.Mem.Used() != 0 || spill.Used() != 0 {
			t.Errorf("leaked %d bytes of memory and %d bytes of spill files", rt.Mem.Used(), spill.Used())
		}
	})
	return rt
}

// sequence returns the integers in [from, to).
func sequence(from, to int) *column.Batch {
	v := column.New(schema.Int64, to-from)
	for i := from; i < to; i++ {
		v.Append(column.IntValue(schema.Int64, int64(i)))
	}
	return &column.Batch{N: v.N, Cols: []*column.Vector{v}}
}

func readAllBatches(t *testing.T, next func() (*column.Batch, error)) (values []int64) {
	t.Helper()
	for {
		b, err := next()
		if err != nil {
			t.Fatal(err)
		}
		if b == nil {
			return values
		}
		values = append(values, b.Cols[0].Int64s[:b.N]...)
	}
}

func TestSpoolRereadsRowsInOrder(t *testing.T) {
	const rows = 100_000
	for limit, wantSpill := range map[int64]bool{64 << 20: false, 1 << 20: true} {
		s := newSpool(newTestRuntime(t, limit), "test", int64Row)
		for from := 0; from < rows; from += 1000 {
			if err := s.Add(sequence(from, from+1000)); err != nil {
				t.Fatal(err)
			}
		}
		if spilled := s.file != nil; spilled != wantSpill {
			t.Errorf("limit %d: spilled = %v", limit, spilled)
		}
		for range 2 {
			r, err := s.Reader()
			if err != nil {
				t.Fatal(err)
			}
			if got := readAllBatches(t, r.Next); !slices.Equal(got, sequence(0, rows).Cols[0].Int64s) {
				t.Errorf("limit %d: the %d rows read differ from the rows added", limit, len(got))
			}
		}
		s.Free()
	}
}

func TestSpillPartitionsKeepEqualKeysTogether(t *testing.T) {
	rt := newTestRuntime(t, 64<<20)
	defer rt.CloseFiles()
	keys := sequence(0, 20000)
	partitionsAt := func(level int) map[int64]int {
		p := rt.NewSpillPartitions("test", int64Row, level)
		for range 2 {
			if err := p.Add(keys, keys.Cols); err != nil {
				t.Fatal(err)
			}
		}
		partitionOf, rows := map[int64]int{}, 0
		for i := range partitionCount {
			part := p.Partition(i)
			if err := part.Open(); err != nil {
				t.Fatal(err)
			}
			for _, key := range readAllBatches(t, part.Next) {
				if other, ok := partitionOf[key]; ok && other != i {
					t.Fatalf("key %d is in partitions %d and %d", key, other, i)
				}
				partitionOf[key] = i
				rows++
			}
		}
		if rows != 2*keys.N {
			t.Fatalf("read %d rows, want %d", rows, 2*keys.N)
		}
		return partitionOf
	}
	// Repartitioning only makes progress if the next level splits a partition evenly. The hash has a
	// random seed; with 78 keys expected per file, an even split leaves none empty in 10^30 runs.
	previous := partitionsAt(0)
	for level := 1; level <= maxSpillLevel; level++ {
		next, targets := partitionsAt(level), map[int]bool{}
		for key, partition := range previous {
			if partition == 0 {
				targets[next[key]] = true
			}
		}
		if len(targets) < partitionCount {
			t.Errorf("level %d splits a partition only %d ways", level, len(targets))
		}
		previous = next
	}
}
