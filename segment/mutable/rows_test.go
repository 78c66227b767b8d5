package mutable

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

func TestRepeatedStringsAreJournaledOnce(t *testing.T) {
	const rows, width = 1000, 10_000
	v := column.New(schema.Text, rows)
	for i := range rows {
		if i%7 == 0 {
			v.AppendNull()
		} else {
			v.AppendString(strings.Repeat("abc"[i%3:][:1], width))
		}
	}
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{}}
	s, err := New(Config{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, s, &column.Batch{N: rows, Cols: []*column.Vector{v}})
	mustCommit(t, s, Commit{NextOffset: "1", Records: rows})
	var got column.Encoded
	for rows := range openRows(t, s, s.Snapshot()) {
		got = rows.Cols[0]
	}
	if size := len(got.Values.Data); size != 3*width {
		t.Errorf("the frame has %d bytes of strings", size)
	}
	plain := got.Flatten(0, rows)
	for i := range rows {
		if plain.IsNull(i) != v.IsNull(i) || string(plain.Bytes(i)) != string(v.Bytes(i)) {
			t.Fatalf("row %d differs", i)
		}
	}
}

func TestFirstRowTakesLittleMemory(t *testing.T) {
	for _, typ := range []schema.Type{schema.Numeric, schema.Interval, schema.Float64, schema.Int64, schema.Text} {
		table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "c", Type: typ}}}, Config: &schema.TableConfig{}}
		s, err := New(Config{Table: table})
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, s, &column.Batch{N: 1, Cols: []*column.Vector{column.NewConst(column.Value{Type: typ}, 1).Flatten()}})
		mustAppend(t, s, &column.Batch{N: 1, Cols: []*column.Vector{column.NewConst(column.NullValue(typ), 1).Flatten()}})
		if s.Bytes() > 1<<10 {
			t.Errorf("one value and one NULL of type %v take %d bytes", typ, s.Bytes())
		}
	}
}

func TestRepeatedLongStringsKeepTheirDictionary(t *testing.T) {
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{}}
	for repeats, want := range map[int]bool{1: false, 40: true} {
		rows := column.Encoded{N: segment.BlockRows, Values: column.New(schema.Text, 0), IDs: make([]uint32, repeats)}
		rows.Values.AppendString(strings.Repeat("x", 1<<20))
		for len(rows.IDs) < rows.N {
			rows.IDs = append(rows.IDs, uint32(rows.Values.N))
			rows.Values.AppendString(strconv.Itoa(len(rows.IDs)))
		}
		s, err := New(Config{Table: table})
		if err == nil {
			err = s.AppendRuns(rows.N, []column.Encoded{rows})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := s.cols[0].raw == nil; got != want {
			t.Errorf("%d repeats: the column keeps its dictionary: %t", repeats, got)
		}
		unique := column.New(schema.Text, 0)
		for i := range segment.BlockRows {
			unique.AppendString(strings.Repeat("y", 200) + strconv.Itoa(i))
		}
		if err := s.Append(&column.Batch{N: unique.N, Cols: []*column.Vector{unique}}); err != nil || s.cols[0].raw == nil {
			t.Errorf("%d repeats: the column keeps its dictionary although unique values outweigh the repeats (error: %v)", repeats, err)
		}
	}
}

// No account covers the garbage that a buffer leaves behind when it grows step by step.
func TestStringsOfAFrameAreAllocatedOnce(t *testing.T) {
	const distinct, width = 500, 4000
	v := column.New(schema.Text, 0)
	for i := range 4 * distinct {
		v.AppendString(fmt.Sprintf("%0*d", width, i/4))
	}
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{}}
	s, err := New(Config{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, s, &column.Batch{N: v.N, Cols: []*column.Vector{v}})
	mustCommit(t, s, Commit{NextOffset: "1", Records: uint64(v.N)})
	view, rows := s.Snapshot(), new(Rows)
	before := testutil.AllocatedBytes()
	err = view.ReadRows(0, v.N, rows)
	allocated := testutil.AllocatedBytes() - before
	if err != nil || rows.Cols[0].Values.N != distinct {
		t.Fatalf("got a dictionary of %d strings, and error %v", rows.Cols[0].Values.N, err)
	}
	if allocated > 2*distinct*width && !testutil.RaceEnabled { // with the race detector, slices.Grow allocates twice
		t.Errorf("allocated %d bytes for %d bytes of strings", allocated, distinct*width)
	}
}
