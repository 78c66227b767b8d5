package scan

import (
	"context"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// null stands for NULL in lists of integers.
const null = -1

func ints(typ schema.Type, values ...int64) *column.Vector {
	v := column.New(typ, len(values))
	for _, x := range values {
		if x == null {
			v.AppendNull()
		} else {
			v.Append(column.IntValue(typ, x))
		}
	}
	return v
}

func ref(i int) plan.Expr { return &plan.ColRef{Index: i, Typ: schema.Int64} }

func call(t *testing.T, name string, args ...plan.Expr) plan.Expr {
	t.Helper()
	f, err := plan.ResolveExact(name, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}
}

// sixtyOver returns 60 divided by column i.
func sixtyOver(t *testing.T, i int) plan.Expr {
	return call(t, "/", &plan.Const{Value: column.IntValue(schema.Int64, 60)}, ref(i))
}

func leafOf(typ schema.Type) *plan.Leaf { return &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Type: typ}}} }

func openReader(t *testing.T, leaf *plan.Leaf, seg segment.Segment, exprs ...plan.Expr) *Reader {
	t.Helper()
	task := NewTask(&fn.Context{Context: t.Context()}, leaf, nil, new(pool.BufferPool), 0)
	t.Cleanup(task.Release)
	for _, e := range exprs {
		task.AddExpr(e)
	}
	task.OpenBuildSides()
	task.FindTruncs()
	var scanSeg Segment
	if err := scanSeg.OpenCached(task, seg); err != nil {
		t.Fatal(err)
	}
	scanSeg.PlanExprs(float64(scanSeg.Docs))
	r := NewReader(task, task.Exprs)
	r.Open(&scanSeg)
	return r
}

