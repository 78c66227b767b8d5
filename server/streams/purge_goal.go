package streams

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// purgeGoal is the end of a partition, as the stream reported it after this server had learned of a purge. A
// reader that reaches it has all records that precede the purge.
type purgeGoal struct {
	job     uint64        // the purge's number; 0 if there is no goal
	end     ingest.Offset // "" if the source cannot count the records up to its end
	askedAt time.Time     // when the stream had answered
}

// pushLatency is the assumed network delay of a response that Kinesis pushes. Such a response has no request time.
const pushLatency = time.Second

// SetPurge sets the job number of the table's open purge, or 0.
func (s *Stream) SetPurge(job uint64) {
	if s.purge.Swap(job) < job {
		s.RequestDiscovery()
	}
}

// setPurgeGoals gives each reader a goal for a purge. The next poll retries those that fail.
func (s *Stream) setPurgeGoals(ctx context.Context, src ingest.Source, job uint64) {
	ctx, cancel := context.WithTimeout(ctx, lagProbeTimeout)
	defer cancel()
	for _, p := range s.Tracked() {
		if !schema.IsWritePartition(p.Partition) {
			p.setPurgeGoal(ctx, src, job)
		}
	}
}

func (p *Progress) setPurgeGoal(ctx context.Context, src ingest.Source, job uint64) {
	p.mu.Lock()
	known := p.goal.job >= job
	p.mu.Unlock()
	if known {
		return
	}
	first, end, err := src.Bounds(ctx, p.Partition)
	if err != nil {
		return
	}
	if src.Distance(first, end) < 0 {
		end = ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.goal = purgeGoal{job: job, end: end, askedAt: time.Now()}
}

// hasReachedGoal reports whether the sink has all records up to p.goal. Fetches without a batch never prove that.
// A reader that has stopped or has had no later response does not count, because its offsets may belong to
// a stream that has been truncated or recreated. The caller holds p.mu.
func (p *Progress) hasReachedGoal() bool {
	switch r := &p.report; {
	case !Fetching(r.State):
		return false
	case p.goal.end == "":
		return clusterstate.AtStreamEnd(r.LagRecords, r.LagMillis) && p.asOf.Sub(p.goal.askedAt) > pushLatency
	}
	return p.readTo >= p.goal.end && p.asOf.After(p.goal.askedAt)
}
