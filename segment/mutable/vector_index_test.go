package mutable

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
)

func TestVectorIndexFollowsQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Name: "t", Table: &schema.Table{
			Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "v", Type: schema.Float32.AsList()}}},
			Config: &schema.TableConfig{Indexing: schema.IndexingConfig{
				Vector: map[string]schema.VectorIndexConfig{"v": {Distance: schema.DistanceL2, Links: 8, Breadth: 32}},
			}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		vectors := hnswtest.NewClusters(5, 4, 0.3).Draw(4*vectorStart, 1)
		grow := func(to int) *View {
			rows := hnswtest.Column(vectors[s.Rows():to])
			if err := s.Append(&column.Batch{N: rows.N, Cols: []*column.Vector{rows}}); err != nil {
				t.Fatal(err)
			}
			if err := s.Commit(Commit{}); err != nil {
				t.Fatal(err)
			}
			return s.Snapshot()
		}
		search := func(v *View, doc int) (m segment.VectorMatches) {
			c, _ := v.Column(1)
			if x, _ := c.(segment.VectorIndexed).Vectors(); x != nil {
				m, _ = x.Nearest(&segment.VectorSearch{Vector: vectors[doc], Distance: schema.DistanceL2, K: 1, Breadth: 20, Docs: v.NumDocs()})
			}
			return m
		}
		covers := func(v *View, want int) {
			t.Helper()
			search(v, 0)
			synctest.Wait()
			m := search(v, max(want-1, 0))
			if int(m.Covered) != want || want > 0 && !slices.Contains(m.Near, uint32(want-1)) {
				t.Errorf("of %d rows: %+v, want %d covered", v.NumDocs(), m, want)
			}
		}
		few := grow(vectorStart - 1)
		covers(few, 0)
		bytes := s.Bytes()
		covers(grow(vectorStart+5), vectorStart+5)
		covers(grow(vectorStart+4+vectorLag), vectorStart+5)
		covers(grow(vectorStart+5+vectorLag), vectorStart+5+vectorLag)
		SetLazyIndexLimit(1)
		covers(grow(2*vectorStart), vectorStart+5+vectorLag)
		synctest.Wait()
		SetLazyIndexLimit(0)
		covers(grow(3*vectorStart), 3*vectorStart)
		covers(few, vectorStart-1)
		if m := search(few, 2*vectorStart); slices.Max(m.Near) >= few.NumDocs() {
			t.Errorf("an earlier view finds later rows: %+v", m)
		}
		if least := int64(3 * vectorStart * 100); s.Bytes() < bytes+least {
			t.Errorf("%d bytes before the index, %d with it", bytes, s.Bytes())
		}
		all := grow(len(vectors))
		s.Seal()
		covers(all, 3*vectorStart)
	})
}

func TestSlowVectorIndexIsAbandoned(t *testing.T) {
	x := &growingVectors{config: schema.VectorIndexConfig{Distance: schema.DistanceL2}, bytes: new(atomic.Int64)}
	vectors := hnswtest.NewClusters(5, 4, 0.3).Draw(20, 1)
	if err := x.add(hnswtest.Column(vectors[:10]), time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := x.add(hnswtest.Column(vectors[10:]), 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("error %v", err)
	}
	_, ok := x.Nearest(&segment.VectorSearch{Vector: vectors[0], Distance: schema.DistanceL2, K: 1, Breadth: 20, Docs: 20})
	if ok || x.docs.Load() != 0 || x.bytes.Load() != 0 {
		t.Errorf("the index still has %d rows in %d bytes (searched: %t)", x.docs.Load(), x.bytes.Load(), ok)
	}
}
