package streams

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// backlogInPartitionOne is a stream whose other partitions are empty.
type backlogInPartitionOne struct{ ingest.Source }

func (backlogInPartitionOne) ParseOffset(text string) (ingest.Offset, error) {
	return ingest.Offset(text), nil
}

func (backlogInPartitionOne) Bounds(_ context.Context, partition uint32) (first, end ingest.Offset, err error) {
	if partition == 1 {
		return "0", "5", nil
	}
	return "0", "0", nil
}

func (backlogInPartitionOne) Distance(from, to ingest.Offset) int64 { return int64(to[0] - from[0]) }

func TestReaderWithoutABatchIsAtTheEndOnlyWithoutABacklog(t *testing.T) {
	for partition, want := range []bool{true, false} {
		p := &Progress{Partition: uint32(partition), asOf: time.Now()}
		p.report.State, p.report.OffsetText, p.report.LagRecords, p.report.LagMillis = ConsumerConsuming, "0", -1, -1
		if end, _ := p.AtEnd(time.Time{}); end {
			t.Errorf("partition %d is at its end before that has been checked", partition)
		}
		p.confirmIdleStart(t.Context(), backlogInPartitionOne{})
		if end, _ := p.AtEnd(time.Time{}); end != want {
			t.Errorf("partition %d: AtEnd returned %v, want %v", partition, end, want)
		}
	}
}
