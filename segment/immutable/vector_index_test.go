package immutable

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
)

// vectorFile returns a segment whose document i has the vector (i, 1), after its rows were sorted.
func vectorFile(t *testing.T) []byte {
	const rows = 50
	keys, vectors := column.New(schema.Int32, rows), [][]float32{}
	for i := rows - 1; i >= 0; i-- {
		keys.Append(column.IntValue(schema.Int32, int64(i)))
		vectors = append(vectors, []float32{float32(i), 1})
	}
	cfg := build.Config{Table: &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Float32.AsList()}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{
			SortedColumn: "k",
			Vector:       map[string]schema.VectorIndexConfig{"v": {Distance: schema.DistanceL2}},
		}},
	}}
	fs := vfs.NewMem()
	_, err := build.FromBatches(t.Context(), fs, "seg", []*column.Batch{{N: rows, Cols: []*column.Vector{keys, hnswtest.Column(vectors)}}}, cfg)
	file, other := vfs.ReadFile(fs, "seg")
	if err = errors.Join(err, other); err != nil {
		t.Fatal(err)
	}
	return file
}

// openLocalAndRemote opens file as both a local and a remote segment.
func openLocalAndRemote(t *testing.T, file []byte) (*Segment, *View) {
	fs := vfs.NewMem()
	if err := vfs.WriteFile(fs, "seg", file); err != nil {
		t.Fatal(err)
	}
	near, err := Open(fs, "seg", Options{})
	far, other := openRemoteView(file, 1<<20)
	if err = errors.Join(err, other); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(near.Release)
	t.Cleanup(far.Release)
	expectAll(far)
	return near, far
}

func TestVectorIndex(t *testing.T) {
	f := func(file []byte, want []uint32, wantErr error) {
		t.Helper()
		near, far := openLocalAndRemote(t, file)
		for _, seg := range []segment.Segment{near, far} {
			var x segment.VectorIndex
			var m segment.VectorMatches
			c, err := seg.Column(2)
			if err == nil {
				x, err = c.(segment.VectorIndexed).Vectors()
			}
			if x != nil {
				m, _ = x.Nearest(&segment.VectorSearch{Vector: []float32{7, 1}, Distance: schema.DistanceL2, K: 1, Docs: seg.NumDocs()})
			}
			if slices.Sort(m.Near); !slices.Equal(m.Near, want) || !errors.Is(err, wantErr) {
				t.Errorf("%T: %v, %v", seg, m.Near, err)
			}
		}
	}
	file := vectorFile(t)
	f(file, []uint32{6, 7, 8}, nil)

	near, _ := openLocalAndRemote(t, file)
	b := near.Directory().Columns[1].Buffer(format.RoleVector)
	if b.Required {
		t.Error("the index is marked as required, but the column is readable without it")
	}
	file[b.Offset+b.Length/2] ^= 1
	f(file, nil, segment.ErrCorrupt)
}
