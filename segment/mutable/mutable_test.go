package mutable

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// TestMetamorphic compares views over random tables, batch sizes and commit
// points with plain vectors of the same rows.
func TestMetamorphic(t *testing.T) {
	for seed := range testutil.Scale[uint64](3, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 7))
			table, gens := randomTable(r, 5)
			target := []int{300, 20_000, 70_000, 140_000}[seed%4]
			runMetamorphic(t, r, table, gens, target)
		})
	}
}

// heldView is a view with the number of rows that it had when it was taken.
type heldView struct {
	view segment.Segment
	rows int
}

// randomRuns dictionary-encodes random columns, with duplicate dictionary entries.
func randomRuns(r *rand.Rand, b *column.Batch) []column.Encoded {
	out := make([]column.Encoded, len(b.Cols))
	for k, v := range b.Cols {
		out[k] = column.Encoded{N: b.N, Values: v}
		if r.IntN(3) == 0 {
			continue
		}
		values, ids := column.New(v.Type, 0), make([]uint32, b.N)
		for i := range ids {
			if v.IsNull(i) {
				continue
			}
			if values.N < 50 || r.IntN(2) == 0 || textOf(values.Value(values.N-1)) != textOf(v.Value(i)) {
				values.AppendFrom(v, i)
			}
			ids[i] = uint32(values.N - 1)
		}
		out[k] = column.Encoded{N: b.N, Values: values, IDs: ids, Nulls: v.Nulls}
	}
	return out
}

// textOf returns a comparable encoding of v.
func textOf(v column.Value) string { return string(column.AppendValue(nil, v)) }

func runMetamorphic(t *testing.T, r *rand.Rand, table *schema.Table, gens []*generator, target int) {
	s, err := New(Config{Name: "t__0__0__x", Table: table, Partition: 3, FirstSeq: 100})
	if err != nil {
		t.Fatal(err)
	}
	ref := newNaive(table.Schema)
	committed := 0
	held := []heldView{{s.Snapshot(), 0}}
	for rows := 0; rows < target; {
		n := r.IntN(1 + min(target/3, 5000))
		if rows == 0 && target > 2*parallelAppendRows {
			n = parallelAppendRows // exercises parallel append
		}
		b := randomBatch(r, gens, n)
		if r.IntN(2) == 0 {
			err = s.Append(b)
		} else {
			err = s.AppendRuns(b.N, randomRuns(r, b))
		}
		if err != nil {
			t.Fatal(err)
		}
		ref.append(b)
		rows += b.N
		if int(s.Rows()) != committed {
			t.Fatalf("%d rows are visible before the commit", s.Rows())
		}
		if r.IntN(3) > 0 {
			if err := s.Commit(Commit{NextOffset: fmt.Sprint(rows), Records: 1}); err != nil {
				t.Fatal(err)
			}
			committed = rows
		}
		if r.IntN(1+target/6000) == 0 {
			held = append(held, heldView{s.Snapshot(), committed})
		}
	}
	if err := s.Commit(Commit{NextOffset: "end"}); err != nil {
		t.Fatal(err)
	}
	held = append(held, heldView{s.Snapshot(), ref.cols[0].N})
	for len(held) > 6 { // keep the first view, the last, and a few in between
		k := 1 + r.IntN(len(held)-2)
		held = append(held[:k], held[k+1:]...)
	}
	for _, h := range held {
		checkView(t, r, h, table, ref)
	}
}

func checkView(t *testing.T, r *rand.Rand, h heldView, table *schema.Table, ref *naive) {
	t.Helper()
	if int(h.view.NumDocs()) != h.rows || int(h.view.Metadata().NumDocs) != h.rows {
		t.Fatalf("view of %d rows, want %d", h.view.NumDocs(), h.rows)
	}
	for i, f := range table.Schema.Fields {
		col, err := h.view.Column(f.ID)
		if err != nil {
			t.Fatal(err)
		}
		checkColumn(t, r, col, ref.cols[i], h.rows)
	}
	h.view.Release()
}

// demoTable has a column of every storage form.
func demoTable() *schema.Table {
	return &schema.Table{ID: 5, Name: "demo", Type: schema.Realtime,
		Schema: &schema.Schema{Name: "demo", Version: 2, Fields: []schema.Field{
			{ID: 1, Name: "word", Type: schema.Text},
			{ID: 2, Name: "key", Type: schema.Text},
			{ID: 3, Name: "count", Type: schema.Int32},
			{ID: 4, Name: "at", Type: schema.Timestamp, Role: schema.DateTime},
			{ID: 5, Name: "ratio", Type: schema.Float64},
			{ID: 6, Name: "tags", Type: schema.Text.AsList()},
		}},
		Config: &schema.TableConfig{TimeColumn: "at", Indexing: schema.IndexingConfig{Inverted: []string{"word"}}},
	}
}

