package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
)

// agreeOnFirstRecord reports whether the consumer may append b. If the start offset does not identify the segment's
// first record, the cluster state must do so before any row is visible. Replicas then have the same rows, and a consumer
// that reads the segment again notices expired records. The record is chosen only after it has been fetched, because
// the oldest record of a stream can expire at any moment.
func (c *Consumer) agreeOnFirstRecord(ctx context.Context, b *ingest.RawBatch) bool {
	if b.StartMark == "" || c.mark != "" {
		return true
	}
	proposeCtx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	res, err := c.env.Controller.EndSegment(proposeCtx, &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.env.Instance.Id, Segment: c.seg.Name,
		Reason: clusterstate.ReasonFirstRecord, EndMark: b.StartMark, TimeMicros: time.Now().UnixMicro(),
	})
	switch c.mark = res.GetEnded().GetStartMark(); {
	case err != nil:
		c.reader.Unread(b)
		c.progress.SetState(streams.ConsumerRetrying, fmt.Errorf("waiting for the controller: %w", err))
		c.reader.Sleep(ctx, time.Second)
	case c.mark == b.StartMark, c.mark == "" && c.completion.catchingUp():
		return true
	case c.mark == "": // the segment has ended without records, so b belongs to the next one
		c.reader.Unread(b)
		c.NotifyEnded(res.Ended)
	default:
		c.reader.Close() // it reopens at the record that another replica has chosen
	}
	return false
}
