package temporal

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

func alwaysSpill(int64) bool { return true }

// tinyMemory returns a Memory that allocates even the smallest arrays off-heap. At the end of the
// test, it checks that no array has leaked.
func tinyMemory(t *testing.T, limit int64) *offheap.Memory {
	m := offheap.NewMemory(limit, t.TempDir())
	m.MinMapped = 1
	t.Cleanup(func() {
		if anonymous, files := m.Usage(); anonymous != 0 || files != 0 {
			t.Errorf("leaked %d bytes of memory and %d bytes of files", anonymous, files)
		}
	})
	return m
}

func visibleRows(segs []segment.Segment) (n int) {
	for _, seg := range segs {
		if docs := segment.VisibleDocs(seg); docs != nil {
			n += int(docs.GetCardinality())
		} else {
			n += int(seg.NumDocs())
		}
	}
	return n
}

// Neither the index nor per-key query state may count against a small memory limit. Failures to
// spill must be reported, and must leave the Table usable.
func TestManyKeysUnderMemoryLimit(t *testing.T) {
	const keys = 110_000 // large enough that the key dictionary prefetches hash slots
	for _, types := range [][]schema.Type{{schema.Text}, {schema.Int32, schema.Int32}} {
		cols, segs, seen := manyKeys(t, keys, 2, types...)
		m, account := tinyMemory(t, 0), resource.NewAccount(64<<10)
		if err := NewTable(nil, "", cols).Index(segs, &Query{Reserve: account.Reserve}); err == nil {
			t.Error("a Table that cannot spill exceeded the memory limit")
		}
		table, dir := NewTable(m, "", cols), m.Arena.Dir
		for _, c := range []struct {
			q    Query
			rows int
		}{
			{Query{Valid: At(0)}, keys},
			{Query{Valid: At(1), Clip: true}, keys},
			{Query{Valid: Always}, 2 * keys},
			{Query{Valid: Always, Keys: []uint32{7, keys - 1}}, 4},
		} {
			c.q.Seen, c.q.Reserve, c.q.UnderPressure = seen, account.Reserve, account.UnderPressure
			m.Arena.Dir = filepath.Join(dir, "missing")
			for _, room := range []int64{0, 900_000} { // fail at different allocations
				anonymous, _ := m.Usage()
				m.Arena.Limit = anonymous + room
				if _, err := table.Resolve(segs, &c.q); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("%v, valid %v, without a directory: %v", types, c.q.Valid, err)
				}
			}
			m.Arena.Dir = dir
			if out, err := table.Resolve(segs, &c.q); err != nil || visibleRows(out) != c.rows {
				t.Errorf("%v, valid %v: %d rows, want %d: %v", types, c.q.Valid, visibleRows(out), c.rows, err)
			}
		}
		if table.Keys().Len() != keys || table.Bytes() > 64<<10 {
			t.Errorf("%v: %d keys, %d bytes on the heap", types, table.Keys().Len(), table.Bytes())
		}
		table.Release()
	}
}

// A query takes one turn for all that it spills, and none if it does not spill.
func TestQueriesTakeTurnsToSpill(t *testing.T) {
	cols, segs, seen := manyKeys(t, 1000, 2, schema.Int64)
	table := NewTable(tinyMemory(t, 0), "", cols)
	defer table.Release()
	var begun, ended int
	var waitErr error
	q := &Query{Seen: seen, Valid: At(0), Clip: true, AwaitSpillTurn: func() (func(), error) {
		if waitErr != nil {
			return nil, waitErr
		}
		begun++
		return func() { ended++ }, nil
	}}
	if _, err := table.Resolve(segs, q); err != nil || begun != 0 {
		t.Errorf("without pressure: %d turns (error: %v)", begun, err)
	}
	q.Valid, q.UnderPressure = At(1), alwaysSpill
	if _, err := table.Resolve(segs, q); err != nil || begun != 1 || ended != 1 {
		t.Errorf("under pressure: %d turns began and %d ended (error: %v)", begun, ended, err)
	}
	q.Valid, waitErr = Always, context.Canceled
	if _, err := table.Resolve(segs, q); !errors.Is(err, waitErr) {
		t.Errorf("canceled while it waits: got %v", err)
	}
}