// demoBatch returns consecutive rows starting at row number first. Each row's values are derived
// from its number.
func demoBatch(first, n int) *column.Batch {
	b := &column.Batch{N: n}
	for _, f := range demoTable().Schema.Fields {
		b.Cols = append(b.Cols, column.New(f.Type, n))
	}
	for i := first; i < first+n; i++ {
		b.Cols[0].AppendString(fmt.Sprintf("word%d", i%17))
		b.Cols[1].AppendString(fmt.Sprintf("key-%d", i))
		if i%5 == 0 {
			b.Cols[2].AppendNull()
		} else {
			b.Cols[2].Append(column.IntValue(schema.Int32, int64(i%1000)))
		}
		b.Cols[3].Append(column.IntValue(schema.Timestamp, int64(i)*1000))
		b.Cols[4].Append(column.FloatValue(schema.Float64, float64(i)/4))
		tags := column.New(schema.Text, i%3)
		for range i % 3 {
			tags.AppendString("tag")
		}
		b.Cols[5].Append(column.Value{Type: schema.Text.AsList(), List: tags})
	}
	return b
}

func newDemo(t testing.TB) *Segment {
	t.Helper()
	s, err := New(Config{Name: "demo__1__0__x", Table: demoTable(), Partition: 1, FirstSeq: 1000,
		StartOffset: "a", CreatedMicros: 77})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustAppend(t testing.TB, s *Segment, b *column.Batch) {
	t.Helper()
	if err := s.Append(b); err != nil {
		t.Fatal(err)
	}
}

func mustCommit(t testing.TB, s *Segment, c Commit) {
	t.Helper()
	if err := s.Commit(c); err != nil {
		t.Fatal(err)
	}
}

func TestSegmentMetadata(t *testing.T) {
	s := newDemo(t)
	mustAppend(t, s, demoBatch(0, 10))
	if m := s.Metadata(); m.NumDocs != 0 || m.EndOffset != "a" || m.HasTime {
		t.Fatalf("metadata before the commit: %+v", m)
	}
	rowErr := segment.RowError{Partition: 1, Offset: "7", Reason: "bad"}
	mustCommit(t, s, Commit{NextOffset: "b", Records: 12, Rejected: 2, Errors: []segment.RowError{rowErr}})
	mustAppend(t, s, demoBatch(10, 5))
	mustCommit(t, s, Commit{NextOffset: "c", Records: 5})

	got := *s.Metadata()
	if len(got.Columns) != 6 {
		t.Fatalf("%d columns", len(got.Columns))
	}
	at := got.Columns[3]
	got.Columns = nil
	want := segment.Metadata{Name: "demo__1__0__x", Table: "demo", TableID: 5, SchemaVersion: 2, NumDocs: 15,
		Streamed: true, Partition: 1, FirstSeq: 1000, StartOffset: "a", EndOffset: "c",
		SeqMarks: []segment.SeqMark{{Offset: "a", Seq: 1000}}, Records: 17, Rejected: 2,
		Errors: []segment.RowError{rowErr}, TimeColumn: 4, HasTime: true, MinTime: 0, MaxTime: 14000,
		CreatedMicros: 77, Consuming: true}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("metadata\n got %+v\nwant %+v", got, want)
	}
	if at.Cardinality != 15 || at.Encoding != segment.EncodingDict || at.Min.I != 0 || at.Max.I != 14000 {
		t.Errorf("time column: %+v", at)
	}
	st := s.Snapshot().Position()
	if st.Rows != 15 || st.NextOffset != "c" {
		t.Errorf("position: %+v", st)
	}
}

func TestSegmentErrorsAreBounded(t *testing.T) {
	s := newDemo(t)
	errs := make([]segment.RowError, 300)
	for i := range 40 {
		mustAppend(t, s, demoBatch(i*5000, 5000))
		mustCommit(t, s, Commit{NextOffset: fmt.Sprint(i), Records: 5300, Rejected: 300, Errors: errs})
	}
	m := s.Metadata()
	if len(m.Errors) != MaxErrors || m.Rejected != 12_000 {
		t.Errorf("%d errors kept, %d counted", len(m.Errors), m.Rejected)
	}
}

func TestRejectedRecordsCountAsMemory(t *testing.T) {
	s := newDemo(t)
	before := s.Bytes()
	mustCommit(t, s, Commit{NextOffset: "1", Records: 1, Rejected: 1, Errors: []segment.RowError{{Sample: string(make([]byte, 2000))}}})
	if grown := s.Bytes() - before; grown < 2000 {
		t.Errorf("the segment grew by %d bytes", grown)
	}
}

func TestSegmentSeal(t *testing.T) {
	s := newDemo(t)
	mustAppend(t, s, demoBatch(0, 3))
	mustCommit(t, s, Commit{NextOffset: "b"})
	mustAppend(t, s, demoBatch(3, 3))
	s.Seal()
	if err := s.Append(demoBatch(6, 1)); !errors.Is(err, ErrSealed) {
		t.Errorf("Append: %v", err)
	}
	if err := s.Commit(Commit{}); !errors.Is(err, ErrSealed) {
		t.Errorf("Commit: %v", err)
	}
	if s.Rows() != 3 || !s.sealed.Load() {
		t.Errorf("rows %d", s.Rows())
	}
}

