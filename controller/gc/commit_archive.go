package gc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// commitsPerRun is the number of consecutive commit records that are archived together as one run.
const commitsPerRun = 4096

// RunCommitArchiver periodically archives the old commit records of temporal tables until ctx is
// done. It runs on the leader.
func (c *Collector) RunCommitArchiver(ctx context.Context) {
	for c.Cluster.Sleep(ctx, min(jobs.Period, c.Lease/4)) {
		if err := c.ArchiveCommits(ctx, c.WholeCommits); err != nil && ctx.Err() == nil {
			c.Log.Warn("could not archive old commits", "err", err)
			c.Cluster.Sleep(ctx, loads.Period)
		}
	}
}

// ArchiveCommits archives old commit records in runs of consecutive commits, leaving at least the
// newest keep commits unarchived if they fit in CommitBytes. It uploads a run before it proposes the state change.
// The object key is deterministic, so a retry overwrites the object of an interrupted attempt.
func (c *Collector) ArchiveCommits(ctx context.Context, keep int) error {
	for {
		log, count, remaining := c.Cluster.State().CommitLog(), keep, keep
		if excess := log.ExcessCommits(c.CommitBytes); excess > 0 {
			count, remaining = excess, 1
		}
		list := log.OldCommits(min(commitsPerRun, count), remaining)
		if len(list) == 0 {
			return nil
		}
		run, records, err := clusterstate.PackCommits(list)
		if err != nil {
			return err
		}
		run.Object = commitsKey(c.Cluster.State().ClusterID, run)
		if err := c.DeepStore.Put(ctx, run.Object, bytes.NewReader(records), int64(len(records))); err != nil {
			return fmt.Errorf("%s: %w", run.Object, err)
		}
		if err := ctx.Err(); err != nil { // leadership was lost during the upload
			return err
		}
		if _, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ArchiveCommits{ArchiveCommits: &pb.ArchiveCommits{Run: run}}}); err != nil {
			return err
		}
	}
}

// commitsKey returns the deep store key for a run of archived commit records.
func commitsKey(cluster string, r *pb.CommitRun) string {
	return fmt.Sprintf("commits/%s/%016x-%016x-%x", cluster, r.First, r.Last, r.Hash[:8])
}

// ReadCommits implements api.Controller.
func (c *Collector) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	run := c.Cluster.State().CommitLog().RunAt(r.GetFirst())
	if run == nil {
		// Return a retryable error, because this controller's state may be older than the caller's.
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not find the commit archive that starts at commit %d", r.GetFirst())
	}
	records, err := recovery.ReadCommitRecords(ctx, c.DeepStore, run)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, apierr.NotFound("commit archive %s is missing from the deep store", run.Object)
	case err != nil:
		return nil, api.Errorf(http.StatusServiceUnavailable, "%s: %v", run.Object, err)
	}
	return &pb.CommitRecords{Data: records}, nil
}
