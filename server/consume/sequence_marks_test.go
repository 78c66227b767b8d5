package consume

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// A segment's offset-to-row mappings (sequence marks) do not depend on how records are batched.
func TestMarksDependOnRecords(t *testing.T) {
	table := &schema.Table{Name: "t", Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int32}}}}
	f := func(batch int, rowsOf func(record int) int, want ...segment.SeqMark) {
		t.Helper()
		live, err := mutable.New(mutable.Config{Table: table, FirstSeq: 100, StartOffset: "0"})
		if err != nil {
			t.Fatal(err)
		}
		c := &appender{live: live, seg: &pb.Segment{FirstSeq: 100}}
		for from := 0; from < 150_000; from += batch {
			b := &ingest.RawBatch{Records: make([]ingest.Record, batch), Offset: func(i int) ingest.Offset { return ingest.Offset(fmt.Sprint(from + i)) }}
			c.out.RecordRows, c.out.Rows.N = nil, 0
			for i := range batch {
				c.out.RecordRows = append(c.out.RecordRows, uint32(rowsOf(from+i)))
				c.out.Rows.N += rowsOf(from + i)
			}
			if c.out.Rows.N == batch {
				c.out.RecordRows = nil
			}
			marks := c.marks(b)
			v := column.New(schema.Int32, 0)
			v.Resize(c.out.Rows.N)
			if err := live.Append(&column.Batch{N: v.N, Cols: []*column.Vector{v}}); err != nil {
				t.Fatal(err)
			}
			if err := live.Commit(mutable.Commit{Marks: marks}); err != nil {
				t.Fatal(err)
			}
		}
		want = append([]segment.SeqMark{{Offset: "0", Seq: 100}}, want...)
		if got := live.Metadata().SeqMarks; !reflect.DeepEqual(got, want) {
			t.Errorf("batches of %d: %v, want %v", batch, got, want)
		}
	}
	one := func(int) int { return 1 }
	for _, batch := range []int{50, 65_536, 30_000, 150_000} {
		f(batch, one, segment.SeqMark{Offset: "65536", Seq: 65_636}, segment.SeqMark{Offset: "131072", Seq: 131_172})
	}
	// Records 0, 3, 6, … decode to two rows each. All other records decode to no rows.
	third := func(i int) int { return max(0, 2-2*(i%3)) }
	for _, batch := range []int{50, 75_000} {
		f(batch, third, segment.SeqMark{Offset: "98302", Seq: 65_636})
	}
}
