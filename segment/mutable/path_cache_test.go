package mutable

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

const testIndexLimit = 1 << 40

func limitLazyIndexes(t *testing.T) {
	SetLazyIndexLimit(testIndexLimit)
	t.Cleanup(func() { SetLazyIndexLimit(0) })
}

func TestPathCachesShareALimit(t *testing.T) {
	limitLazyIndexes(t)
	newCache := func() (_ *Segment, cached bool) {
		s := oneColumn(t, schema.Field{Type: schema.JSON}, schema.IndexingConfig{})
		return s, s.paths.path(1, []string{"a"}, false, 0) != nil
	}
	full, _ := newCache()
	full.paths.grow(testIndexLimit)
	if _, cached := newCache(); cached {
		t.Error("a path was cached beyond the limit")
	}
	runtime.KeepAlive(full)
	for start, cached := time.Now(), false; !cached; _, cached = newCache() {
		if runtime.GC(); time.Since(start) > 10*time.Second {
			t.Fatal("an unreachable segment still counts")
		}
	}
}

func TestCachedPathStopsGrowingAtTheLimit(t *testing.T) {
	limitLazyIndexes(t)
	s := oneColumn(t, schema.Field{Type: schema.JSON}, schema.IndexingConfig{})
	addRow := func() {
		fill(t, s, schema.JSON, 1, func(int) column.Value { return column.BytesValue(schema.JSON, []byte(`{"a":1}`)) })
	}
	expect := func(cached bool, rows uint32) {
		t.Helper()
		view := s.Snapshot()
		defer view.Release()
		p, ok, err := view.Metadata().Column(1).JSON.Lookup(t.Context(), []string{"a"})
		if err != nil || ok != cached || p.Counts[segment.JSONInt] != rows {
			t.Errorf("got %v, the counts %v and the error %v, want %v and %d rows", ok, p.Counts, err, cached, rows)
		}
	}
	addRow()
	expect(true, 1)
	s.paths.grow(testIndexLimit)
	expect(true, 1)
	addRow()
	expect(false, 0)
	s.paths.grow(-testIndexLimit)
	expect(true, 2)
}

func TestLongPathIsNotCached(t *testing.T) {
	s := oneColumn(t, schema.Field{Type: schema.JSON}, schema.IndexingConfig{})
	for _, keys := range [][]string{{strings.Repeat("k", maxPathBytes)}, make([]string, maxPathBytes)} {
		if s.paths.path(1, keys, false, 0) != nil {
			t.Errorf("a path of %d keys was cached", len(keys))
		}
	}
}
