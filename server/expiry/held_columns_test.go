package expiry

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

const (
	decimalRows            = 10_000
	decimalDictionaryBytes = 24 * decimalRows
)

// decimalSegment returns a segment with two numeric columns. The decoded dictionary of each takes decimalDictionaryBytes.
func decimalSegment(t *testing.T) (segment.Segment, *schema.Table) {
	t.Helper()
	table, batch := &schema.Table{Schema: &schema.Schema{Name: "t"}, Config: &schema.TableConfig{}}, &column.Batch{N: decimalRows}
	for id := uint32(1); id <= 2; id++ {
		f := schema.Field{ID: id, Name: fmt.Sprint("c", id), Type: schema.Type{ID: schema.TypeNumeric}}
		v := &column.Vector{Type: f.Type, N: decimalRows}
		for row := range decimalRows {
			v.Decimals = append(v.Decimals, column.DecimalFromInt64(int64(row*7919%decimalRows), 0))
		}
		table.Schema.Fields, batch.Cols = append(table.Schema.Fields, f), append(batch.Cols, v)
		table.Config.Indexing.Inverted = append(table.Config.Indexing.Inverted, f.Name)
	}
	fs := vfs.NewMem()
	if _, err := build.FromBatches(t.Context(), fs, "seg", []*column.Batch{batch}, build.Config{Table: table}); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(fs, "seg", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(file.Release)
	return file, table
}

func TestReadSegmentDecodesDictionariesOnce(t *testing.T) {
	const batches = 40
	seg, table := decimalSegment(t)
	before := testutil.AllocatedBytes()
	err := ReadSegment(seg, table, nil, decimalRows/batches, func(*column.Batch, []uint64) error {
		runtime.GC()
		return nil
	})
	if bytes := testutil.AllocatedBytes() - before; err != nil || bytes > batches*decimalDictionaryBytes {
		t.Errorf("allocated %d bytes (error: %v)", bytes, err)
	}
}

func TestHeldColumnsAreLimited(t *testing.T) {
	first, _ := decimalSegment(t)
	second, _ := decimalSegment(t)
	segs := []*seqIndex{{seg: first}, {seg: second}}
	h := heldColumns{limit: 3 * decimalDictionaryBytes}
	f := func(read []*seqIndex, wantOfFirst, wantOfSecond int) {
		t.Helper()
		h.beginBatch()
		for _, s := range read {
			for id := uint32(1); id <= 2; id++ {
				if c, err := h.open(s, id); c == nil || err != nil {
					t.Fatalf("cannot open column %d: %v", id, err)
				}
			}
		}
		held := map[*seqIndex]int{}
		for key := range h.columns {
			held[key.of]++
		}
		if held[segs[0]] != wantOfFirst || held[segs[1]] != wantOfSecond || h.bytes != int64(len(h.columns))*decimalDictionaryBytes {
			t.Errorf("%d and %d columns of %d bytes are held, want %d and %d", held[segs[0]], held[segs[1]], h.bytes, wantOfFirst, wantOfSecond)
		}
	}
	f(segs, 2, 1)
	f(segs, 2, 1) // columns that are all in use do not displace each other
	f(segs[1:], 2, 1)
	f(segs[1:], 0, 2) // the reader has moved on
}
