package state

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// TestMemoryOfSegments limits the memory that the state uses per serialized segment, for a table
// with 20 columns and two replicas. ALLUVIUM_SEGMENTS overrides the number of segments.
func TestMemoryOfSegments(t *testing.T) {
	n, _ := strconv.Atoi(os.Getenv("ALLUVIUM_SEGMENTS"))
	n = max(n, 20_000)
	before := heap()
	s, err := FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Version: 1, Index: 1, ClusterId: "c"}}})
		for i := range n {
			name := fmt.Sprintf("table_%04d__0__%d__20260115T101112.123Z", i/1000, i)
			replicas := []string{fmt.Sprintf("Server_10.0.0.%d_8098", i%250), fmt.Sprintf("Server_10.0.1.%d_8098", i%249)}
			seg := &pb.Segment{
				Name:            name,
				TableId:         uint32(i/1000) + 1,
				Sequence:        uint64(i),
				Status:          pb.SegmentStatus_SEGMENT_DURABLE,
				Replicas:        replicas,
				Serving:         replicas,
				Rows:            1_000_000,
				Records:         1_000_000,
				Crc:             uint32(i) * 7919,
				Bytes:           1e8,
				CreatedMicros:   1.7e15,
				EndedMicros:     1.7e15,
				CommittedMicros: 1.7e15,
				RowSum:          1 << 60,
				Uri:             "s3://bucket/cluster/segments/" + name[:10] + "/" + name + "-01234567.seg",
				HasTime:         true,
				MinTime:         1.7e12,
				MaxTime:         1.7e12,
				ColumnStats:     make([]byte, 500),
			}
			if !yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: segmentChange(seg)}}) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	each := (heap() - before) / uint64(n)
	t.Logf("%d segments take %d bytes each", s.NumSegments(), each)
	if each > 1400 {
		t.Errorf("a segment takes %d bytes", each)
	}
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
