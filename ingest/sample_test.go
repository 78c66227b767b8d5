package ingest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// countedSource has partitions with the given numbers of records. Each record names its partition.
type countedSource struct {
	ingest.Source
	records []int
}

func (s countedSource) Partitions(context.Context) ([]ingest.Partition, error) {
	parts := make([]ingest.Partition, len(s.records))
	for i := range parts {
		parts[i].ID = uint32(i)
	}
	return parts, nil
}

func (countedSource) Bounds(context.Context, uint32) (earliest, end ingest.Offset, err error) {
	return "0", "1", nil
}

func (s countedSource) Open(_ context.Context, partition uint32, _ ingest.Position) (ingest.Reader, error) {
	b := &ingest.RawBatch{Next: "1"}
	for range s.records[partition] {
		b.Records = append(b.Records, ingest.Record{Value: fmt.Appendf(nil, "%03d", partition)})
	}
	return oneBatch{b}, nil
}

type oneBatch struct{ batch *ingest.RawBatch }

func (b oneBatch) LastResponse() time.Time { return time.Now() }

func (b oneBatch) Fetch(context.Context) (*ingest.RawBatch, error) { return b.batch, nil }
func (oneBatch) Close() error                                      { return nil }

func TestSampleCoversAllPartitions(t *testing.T) {
	f := func(records []int, most, bytes int, want []int) {
		t.Helper()
		sample, err := ingest.Sample(t.Context(), countedSource{records: records}, most, bytes)
		counts := map[string]int{}
		for _, r := range sample {
			counts[string(r)]++
		}
		for i, n := range want {
			if got := counts[fmt.Sprintf("%03d", i)]; got != n || err != nil {
				t.Errorf("%v: %d records of partition %d, want %d (error %v)", records, got, i, n, err)
			}
		}
	}
	f([]int{100, 100, 100}, 30, 1000, []int{10, 10, 10})
	f([]int{100, 0, 2}, 30, 1000, []int{28, 0, 2})
	f([]int{100, 100}, 30, 12, []int{2, 2})
	f([]int{100, 100}, 30, 1, []int{1, 0})
	many, two := make([]int, 50), make([]int, 50)
	for i := range many {
		many[i], two[i] = 200, 2
	}
	f(many, 100, 1000, two)
}