func TestSegmentRejectsInvalidBatches(t *testing.T) {
	s := newDemo(t)
	f := func(name string, want error, change func(b *column.Batch)) {
		t.Helper()
		b := demoBatch(0, 2)
		change(b)
		if err := s.Append(b); !errors.Is(err, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	f("columns", ErrBatch, func(b *column.Batch) { b.Cols = b.Cols[:5] })
	f("rows", ErrBatch, func(b *column.Batch) { b.Cols[5] = demoBatch(0, 3).Cols[5] })
	f("nil", ErrBatch, func(b *column.Batch) { b.Cols[1] = nil })
	f("kind", ErrBatch, func(b *column.Batch) { b.Cols[2], b.Cols[3] = b.Cols[3], b.Cols[2] })
	f("const", ErrBatch, func(b *column.Batch) { b.Cols[4] = column.NewConst(column.FloatValue(schema.Float64, 1), 2) })
	f("list", ErrBatch, func(b *column.Batch) {
		b.Cols[5] = column.New(schema.Int64.AsList(), 0)
		b.Cols[5].AppendNull()
		b.Cols[5].AppendNull()
	})
	f("full", ErrFull, func(b *column.Batch) { b.N = maxRows + 1 })
	mustAppend(t, s, demoBatch(0, 2))
	mustCommit(t, s, Commit{})
	if s.Rows() != 2 {
		t.Errorf("%d rows after rejected batches", s.Rows())
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("no error without a table")
	}
	f := func(typ schema.Type, ix schema.IndexingConfig, want error) {
		t.Helper()
		_, err := New(Config{Table: &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "c", Type: typ}}},
			Config: &schema.TableConfig{Indexing: ix}}})
		if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), `column "c"`) {
			t.Errorf("%s with %+v: %v, want %v", typ, ix, err, want)
		}
	}
	c := []string{"c"}
	f(schema.Text, schema.IndexingConfig{Inverted: c}, nil)
	f(schema.Float64, schema.IndexingConfig{Inverted: c}, nil)
	f(schema.Text, schema.IndexingConfig{Inverted: c, NoDictionary: c}, segment.ErrUnsupported)
	f(schema.Text.AsList(), schema.IndexingConfig{Inverted: c}, nil)
	f(schema.Text.AsList(), schema.IndexingConfig{Inverted: c, NoDictionary: c}, segment.ErrUnsupported)
	f(schema.Interval.AsList(), schema.IndexingConfig{Inverted: c}, segment.ErrUnsupported)
	f(schema.Interval, schema.IndexingConfig{Inverted: c}, segment.ErrUnsupported)
	f(schema.Text.AsList(), schema.IndexingConfig{SortedColumn: "c"}, segment.ErrUnsupported)
}

func TestViewLifetime(t *testing.T) {
	s := newDemo(t)
	mustAppend(t, s, demoBatch(0, 3))
	mustCommit(t, s, Commit{})
	v := s.Snapshot()
	if !v.Retain() {
		t.Fatal("Retain failed on an open view")
	}
	v.Release()
	if c, err := v.Column(1); err != nil || c == nil {
		t.Fatalf("column of a retained view: %v", err)
	}
	if c, err := v.Column(99); err != nil || c != nil {
		t.Fatalf("unknown column: %v %v", c, err)
	}
	v.Release()
	if v.Retain() {
		t.Error("Retain succeeded on a closed view")
	}
	if _, err := v.Column(1); !errors.Is(err, segment.ErrClosed) {
		t.Errorf("column of a closed view: %v", err)
	}
}

// TestEncodingFollowsCardinality pins which columns keep their dictionary.
func TestEncodingFollowsCardinality(t *testing.T) {
	s := newDemo(t)
	for i := range 30 {
		mustAppend(t, s, demoBatch(i*5000, 5000))
	}
	mustCommit(t, s, Commit{})
	f := func(id uint32, wantDict, wantInverted bool) {
		t.Helper()
		c, err := s.Snapshot().Column(id)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Dictionary() != nil; got != wantDict {
			t.Errorf("%s: dictionary %t", c.Meta().Name, got)
		}
		if got := c.Inverted() != nil; got != wantInverted {
			t.Errorf("%s: inverted %t", c.Meta().Name, got)
		}
	}
	f(1, true, true)   // low cardinality: keeps its dictionary
	f(2, false, false) // unique text: raw from the second block on
	f(3, true, false)
	f(4, false, false) // unique timestamps: switches to raw encoding
	f(5, false, false) // floats are always raw
	f(6, false, false) // lists are always raw
}

func TestTimeRangeOfInfiniteDates(t *testing.T) {
	c := &segment.ColumnMeta{
		ID:       1,
		Type:     schema.Date,
		HasRange: true,
		Min:      column.IntValue(schema.Date, math.MinInt32),
		Max:      column.IntValue(schema.Date, math.MaxInt32),
	}
	if lo, hi, _ := timesOf(c); lo != math.MinInt64 || hi != math.MaxInt64 {
		t.Errorf("time range is %d to %d", lo, hi)
	}
}