func expect(t *testing.T, r *Reader, expr int, c Chunk, want ...int64) {
	t.Helper()
	r.Next(&c)
	v, err := r.Vector(expr, &c)
	if err != nil {
		t.Fatal(err)
	}
	got := make([]int64, v.N)
	for i := range got {
		if got[i] = v.Value(i).I; v.IsNull(i) {
			got[i] = null
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("expression %d: got %v, want %v", expr, got, want)
	}
}

func docs(list ...uint32) Chunk { return Chunk{N: len(list), Docs: list} }

func TestResultsDoNotDependOnStorage(t *testing.T) {
	// Int32 simulates a segment that was written before the column was widened.
	for _, stored := range []schema.Type{schema.Int64, schema.Int32} {
		for name, col := range map[string]testseg.Col{"raw": {}, "dictionary": {Dict: true}, "sorted": {Dict: true, Sorted: true}} {
			t.Run(name+" "+stored.String(), func(t *testing.T) {
				col.ID, col.Vec = 1, ints(stored, 5, null, 2, 5, 3)
				r := openReader(t, leafOf(schema.Int64), testseg.New("s", 5, col), ref(0), sixtyOver(t, 0))
				expect(t, r, 0, Chunk{From: 1, N: 3}, null, 2, 5)
				expect(t, r, 0, docs(0, 1, 4, 4), 5, null, 3, 3)
				expect(t, r, 1, Chunk{From: 2, N: 3}, 30, 12, 20)
				expect(t, r, 1, docs(1, 3), null, 12)
				if seg := r.Segment; seg.Evaluates(1) == col.Dict || (seg.KeyValues(1) != nil) != col.Dict {
					t.Error("an expression must be precomputed exactly if its column has a dictionary")
				}
				if got := r.Segment.Cols[0].CanLookup(); got != (col.Dict && stored == schema.Int64) {
					t.Errorf("CanLookup returns %v", got)
				}
			})
		}
	}
}

func TestDictionaryValueFailsOnlyIfRead(t *testing.T) {
	seg := testseg.New("s", 3, testseg.Col{ID: 1, Vec: ints(schema.Int64, 2, 0, 3), Dict: true})
	r := openReader(t, leafOf(schema.Int64), seg, sixtyOver(t, 0))
	expect(t, r, 0, docs(0, 2), 30, 20)
	c := docs(1)
	r.Next(&c)
	if _, err := r.Vector(0, &c); err == nil || sqlerr.Code(err) != sqlerr.DivisionByZero {
		t.Errorf("got error %v, want division by zero", err)
	}
}

func TestMissingAndPseudoColumns(t *testing.T) {
	leaf := leafOf(schema.Int64)
	for _, name := range []string{"_seq", "_row", "_partition"} {
		leaf.Cols = append(leaf.Cols, plan.LeafCol{Pseudo: name, Type: schema.Int64})
	}
	r := openReader(t, leaf, testseg.New("s", 3), ref(0), ref(1), ref(2), sixtyOver(t, 3))
	expect(t, r, 0, docs(0, 2), null, null)
	expect(t, r, 1, docs(0, 2), 1000, 1002)
	expect(t, r, 2, Chunk{From: 1, N: 2}, 1, 2)
	expect(t, r, 3, docs(0, 2), 20, 20)

	reordered := testseg.New("s", 3, testseg.Col{ID: segment.SeqColumnID, Vec: ints(schema.Int64, 1002, 1000, 1001)})
	r = openReader(t, leaf, reordered, ref(1), ref(2))
	expect(t, r, 0, docs(0, 2), 1002, 1001)
	expect(t, r, 1, Chunk{N: 3}, 2, 0, 1)
}

func TestSegmentsShareADefault(t *testing.T) {
	leaf := leafOf(schema.Text)
	leaf.Cols[0].Missing = column.EncodeMissing(column.BytesValue(schema.Text, make([]byte, 100_000)))
	first := openReader(t, leaf, testseg.New("first", 3)).Segment
	var second Segment
	if err := second.Open(first.Task, testseg.New("second", 3)); err != nil {
		t.Fatal(err)
	}
	if first.Cols[0].Const != second.Cols[0].Const {
		t.Error("each segment has its own copy")
	}
	if reusable(first.Cols[:1]) {
		t.Error("the segment may cache the default")
	}
}

func TestBuildSideOfLeftJoin(t *testing.T) {
	build := &column.Batch{N: 2, Cols: []*column.Vector{ints(schema.Int64, 10, 20)}}
	leaf := &plan.Leaf{
		Cols:  []plan.LeafCol{{Join: 1, Type: schema.Int64}},
		Joins: []plan.LeafJoin{{Kind: plan.JoinLeft, Table: join.Build(build, []int{0})}},
	}
	r := openReader(t, leaf, testseg.New("s", 9), ref(0), sixtyOver(t, 0))
	if r.Segment.Task.Multiplies() {
		t.Error("a join on unique keys multiplies rows")
	}
	var rows, filtered Rows
	rows.InitPairs(r.Segment.Task, 1)
	// Build row 2 is past the end of the build side, and means that the row is unmatched.
	for doc, match := range []uint32{1, 2, 0, 1} {
		rows.AddRow(uint32(2*doc), []uint32{match})
	}
	c := rows.Chunk()
	expect(t, r, 0, c, 20, null, 10, 20)
	expect(t, r, 1, c.First(2), 3, null)
	expect(t, r, 1, c, 6, 3)

	filtered.Init(r.Segment.Task, 1)
	filtered.Add(&c, []uint32{0})
	expect(t, r, 0, filtered.Chunk(), 10)
	if filtered.Last() != 4 || filtered.Available() != ChunkRows-1 {
		t.Errorf("last document %d, room for %d rows", filtered.Last(), filtered.Available())
	}
}

func TestTimestampIndexReplacesColumn(t *testing.T) {
	const day = 86400_000_000
	unit, _ := schema.ParseGranularity("day")
	id, _ := segment.TruncatedColumnID(1, unit)
	e := call(t, "date_trunc", &plan.Const{Value: column.BytesValue(schema.Text, []byte("day"))}, &plan.ColRef{Typ: schema.Timestamp})
	times := testseg.Col{ID: 1, Vec: ints(schema.Timestamp, 5, day+5)}
	expect(t, openReader(t, leafOf(schema.Timestamp), testseg.New("s", 2, times), e), 0, Chunk{N: 2}, 0, day)

	// The index contradicts the column, so that the result shows which one was read.
	seg := testseg.New("s", 2, times, testseg.Col{ID: id, Vec: ints(schema.Timestamp, 7*day, 8*day), Dict: true, Sorted: true})
	r := openReader(t, leafOf(schema.Timestamp), seg, e)
	expect(t, r, 0, Chunk{N: 2}, 7*day, 8*day)
	if got := r.Segment.Task.TruncatedIDs(seg.Metadata()); !slices.Equal(got, []uint32{id}) {
		t.Errorf("got hidden columns %v, want %d", got, id)
	}
}

type memoSegment struct {
	segment.Segment
	memo segment.Memo
}

func (s *memoSegment) Memo() *segment.Memo { return &s.memo }

// Columns with NULLs must not be cached, because their NULL bitmaps are allocated from buffers that
// are recycled when the query ends.
func TestOnlyColumnsWithoutNullsAreCached(t *testing.T) {
	for _, value := range []int64{7, null} {
		leaf := leafOf(schema.Int64)
		seg := &memoSegment{Segment: testseg.New("s", 2, testseg.Col{ID: 1, Vec: ints(schema.Int64, 1, value)})}
		var cols [3]*Column
		for i := range cols {
			r := openReader(t, leaf, seg, ref(0))
			expect(t, r, 0, Chunk{N: 2}, 1, value)
			cols[i] = r.Segment.Cols[0]
		}
		if cached := cols[1] == cols[2]; cached != (value != null) {
			t.Errorf("value %d: cached is %v", value, cached)
		}
	}
}

// Only the columns that a segment stores count toward the limit on open segments. A table can have many more.
func TestAddedColumnsAreNotCached(t *testing.T) {
	leaf := leafOf(schema.Int64)
	for id := range uint32(100) {
		leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: id + 2, Type: schema.Bool})
	}
	seg := &memoSegment{Segment: testseg.New("s", 2, testseg.Col{ID: 1, Vec: ints(schema.Int64, 1, 2)})}
	for range 3 {
		openReader(t, leaf, seg, ref(0))
		if seg.memo.Get(&leaf.Cols[0]) != nil {
			t.Fatal("the segment keeps the plan's columns")
		}
	}
}

