package build

import (
	"context"
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// vectors implements Columns over in-memory vectors.
type vectors []*column.Vector

func (v vectors) Rows() int { return v[0].N }

func (v vectors) Read(_ context.Context, i int, f func(*column.Encoded) error) error {
	for from := 0; from < v[i].N; from += 1000 {
		part := v[i].Slice(from, min(v[i].N, from+1000))
		if err := f(&column.Encoded{N: part.N, Values: part}); err != nil {
			return err
		}
	}
	return nil
}

// TestColumnsEqualBatches checks that FromColumns and FromBatches write identical files, although
// only FromColumns knows the row count in advance. It uses cardinalities above, at and below the
// limit for dictionary encoding.
func TestColumnsEqualBatches(t *testing.T) {
	const rows = 6000
	times := make([]int64, rows)
	atLimit, few := make([]int64, rows), make([]int64, rows)
	text := column.New(schema.Text, 0)
	for i := range rows {
		times[i] = int64(i*7919%rows) * 1_000_003
		atLimit[i], few[i] = int64(i%(rows/4))*1_000_000_007, int64(i%9)
		text.AppendString(string(rune('a'+i%26)) + string(rune('a'+i/26)))
	}
	s := &schema.Schema{Name: "t", Version: 1, Fields: []schema.Field{
		{ID: 1, Name: "ts", Type: schema.Timestamp}, {ID: 2, Name: "limit", Type: schema.Int64},
		{ID: 3, Name: "few", Type: schema.Int64}, {ID: 4, Name: "word", Type: schema.Text},
	}}
	cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{Indexing: schema.IndexingConfig{
		SortedColumn: "few",
		Timestamps:   map[string][]schema.Granularity{"ts": {schema.GranularityMinute}},
	}})}
	cols := vectors{
		{Type: schema.Timestamp, N: rows, Int64s: times}, {Type: schema.Int64, N: rows, Int64s: atLimit},
		{Type: schema.Int64, N: rows, Int64s: few}, text,
	}
	ctx, fsys := context.Background(), vfs.NewMem()
	got, err := FromColumns(ctx, fsys, "columns", cols, cfg)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Workers, cfg.LargestColumn = NewWorkers(3), 4
	ahead, err := FromColumns(ctx, fsys, "ahead", cols, cfg)
	if err != nil || ahead.CRC != got.CRC {
		t.Errorf("in parallel: checksum %08x, want %08x, error %v", ahead.CRC, got.CRC, err)
	}
	want, err := FromBatches(ctx, fsys, "batches", []*column.Batch{{N: rows, Cols: cols}}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if got.CRC != want.CRC || got.Bytes != want.Bytes {
		t.Errorf("%d bytes with checksum %08x, of batches %d with %08x", got.Bytes, got.CRC, want.Bytes, want.CRC)
	}
	id, _ := segment.TruncatedColumnID(1, schema.GranularityMinute)
	if m := got.Metadata.Column(id); m == nil || m.Cardinality == 0 {
		t.Error("the truncated times have no dictionary")
	}
}

// failingColumns fails on the second column.
type failingColumns struct{ vectors }

var errSource = errors.New("no second column")

func (f failingColumns) Read(ctx context.Context, i int, g func(*column.Encoded) error) error {
	if i == 1 {
		return errSource
	}
	return f.vectors.Read(ctx, i, g)
}

func TestParallelBuildStops(t *testing.T) {
	s := &schema.Schema{Name: "t", Version: 1}
	var cols vectors
	for i := range 4 {
		s.Fields = append(s.Fields, schema.Field{ID: uint32(i + 1), Name: string(rune('a' + i)), Type: schema.Int64})
		cols = append(cols, &column.Vector{Type: schema.Int64, N: 10, Int64s: make([]int64, 10)})
	}
	cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{}), Workers: NewWorkers(2), LargestColumn: 4}
	ctx, cancel := context.WithCancel(context.Background())
	if _, err := FromColumns(ctx, vfs.NewMem(), "s", failingColumns{cols}, cfg); !errors.Is(err, errSource) {
		t.Errorf("error %v, want that of the source", err)
	}
	cancel()
	if _, err := FromColumns(ctx, vfs.NewMem(), "s", cols, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v after the context ended", err)
	}
}

// recordingColumns reports each column that is read.
type recordingColumns struct {
	vectors
	read chan int
}

func (r recordingColumns) Read(ctx context.Context, i int, g func(*column.Encoded) error) error {
	r.read <- i
	return r.vectors.Read(ctx, i, g)
}

func TestLargestColumnStartsFirst(t *testing.T) {
	const n = maxPendingColumns + 2
	s, src := &schema.Schema{Name: "t", Version: 1}, recordingColumns{read: make(chan int, 2*n)}
	for i := range n {
		s.Fields = append(s.Fields, schema.Field{ID: uint32(i + 1), Name: string(rune('a' + i)), Type: schema.Int64})
		src.vectors = append(src.vectors, &column.Vector{Type: schema.Int64, N: 10, Int64s: make([]int64, 10)})
	}
	cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{}), Workers: make(Workers, 1), LargestColumn: n}
	if _, err := FromColumns(t.Context(), vfs.NewMem(), "s", src, cfg); err != nil {
		t.Fatal(err)
	}
	if reads, first := len(src.read), <-src.read; reads != n || first != n-1 {
		t.Errorf("%d reads, starting with column %d; want %d, starting with the last", reads, first, n)
	}
}
