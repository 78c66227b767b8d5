package clusterstate

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestSegmentTimes(t *testing.T) {
	day := schema.TimeFormat{Kind: schema.FormatEpoch, Unit: schema.UnitDays, Size: 1}
	f := func(name string, field schema.Field, seg *pb.Segment, want int64, ok bool) {
		t.Helper()
		field.Name = "ts"
		def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{field}}, Config: &schema.TableConfig{TimeColumn: "ts"}}
		if _, got, has := SegmentTimes(def, seg); got != want || has != ok {
			t.Errorf("%s: %d %v, want %d %v", name, got, has, want, ok)
		}
	}
	seg := &pb.Segment{HasTime: true, MaxTime: 20000, EndedMicros: 5}
	f("timestamp", schema.Field{Type: schema.Timestamp}, seg, 20000, true)
	f("days", schema.Field{Type: schema.Int64, Format: day}, seg, 20000*86400*1e6, true)
	f("nanoseconds", schema.Field{Type: schema.Int64, Format: schema.TimeFormat{Kind: schema.FormatEpoch, Unit: schema.UnitNanos}}, seg, 20, true)
	f("far future", schema.Field{Type: schema.Int64, Format: day}, &pb.Segment{HasTime: true, MaxTime: 1 << 60}, math.MaxInt64, true)
	f("far past", schema.Field{Type: schema.Int64, Format: day}, &pb.Segment{HasTime: true, MaxTime: -1 << 60}, math.MinInt64, true)
	f("text", schema.Field{Type: schema.Text, Format: schema.TimeFormat{Kind: schema.FormatSimpleDate}}, seg, 0, false)
	f("no rows", schema.Field{Type: schema.Timestamp}, &pb.Segment{EndedMicros: 7}, 0, false)
}