func TestCacheable(t *testing.T) {
	text := &plan.ColRef{Typ: schema.Text}
	for e, want := range map[plan.Expr]bool{
		sixtyOver(t, 0): true,
		call(t, "date_trunc", text, &plan.ColRef{Typ: schema.TimestampTZ}): true,
		&plan.Cast{Arg: text, Typ: schema.Int32}:                           true,
		// This cast depends on the clock, because the string may be 'today'.
		&plan.Cast{Arg: text, Typ: schema.Date}: false,
		&plan.IsNull{Arg: call(t, "random")}:    false,
		call(t, "now"):                          false,
	} {
		if Cacheable(e) != want {
			t.Errorf("%s: want %v", plan.ExprString(e), want)
		}
	}
}

func TestIntSet(t *testing.T) {
	from := func(least int64) *IntSet { return &IntSet{Least: least, Bits: column.Bitmap{0b101}} }
	s := from(10)
	for _, typ := range []schema.Type{schema.Int32, schema.Int64} {
		got := column.NewBitmap(5)
		if s.Match(ints(typ, 9, 10, 11, 12, 74), got); got[0] != 0b01010 {
			t.Errorf("%s: got matches %05b", typ, got[0])
		}
	}
	if !s.Equal(from(10)) || s.Hash() != from(10).Hash() || s.Equal(from(11)) {
		t.Error("Equal or Hash disagrees with the members")
	}
}

func TestNullsDoesNotDecodeStrings(t *testing.T) {
	v := column.New(schema.Text, 0)
	v.AppendString("a")
	v.AppendString("")
	v.AppendNull()
	for _, dict := range []bool{false, true} {
		r := openReader(t, leafOf(v.Type), testseg.New("s", v.N, testseg.Col{ID: 1, Vec: v, Dict: dict}), &plan.ColRef{Typ: v.Type})
		for _, c := range []Chunk{{N: 3}, docs(0, 2, 2), {N: 2}} {
			r.Next(&c)
			got, err := r.Nulls(0, &c)
			if err != nil || got.N != c.N || (len(got.Data) == 0) != dict {
				t.Fatalf("dictionary %v: got %v, %v", dict, got, err)
			}
			for i := range c.N {
				if got.IsNull(i) != (c.Doc(i) == 2) {
					t.Errorf("dictionary %v: wrong NULL bit for document %d", dict, c.Doc(i))
				}
			}
			if got, err = r.Vector(0, &c); err != nil || string(got.Bytes(0)) != "a" {
				t.Errorf("dictionary %v: Vector after Nulls returns %v, %v", dict, got, err)
			}
		}
	}
}

func TestIDBuffersOfAWideScanAreCharged(t *testing.T) {
	memory := resource.NewPool(8<<20).OpenFor(context.Background(), "", 0, func(error) {})
	r := &Reader{Ctx: &fn.Context{Memory: memory}, width: 1600}
	r.makeCols()
	err := resource.Abortable(func() error {
		for i := range r.Cols {
			r.Cols[i].open(&Column{}, 0)
			r.Cols[i].ReadIDs(&Chunk{})
		}
		return nil
	})
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want an out-of-memory error", err)
	}
}

// An evaluation in slices cuts every column of its input, and would exceed the end of one from a shorter chunk.
func TestInputHasNoColumnsOfEarlierChunks(t *testing.T) {
	leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Type: schema.Int64}, {ID: 2, Type: schema.Int64}}}
	seg := testseg.New("s", 3, testseg.Col{ID: 1, Vec: ints(schema.Int64, 1, 2, 3)}, testseg.Col{ID: 2, Vec: ints(schema.Int64, 4, 5, 6)})
	r := openReader(t, leaf, seg, ref(0), ref(1))
	for col, c := range []Chunk{{N: 1}, {From: 1, N: 2}} {
		r.Next(&c)
		if in, err := r.Input([]int{col}, &c); err != nil || in.Cols[col].N != c.N || in.Cols[1-col] != nil {
			t.Errorf("the input for column %d is %+v, error %v", col, in, err)
		}
	}
}
