package consume

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
)

// stopReporter reports to the controller that a partition has stopped at an offset gap, or has
// recovered. Only the consumer's goroutine uses it.
type stopReporter struct {
	env       *instance.Env
	tableName string
	seg       *pb.Segment

	healthy      bool      // the cluster state no longer shows the partition as stopped
	reportedStop bool      // the last successful report said that the partition had stopped
	reportedAt   time.Time // when the last report was sent
}

// reportStopped reports why the partition has stopped.
func (s *stopReporter) reportStopped(ctx context.Context, why error) {
	if s.send(ctx, why.Error()) {
		s.healthy, s.reportedAt = false, time.Time{} // bypass the rate limit, so that a recovery is reported immediately
	}
}

// reportHealthy withdraws any earlier report, trying at most once per streams.GapRecheck.
func (s *stopReporter) reportHealthy(ctx context.Context) {
	if !s.healthy && time.Since(s.reportedAt) > streams.GapRecheck {
		s.healthy = s.send(ctx, "") && !s.stoppedElsewhere()
	}
}

// stoppedElsewhere reports whether another replica has reported the partition as stopped. This
// replica cannot withdraw that report while the other replica exists.
func (s *stopReporter) stoppedElsewhere() bool {
	t := s.env.View.State().Tables[s.seg.TableId]
	by := ""
	if t != nil {
		by = t.Partitions[s.seg.Partition].GetStop().GetInstance()
	}
	return by != "" && by != s.env.Instance.Id
}

// send records in the cluster state why the partition has stopped, or clears the stop if why
// is "". It skips redundant reports and returns true on success.
func (s *stopReporter) send(ctx context.Context, why string) bool {
	t := s.env.View.State().Tables[s.seg.TableId]
	if t == nil || !s.reportedStop && t.Partitions[s.seg.Partition].GetStop().GetReason() == why {
		return t != nil
	}
	s.reportedAt = time.Now()
	tctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
	defer cancel()
	_, err := s.env.Controller.StopPartition(tctx, &pb.StopPartitionRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, Segment: s.seg.Name, Reason: why,
	})
	if err != nil {
		s.env.Log.Warn("could not report partition status to the controller", "table", s.tableName, "partition", s.seg.Partition, "err", err)
		return false
	}
	s.reportedStop = why != ""
	return true
}
