package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestComputedValuesAreLimited(t *testing.T) {
	d := newDecoder(t, table(t, "a:STRING b:STRING", transforms("a", "repeat('x', n)", "b", "repeat('y', n)")))
	wide, tooWide := ingest.Record{Value: []byte(`{"n":1000000}`)}, ingest.Record{Value: []byte(`{"n":40000000}`)}
	var out ingest.Decoded
	if d.Decode(slices.Repeat([]ingest.Record{wide}, 40), &out); !out.TooLarge {
		t.Errorf("%d rows were computed at once", out.Rows.N)
	}
	got := inBatches(t, d, []ingest.Record{wide, tooWide, wide}, 3)
	if !strings.HasPrefix(got[0], "xxx") || !strings.Contains(got[1], "computed values of the record exceed") || got[2] != got[0] {
		t.Errorf("got %.80q", got)
	}
	if n := ComputedBytes(d); n == 0 || n > maxKeptBytes {
		t.Errorf("the decoder keeps %d bytes", n)
	}
}

// Replicas must reject the same records, however much memory each has.
func TestShortageOfMemoryRejectsNoRecord(t *testing.T) {
	d := newDecoder(t, table(t, "l:INT", transforms("l", "length(reverse(repeat('x', n)))")))
	for size, want := range map[int64]error{1 << 20: resource.ErrScopeEvicted, 1 << 30: nil} {
		pool := resource.NewPool(size)
		ctx, cancel := pool.WithScope(t.Context(), "")
		var out ingest.Decoded
		err := Decode(ctx, d, []ingest.Record{{Value: []byte(`{"n":5000000}`)}}, &out)
		if cancel(); !errors.Is(err, want) || err == nil && out.Rows.N != 1 || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %v and %d rows, and %d bytes stay in use", size, err, out.Rows.N, pool.Used())
		}
	}
}

// Sorting the keys takes several times the size of the record.
func TestObjectWithManyKeysIsCharged(t *testing.T) {
	record := []byte(`{"d":{"":0`)
	for i := range 200_000 {
		record = fmt.Appendf(record, `,"%x":0`, i)
	}
	record = append(record, "}}"...)
	def := table(t, "d:STRING", "")
	def.Schema.Fields[0].Type = schema.JSONB
	d := newDecoder(t, def)
	for size, want := range map[int64]error{8 << 20: resource.ErrScopeEvicted, 64 << 20: nil} {
		pool := resource.NewPool(size)
		ctx, cancel := pool.WithScope(t.Context(), "")
		var out ingest.Decoded
		err := Decode(ctx, d, []ingest.Record{{Value: record}}, &out)
		if cancel(); !errors.Is(err, want) || (out.Rows.N == 1) != (want == nil) || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %d rows and %v, and %d bytes are still reserved", size, out.Rows.N, err, pool.Used())
		}
	}
}
