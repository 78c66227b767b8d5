package load

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

func partitioned(t *schema.Table, name string, fn schema.PartitionFunction, count int) *schema.Table {
	t.Config.Indexing.Partition = map[string]schema.Partitioning{name: {Function: fn, Count: count}}
	return t
}

func keyedTable(count int) *schema.Table {
	s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}, {ID: 2, Name: "key", Type: schema.Int64}}}
	return partitioned(schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{}), "key", schema.PartitionModulo, count)
}

// loadPartitioned loads a file and returns each segment's partitions and the total row checksum.
func loadPartitioned(t *testing.T, opt Options, path string) (sum Summary, has [][]uint32, rows int, rowSum uint64) {
	t.Helper()
	got, emit := collect()
	opt.Dir = t.TempDir()
	sum, err := Build(t.Context(), opt, mustFind(t, path), emit)
	if err != nil || len(got) != len(sum.Names) {
		t.Fatalf("%d segments, %+v, %v", len(got), sum, err)
	}
	var rejected int64
	for _, name := range sum.Names {
		seg, err := immutable.Open(vfs.OS, got[name].Path, immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		found, err := segment.PartitionsOf(seg, opt.Table)
		if seg.Release(); err != nil {
			t.Fatal(err)
		}
		for _, p := range found {
			has = append(has, p.Has)
		}
		rowSum, rejected = rowSum+got[name].Metadata.RowSum, rejected+int64(got[name].Metadata.Rejected)
	}
	if rejected != sum.Rejected.Rows {
		t.Errorf("segments report %d rejected rows, want %d", rejected, sum.Rejected.Rows)
	}
	return sum, has, rowsOf(got), rowSum
}

func TestSegmentsArePartitioned(t *testing.T) {
	var text strings.Builder
	text.WriteString("n,key\n-1,\nwrong,1\n")
	for _, key := range []int{0, 1, 2, 3, 1, 1, 1, maxPartitionWriters + 1} {
		fmt.Fprintf(&text, "%d,%d\n", text.Len(), key)
	}
	path := filepath.Join(t.TempDir(), "rows.csv")
	if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	whole, _, _, wantSum := loadPartitioned(t, Options{Table: keyedTable(1)}, path)
	if len(whole.Names) != 1 {
		t.Fatalf("of one partition: %+v", whole)
	}
	f := func(opt Options, want ...[]uint32) []string {
		t.Helper()
		sum, has, rows, rowSum := loadPartitioned(t, opt, path)
		if !slices.EqualFunc(has, want, slices.Equal) || rowSum != wantSum || rows != 9 || sum.Rejected.Rows != 1 {
			t.Errorf("partitions %v, want %v; %+v", has, want, sum)
		}
		return sum.Names
	}
	type ps = []uint32
	four := f(Options{Table: keyedTable(4)}, ps{0}, ps{1}, ps{2}, ps{3})
	f(Options{Table: keyedTable(4), RowsPerSegment: 3}, ps{1}, ps{0}, ps{1}, ps{2}, ps{3})
	f(Options{Table: keyedTable(1000), Name: "one"}, ps{0, 1, 2, 3, maxPartitionWriters + 1})
	many := f(Options{Table: keyedTable(1000)}, ps{0}, ps{1, maxPartitionWriters + 1}, ps{2}, ps{3})
	if slices.Contains(many, four[0]) {
		t.Errorf("a load that is resumed after a change of the config would keep %s", four[0])
	}
}

// TestRecordedPartitionsAreLimited checks that a table's config cannot make the statistics of a segment large.
func TestRecordedPartitionsAreLimited(t *testing.T) {
	f := func(rows int, want ...int) {
		t.Helper()
		text := []byte("n,key\n")
		for i := range rows {
			text = fmt.Appendf(text, "%d,%d\n", i, i%100)
		}
		path := filepath.Join(t.TempDir(), "rows.csv")
		if err := os.WriteFile(path, text, 0o644); err != nil {
			t.Fatal(err)
		}
		table := keyedTable(schema.MaxPartitions)
		table.Config.Indexing.Partition["n"] = table.Config.Indexing.Partition["key"]
		_, has, _, _ := loadPartitioned(t, Options{Table: table, Name: "one"}, path)
		var got []int
		for _, numbers := range has {
			got = append(got, len(numbers))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%d rows: the columns have %v partitions, want %v", rows, got, want)
		}
	}
	f(150, 100, 150)
	f(200, 200)
	f(5000, 100)
}

func TestPartitionsOfParquet(t *testing.T) {
	path := ssbFile(t, 2000)
	_, _, _, wantSum := loadPartitioned(t, Options{Table: ssbTable()}, path)
	_, has, _, rowSum := loadPartitioned(t, Options{Table: partitioned(ssbTable(), "c_city", schema.PartitionMurmur, 3)}, path)
	if !slices.EqualFunc(has, [][]uint32{{0}, {1}, {2}}, slices.Equal) || rowSum != wantSum {
		t.Errorf("partitions %v, checksum %x, want %x", has, rowSum, wantSum)
	}
}

func TestPartitionsShareMemory(t *testing.T) {
	got, emit := collect()
	l := &loader{
		opt:   Options{Table: keyedTable(4), Dir: t.TempDir(), FS: vfs.OS, RowsPerSegment: 100},
		emit:  emit,
		plan:  &planner{},
		names: make([][]string, 1),
	}
	u, keys := l.newRowLoader(0, &unit{name: "u"}), column.New(schema.Int64, 0)
	for _, key := range []int64{0, 2, 6, 10, 3} {
		keys.Append(column.IntValue(schema.Int64, key))
	}
	if err := u.add(t.Context(), &column.Batch{N: keys.N, Cols: []*column.Vector{keys, keys}}); err != nil {
		t.Fatal(err)
	}
	if err := u.flushLargest(t.Context(), u.writers[0].b.MemoryBytes()+u.writers[3].b.MemoryBytes()+1); err != nil {
		t.Fatal(err)
	}
	if b, ok := got["u_p2_0"]; !ok || len(got) != 1 || b.Metadata.NumDocs != 3 {
		t.Errorf("built %v", got)
	}
}