// The arrays of small segments and buckets stay on the heap, and a table can have any number of those.
func TestHeapArraysOfMappedTableAreCharged(t *testing.T) {
	cols, segs, _ := manyKeys(t, 10_000, 1, schema.Text, schema.Int32)
	table, account := NewTable(offheap.NewMemory(1<<30, t.TempDir()), "", cols), resource.NewAccount(0)
	defer table.Release()
	if err := table.Index(segs, &Query{Reserve: account.Reserve}); err != nil {
		t.Fatal(err)
	}
	if heap := table.Bytes(); table.MappedBytes() != 0 || account.Used() < heap/4*3 || account.Used() > heap/4*5 {
		t.Errorf("%d bytes are charged for %d on the heap and %d mapped", account.Used(), heap, table.MappedBytes())
	}
}

// A running query must keep its index while other queries extend or evict it.
func TestPinnedIndexStaysMapped(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory(r)
	h.resetTable(tinyMemory(t, 0))
	defer h.table.Release()
	h.Write(r, h.keys)
	h.flush(t, false)
	running := h.table.newResolver(&Query{Seen: h.seen(1), Valid: Always})
	if err := running.openAll(h.segs); err != nil {
		t.Fatal(err)
	}
	want := slices.Clone(running.sources[0].keys)
	for range 10 {
		h.Write(r, h.keys)
		h.flush(t, false)
		h.checkKey(t, r, uint64(len(h.Commits)), Always)
		h.table.evict(func(indexKey, *indexed) bool { return true })
	}
	if got := running.sources[0].keys; !slices.Equal(got, want) {
		t.Errorf("key IDs changed from %v to %v", want, got)
	}
	before := h.table.MappedBytes()
	if running.close(); h.table.MappedBytes() >= before {
		t.Error("the last query did not free the outgrown arrays")
	}
}

// TestCoverSet checks that coverSet, which packs the interval sets of many keys, returns the same
// results as one plain cover per key.
func TestCoverSet(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 30 {
		plain, width := make([]cover, 20), 1+r.Int64N(1000)
		set := &coverSet{r: newPrices().newResolver(&Query{}), keys: make([]Span, len(plain))}
		for range 3000 {
			key, from := r.IntN(len(plain)), r.Int64N(width)-width/2
			s := Span{from, from + 1 + r.Int64N(4)}
			if r.IntN(200) == 0 {
				s = []Span{Always, {Always.From, from}, {from, Always.To}}[r.IntN(3)]
			}
			if got, want := set.take(uint32(key), s, nil), plain[key].take(s, nil); !slices.Equal(got, want) {
				t.Fatalf("uncovered parts of %v: %v, want %v", s, got, want)
			}
		}
	}
}

// A Table with off-heap arrays is never evicted as a whole, so it must itself free the indexes of
// replaced segments and, on Shrink, of small segments.
func TestMappedTableFreesIndexes(t *testing.T) {
	const rows = 1000
	cols, segs, _ := manyKeys(t, rows, 1, schema.Int32)
	_, small, _ := manyKeys(t, 10, 1, schema.Int32)
	m := tinyMemory(t, 0)
	m.MinMapped = rows
	table := NewTable(m, "", cols)
	defer table.Release()
	index := func(seg segment.Segment, first uint64) {
		r := table.newResolver(&Query{})
		defer r.close()
		if _, err := r.index(seg, indexKey{first, new(segment.Identity)}, true, seg.NumDocs()); err != nil {
			t.Fatal(err)
		}
	}
	index(segs[0], 0)
	mapped, heap := table.MappedBytes(), table.Bytes()
	index(segs[0], 0) // same rows under a new identity, as if expiry had rewritten the segment
	index(small[0], rows)
	if table.Shrink(); table.MappedBytes() != mapped || table.Bytes() != heap {
		t.Errorf("%d mapped and %d heap bytes, want %d and %d", table.MappedBytes(), table.Bytes(), mapped, heap)
	}
}
