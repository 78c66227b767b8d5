package consume

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/streams"
)

var oneColumn = &schema.Table{Name: "t", Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int32}}}}

// consumerAt returns a consumer of an empty segment that starts at record from.
func consumerAt(t *testing.T, from int) *Consumer {
	t.Helper()
	seg := &pb.Segment{FirstSeq: uint64(from), StartOffset: fmt.Appendf(nil, "%09d", from)}
	live, err := mutable.New(mutable.Config{Table: oneColumn, FirstSeq: seg.FirstSeq, StartOffset: string(seg.StartOffset)})
	if err != nil {
		t.Fatal(err)
	}
	return &Consumer{progress: &streams.Progress{}, appender: appender{table: oneColumn, live: live, seg: seg, next: ingest.Offset(seg.StartOffset)}}
}

// read appends records [from, to), each with its number as its value.
func (c *Consumer) read(t *testing.T, from, to int) {
	t.Helper()
	v := column.New(schema.Int32, 0)
	for i := from; i < to; i++ {
		v.Append(column.Value{Type: schema.Int32, I: int64(i)})
	}
	at := func(i int) ingest.Offset { return ingest.Offset(fmt.Sprintf("%09d", from+i)) }
	b := &ingest.RawBatch{Records: make([]ingest.Record, to-from), Offset: at, Next: at(to - from)}
	c.out.Rows = column.Batch{N: v.N, Cols: []*column.Vector{v}}
	marks := c.marks(b)
	if err := c.live.Append(&c.out.Rows); err != nil {
		t.Fatal(err)
	}
	c.markProposals(b)
	if err := c.live.Commit(mutable.Commit{NextOffset: string(b.Next), Records: uint64(v.N), Marks: marks}); err != nil {
		t.Fatal(err)
	}
	c.next = b.Next
}

// A segment that starts with rows consumed past the previous segment's end must be identical to one
// read from the stream, so that the checksums of all replicas match.
func TestCarryOverMatchesReplay(t *testing.T) {
	const end, rows = 40_000, 250_000
	c := consumerAt(t, 0)
	for from := 0; from < rows; from += 10_000 {
		if from == 20_000 || from == end {
			c.recordProposal()
		}
		c.read(t, from, from+10_000)
	}
	again := consumerAt(t, end)
	again.read(t, end, rows)
	won, err := c.truncate(&pb.Segment{EndOffset: again.seg.StartOffset, Rows: end, Records: end})
	if err != nil {
		t.Fatal(err)
	}
	left := c.carryOver(won.Position(), again.seg)
	if left == nil {
		t.Fatal("no rows were carried over")
	}
	raw := *oneColumn
	raw.Config = &schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: []string{"n"}}}
	if !left.fits(oneColumn) || left.fits(&raw) {
		t.Error("rows must be carried over only while the table's encodings stay the same")
	}
	next := consumerAt(t, end)
	if err := left.moveTo(next.live); err != nil {
		t.Fatal(err)
	}
	if got, want := next.live.Snapshot().Position(), again.live.Snapshot().Position(); !reflect.DeepEqual(got, want) {
		t.Errorf("position %+v, want %+v", got, want)
	}
	var got mutable.Rows
	if err := next.live.Snapshot().ReadRows(0, rows-end, &got); err != nil {
		t.Fatal(err)
	}
	for i, n := range got.Cols[0].Values.Int32s {
		if int(n) != end+i {
			t.Fatalf("row %d is %d", i, n)
		}
	}
	again.seg.SchemaVersion = 1
	if c.carryOver(won.Position(), again.seg) != nil {
		t.Error("rows were carried over across a schema change")
	}
}
