package mutable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// eventTable is the table of the web-transactions demo.
func eventTable() *schema.Table {
	return &schema.Table{ID: 1, Name: "events", Type: schema.Realtime,
		Schema: &schema.Schema{Name: "events", Fields: []schema.Field{
			{ID: 1, Name: "userID", Type: schema.Text},
			{ID: 2, Name: "productName", Type: schema.Text},
			{ID: 3, Name: "color", Type: schema.Text},
			{ID: 4, Name: "department", Type: schema.Text},
			{ID: 5, Name: "product", Type: schema.Text},
			{ID: 6, Name: "campaign", Type: schema.Text},
			{ID: 7, Name: "price", Type: schema.Int32},
			{ID: 8, Name: "creationTimestamp", Type: schema.Timestamp},
		}},
		Config: &schema.TableConfig{TimeColumn: "creationTimestamp",
			Indexing: schema.IndexingConfig{Inverted: []string{"color", "department"}}},
	}
}

// eventBatches returns count batches of n events each.
func eventBatches(count, n int) []*column.Batch {
	r := rand.New(rand.NewPCG(1, 2))
	var out []*column.Batch
	for k := range count {
		b := &column.Batch{N: n}
		for _, f := range eventTable().Schema.Fields {
			b.Cols = append(b.Cols, column.New(f.Type, n))
		}
		for i := range n {
			b.Cols[0].AppendString(fmt.Sprint(1 + r.IntN(100)))
			b.Cols[1].AppendString(fmt.Sprintf("Handcrafted %d Chair %d", r.IntN(12), r.IntN(100)))
			b.Cols[2].AppendString(fmt.Sprintf("color%d", r.IntN(30)))
			b.Cols[3].AppendString(fmt.Sprintf("department%d", r.IntN(20)))
			b.Cols[4].AppendString(fmt.Sprintf("product%d", r.IntN(20)))
			b.Cols[5].AppendString([]string{"BlackFriday", "10Percent", "NONE"}[r.IntN(3)])
			b.Cols[6].Append(column.IntValue(schema.Int32, int64(10+r.IntN(141))))
			b.Cols[7].Append(column.IntValue(schema.Timestamp, 1_700_000_000_000_000+int64((k*n+i)/1000)*1_000_000))
		}
		out = append(out, b)
	}
	return out
}

// Memory usage must stay below twice the packed size plus 64 MiB, and Bytes must match the measured
// heap.
func TestMemoryBound(t *testing.T) {
	testutil.Slow(t)
	f := func(name string, table *schema.Table, batches []*column.Batch, rounds int) {
		t.Helper()
		before := heapBytes()
		s, err := New(Config{Table: table})
		if err != nil {
			t.Fatal(err)
		}
		for i := range rounds {
			mustAppend(t, s, batches[i%len(batches)])
			mustCommit(t, s, Commit{})
		}
		held, packed := s.Bytes(), s.PackedBytes()
		if bound := 2*packed + 64<<20; held > bound {
			t.Errorf("%s: %d bytes held, bound %d", name, held, bound)
		}
		real := heapBytes() - before
		if diff := real - held; diff > real/8+1<<20 || diff < -real/8-1<<20 {
			t.Errorf("%s: reports %d bytes, but the heap grew by %d", name, held, real)
		}
		t.Logf("%s: %d rows, %d bytes held, %d packed", name, s.Rows(), held, packed)
		runtime.KeepAlive(batches)
		runtime.KeepAlive(s)
	}
	f("events", eventTable(), eventBatches(20, 5000), 120)
	var unique []*column.Batch
	for i := range 30 {
		unique = append(unique, demoBatch(i*7000, 7000))
	}
	f("unique keys", demoTable(), unique, 30)
	f("a few rows", demoTable(), []*column.Batch{demoBatch(0, 10)}, 2)
}

// Saved blocks must stay in their files, or else count in Bytes. They must also give back the same rows, and the same bytes
// when they are saved again.
func TestSavedBlocksTakeOnlyTheHeapThatTheyReport(t *testing.T) {
	const copies = 500
	for _, typ := range append(slices.Clip(allTypes), schema.Numeric.AsList().AsList()) {
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "v", Type: typ}}}, Config: &schema.TableConfig{}}
		s, err := New(Config{Table: table})
		if err != nil {
			t.Fatal(err)
		}
		rows := (&generator{typ: typ, nulls: 0.2}).batch(rand.New(rand.NewPCG(1, 1)), segment.BlockRows)
		mustAppend(t, s, &column.Batch{N: rows.N, Cols: []*column.Vector{rows}})
		mustCommit(t, s, Commit{})
		saved := savedBlock(s)

		before, reported, parts := heapBytes(), int64(0), make([]*part, copies)
		for i := range parts {
			r, _, _ := frame.Next(saved, false)
			b, err := ReadBlock(r, table.Schema, nil, true)
			if err != nil {
				t.Fatal(err)
			}
			parts[i], reported = b.parts[0], reported+b.parts[0].held
		}
		if real := heapBytes() - before; real > 2*reported {
			t.Errorf("%s: a saved block reports %d bytes, but takes %d", typ, reported/copies, real/copies)
		}
		runtime.KeepAlive(parts)

		s.Adopt(map[int]*Block{0: images(t, s, s.Snapshot())[0]})
		if !bytes.Equal(savedBlock(s), saved) {
			t.Errorf("%s: the block differs when it is saved again", typ)
		}
		var got column.Vector
		if col, _ := s.Snapshot().Column(1); col.Read(100, rows.N-100, &got) != nil {
			t.Fatalf("%s: cannot read the block", typ)
		}
		for i := range got.N {
			if a, b := got.Value(i), rows.Value(100+i); !same(a, b) {
				t.Fatalf("%s: row %d is %v, want %v", typ, 100+i, a, b)
			}
		}
	}
}

// savedBlock returns the frame of the first block of s.
func savedBlock(s *Segment) []byte {
	var w frame.Writer
	s.Snapshot().PutBlock(&w, 0)
	return encoding.AlignedCopy(w.Bytes())
}

func heapBytes() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Appending existing dictionary values within a block must not allocate.
func TestAppendAllocations(t *testing.T) {
	s, err := New(Config{Table: eventTable()})
	if err != nil {
		t.Fatal(err)
	}
	batches := eventBatches(10, 1000)
	for i := range 70 { // warm up with enough rows to close the first block
		mustAppend(t, s, batches[i%10])
	}
	i := 0
	allocs := testing.AllocsPerRun(50, func() {
		if err := s.Append(batches[i%10]); err != nil {
			t.Fatal(err)
		}
		i++
	})
	if allocs > 0 && !testutil.RaceEnabled {
		t.Errorf("%v allocations per batch of 1,000 rows", allocs)
	}
}
