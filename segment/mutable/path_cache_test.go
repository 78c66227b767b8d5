package mutable

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestPathCachesShareALimit(t *testing.T) {
	newCache := func() (_ *Segment, cached bool) {
		s := oneColumn(t, schema.Field{Type: schema.JSON}, schema.IndexingConfig{})
		return s, s.paths.path(1, []string{"a"}, false, 0) != nil
	}
	full, _ := newCache()
	full.paths.grow(resource.Process().Consuming)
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

func TestLongPathIsNotCached(t *testing.T) {
	s := oneColumn(t, schema.Field{Type: schema.JSON}, schema.IndexingConfig{})
	for _, keys := range [][]string{{strings.Repeat("k", maxPathBytes)}, make([]string, maxPathBytes)} {
		if s.paths.path(1, keys, false, 0) != nil {
			t.Errorf("a path of %d keys was cached", len(keys))
		}
	}
}
