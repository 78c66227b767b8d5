package minion

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

type emptyMetadataSegment struct{ segment.Segment }

func (emptyMetadataSegment) Metadata() *segment.Metadata { return &segment.Metadata{} }

// An aborted re-ingestion leaves unused row numbers after the segment that is marked with Reread.
func TestMergeKeepsRereadOfLastInput(t *testing.T) {
	w := &Work{Attempt: &pb.SubtaskAttempt{Table: &pb.Table{Name: "t", Type: "REALTIME"}}}
	input := build.MergeInput{Segment: emptyMetadataSegment{}}
	seg, _ := w.mergedMetadata([]*pb.Segment{{Reread: 3}, {Sequence: 1, Reread: 7}}, []build.MergeInput{input, input})
	if seg.Reread != 7 {
		t.Errorf("Reread is %d, want 7", seg.Reread)
	}
}

func TestMergeableInputs(t *testing.T) {
	f := func(wantInputs int, wantSize int64, inputs ...build.PlainSizes) {
		t.Helper()
		n, total := mergeableInputs(inputs, 100)
		if size := total.LargestWith(nil); n != wantInputs || size != wantSize {
			t.Errorf("%v: %d inputs of size %d, want %d of size %d", inputs, n, size, wantInputs, wantSize)
		}
	}
	f(2, 100, build.PlainSizes{1: 40}, build.PlainSizes{1: 60}, build.PlainSizes{1: 1})
	f(2, 90, build.PlainSizes{1: 80}, build.PlainSizes{1: 5, 2: 90}) // columns are loaded one at a time
	f(1, 500, build.PlainSizes{1: 500}, build.PlainSizes{1: 1})
	f(1, 1, build.PlainSizes{1: 1}, build.PlainSizes{2: 500})
	f(2, 0, build.PlainSizes{}, build.PlainSizes{})
}

func TestMergeWaitsForStatements(t *testing.T) {
	f := func(statementBytes int64, runTime, wantWait time.Duration, wantCanceled bool) {
		testutil.Bubble(t, func(t *testing.T) {
			pool, canceled := resource.NewPool(1000), false
			var statement *resource.Account
			statement = pool.Open(nil, 0, func(error) {
				canceled = true
				statement.Close()
			})
			if err := statement.Reserve(statementBytes); err != nil {
				t.Fatal(err)
			}
			defer time.AfterFunc(runTime, statement.Close).Stop()
			began := time.Now()
			defer holdAfterStatements(t.Context(), pool, 900)()
			if waited := time.Since(began).Truncate(time.Second); waited != wantWait || canceled != wantCanceled || pool.Used() < 750 {
				t.Errorf("a statement with %d bytes for %v: waited for %v, canceled %t, %d bytes used", statementBytes, runTime, waited, canceled, pool.Used())
			}
		})
	}
	f(200, time.Hour, 0, false)
	f(500, time.Minute, time.Minute, false)
	f(500, time.Hour, maxStatementWait, true)
}
