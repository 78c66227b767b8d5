package feed

import (
	"context"
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// A failed send must return an error so that the reader stops. Otherwise the reader's next part
// would commit the offsets of the unsent rows, and those rows would be lost.
func TestNothingFollowsLostPart(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	at := &pb.StreamPosition{OffsetText: "1"}
	r := &blockSink{ctx: ctx, progress: new(streams.Progress), f: &feeder{session: &session{}}, at: at}
	if err := r.send(&feedPart{}, &advance{to: &pb.StreamPosition{OffsetText: "2"}}); !errors.Is(err, context.Canceled) || r.at != at {
		t.Errorf("error %v, at %v", err, r.at)
	}
}

// All rejected records are counted, but only a bounded number are retained.
func TestRejectedRecordsAreBounded(t *testing.T) {
	var all writelog.RejectedRecords
	for range 5 {
		all.Add(writelog.RejectedRecords{Count: 700, List: make([]segment.RowError, 700)})
	}
	if all.Count != 3500 || len(all.List) != mutable.MaxErrors {
		t.Errorf("%d rejected, %d kept", all.Count, len(all.List))
	}
}
