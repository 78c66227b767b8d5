package temporal

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// TestZoneMapPruning checks that zone map pruning preserves results for scattered and sequential
// events.
func TestZoneMapPruning(t *testing.T) {
	testutil.Slow(t)
	const keys, days, rows = 300, 5000, segment.BlockRows + 3000
	h, r, date := &history{Model: &temporaltest.Model{}}, rand.New(rand.NewPCG(8, 8)), schema.Type{ID: schema.TypeDate}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: colKey, Name: "k", Type: schema.Int32},
		{ID: colFrom, Name: "vf", Type: date},
		{ID: colTo, Name: "vt", Type: date},
		{ID: colEvent, Name: "event", Type: schema.Int64},
	}}
	cols := Columns{Key: []uint32{colKey}, From: colFrom, To: colTo, Time: date}
	h.table = NewTable(nil, "", cols)
	fs, scattered := vfs.NewMem(), 0
	for n, name := range []string{"periods", "corrections"} {
		b := &column.Batch{N: rows}
		for _, f := range s.Fields {
			b.Cols = append(b.Cols, column.New(f.Type, rows))
		}
		for i := range rows {
			from := int64(i / keys)
			to := from + 1
			if n == 1 {
				from = r.Int64N(days)
				to = from + 1 + r.Int64N(4)
				if r.IntN(1000) == 0 {
					to = cols.forever()
				}
			}
			for c, x := range []int64{r.Int64N(keys), from, to, int64(n*rows + i)} {
				b.Cols[c].Append(column.IntValue(b.Cols[c].Type, x))
			}
		}
		cfg := build.Config{Table: &schema.Table{ID: 1, Name: "t", Schema: s, Config: &schema.TableConfig{}},
			Meta: &segment.Metadata{Name: name, FirstSeq: uint64(n * rows), Streamed: true}}
		if _, err := build.FromBatches(context.Background(), fs, name, []*column.Batch{b}, cfg); err != nil {
			t.Fatal(err)
		}
		seg, err := immutable.Open(fs, name, immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(seg.Release)
		h.segs = append(h.segs, seg)
	}
	seen, before := []Rows{{0, 2*rows - 10}}, []Rows{{0, 2*rows - 30}}
	all := h.query(t, &Query{Seen: seen, Valid: Always, Clip: true}, false)
	for _, x := range h.table.indexes {
		for _, b := range x.times {
			if b.order != nil {
				scattered++
			}
		}
	}
	if scattered != 2 {
		t.Errorf("%d blocks have an order of their own, want those of the corrections", scattered)
	}
	key := func(x row) uint32 {
		s := x.event / rows
		return h.table.indexes[indexKey{first: uint64(s * rows)}].keys.Items[x.event%rows]
	}
	for range 20 {
		span := At(r.Int64N(days))
		want := slices.DeleteFunc(slices.Clone(all), func(x row) bool { return !span.overlaps(x.from, x.to) })
		h.same(t, "a moment", h.query(t, &Query{Seen: seen, Valid: span, Clip: true}, false), want)
		one := uint32(r.IntN(keys))
		want = slices.DeleteFunc(want, func(x row) bool { return key(x) != one })
		h.same(t, "a key at a moment", h.query(t, &Query{Seen: seen, Valid: span, Clip: true, Keys: []uint32{one}}, false), want)
	}
	changed, parts, err := h.table.Changed(h.segs, &Query{}, seen, before)
	if err != nil || len(changed) == 0 || len(parts) != len(changed) {
		t.Fatalf("%d keys changed at %d times: %v", len(changed), len(parts), err)
	}
	q := Query{Seen: seen, Except: before, Valid: Always, Clip: true, Keys: changed}
	want := h.query(t, &q, false)
	q.Parts = parts
	h.same(t, "what is new", h.query(t, &q, false), want)
}

// The clustered zone map of a segment's last block must be rebuilt when a merge extends the block.
func TestZoneMapAfterMerge(t *testing.T) {
	const days, rows = 5000, 2000
	h, r, date := &history{Model: &temporaltest.Model{}, keys: rows, fs: vfs.NewMem()}, rand.New(rand.NewPCG(8, 9)), schema.Type{ID: schema.TypeDate}
	h.def = &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: colKey, Name: "k", Type: schema.Int32}, {ID: colField, Name: "f", Type: schema.Text}, {ID: colFrom, Name: "vf", Type: date},
		{ID: colTo, Name: "vt", Type: date}, {ID: colEvent, Name: "event", Type: schema.Int64}, {ID: colOp, Name: "_op", Type: schema.Int32},
		{ID: colNote, Name: "note", Type: schema.Int32},
	}}}
	h.table = NewTable(nil, "", Columns{Key: []uint32{colKey}, From: colFrom, To: colTo, Op: colOp, Time: date})
	for range 2 {
		for i := range rows {
			from := r.Int64N(days)
			h.Events = append(h.Events, temporaltest.Event{Key: i, From: from, To: from + 1 + r.Int64N(4), Commit: 1})
		}
		h.flush(t, true)
	}
	moment := func(rows uint64) *Query { return &Query{Seen: []Rows{{0, rows}}, Valid: At(days / 2), Clip: true} }
	h.query(t, moment(2*rows), false)
	known := h.table
	if known.indexes[indexKey{}].times[0].order == nil {
		t.Fatal("the events of the first file are not scattered")
	}
	h.merge(t, r)
	for day := int64(0); day < days; day += 250 {
		q := moment(2*rows - 500)
		q.Valid = At(day)
		h.table = NewTable(nil, "", known.cols)
		want := h.query(t, q, false)
		h.table = known
		h.same(t, "a moment", h.query(t, q, false), want)
	}
}
