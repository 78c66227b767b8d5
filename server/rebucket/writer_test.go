package rebucket

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

func TestWriterLimitsTheMemoryOfBuilds(t *testing.T) {
	const rows, rowBytes, maxBytes = 500, 10_000, 1 << 20
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}}
	stored := 0
	w := &Writer{
		Table: &pb.Table{}, MaxBytes: maxBytes,
		Config: func(_ *pb.Segment, meta *segment.Metadata) (build.Config, error) {
			return build.Config{Table: def, Meta: meta}, nil
		},
		Store: func(b *build.Builder, _ build.Config, _ *pb.Segment) error {
			if stored += b.Rows(); b.PeakBytes() > 2*maxBytes+10*rowBytes {
				return fmt.Errorf("a build takes %d bytes", b.PeakBytes())
			}
			return nil
		},
	}
	w.start()
	for i := range rows {
		value := column.NewConst(column.TextValue(fmt.Sprintf("%*d", rowBytes, i)), 1).Flatten()
		if err := w.add(0, 0, &column.Batch{N: 1, Cols: []*column.Vector{value}}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.flushAll(); err != nil || stored != rows {
		t.Errorf("stored %d of %d rows; error: %v", stored, rows, err)
	}
}

func TestWriterLimitsTheColumnsOfAllBuckets(t *testing.T) {
	def := &schema.Table{Schema: &schema.Schema{}}
	for i := range 100 {
		def.Schema.Fields = append(def.Schema.Fields, schema.Field{ID: uint32(i + 1), Name: fmt.Sprint("c", i), Type: schema.Text})
	}
	for lastBucket, fits := range map[uint32]bool{1: true, 127: false} {
		w := &Writer{
			Table: &pb.Table{LastBucket: lastBucket}, MaxBytes: 1 << 20, MaxBuilderBytes: 4 << 20,
			Config: func(_ *pb.Segment, meta *segment.Metadata) (build.Config, error) {
				return build.Config{Table: def, Meta: meta}, nil
			},
		}
		w.start()
		if _, err := w.segmentFor(0, 0); (err == nil) != fits {
			t.Errorf("%d buckets: got error %v", lastBucket+1, err)
		}
	}
}
