package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// DefaultWholeCommits is how many commits of temporal tables the state keeps whole at least.
const DefaultWholeCommits = 20_000

// runCommits is how many old commits become a run.
const runCommits = 4096

// keepCommits has old commits leave the state, as long as this controller leads.
func (c *Controller) keepCommits(ctx context.Context) {
	for sleep(ctx, ctx, min(jobPeriod, c.cfg.Lease/4)) {
		if err := c.archiveCommits(ctx, c.cfg.WholeCommits); err != nil && ctx.Err() == nil {
			c.log.Warn("could not archive old commits", "err", err)
			sleep(ctx, ctx, loadsPeriod)
		}
	}
}

// archiveCommits puts runs in the place of old commits, of which some stay whole. Their records are in the deep store before: who is
// stopped in between leaves an object that the next one writes again, for its name follows from the commits.
func (c *Controller) archiveCommits(ctx context.Context, keep int) error {
	for {
		before, list := c.State().OldCommits(min(runCommits, keep), keep)
		if len(list) == 0 {
			return nil
		}
		if err := c.allKnowHorizons(); err != nil {
			return err
		}
		run, records, err := api.PackCommits(before, list)
		if err != nil {
			return err
		}
		cmd := &pb.ArchiveCommits{Run: run, Records: records}
		if deep := c.cfg.DeepStore; deep != nil {
			run.Object, cmd.Records = commitsKey(c.State().ClusterID, run), nil
			if err := deep.Put(ctx, run.Object, bytes.NewReader(records), int64(len(records))); err != nil {
				return fmt.Errorf("%s: %w", run.Object, err)
			}
			if err := ctx.Err(); err != nil { // another one leads
				return err
			}
		}
		if _, err := c.propose(ctx, &pb.Command{Body: &pb.Command_ArchiveCommits{ArchiveCommits: cmd}}); err != nil {
			return err
		}
	}
}

// commitsKey names the object with the records of a run by its commits, and by their hash.
func commitsKey(cluster string, r *pb.CommitRun) string {
	return fmt.Sprintf("commits/%s/%016x-%016x-%x", cluster, r.First, r.Last, r.Hash[:8])
}

// ReadCommits implements api.Controller.
func (c *Controller) ReadCommits(ctx context.Context, r *pb.CommitRecordsRequest) (*pb.CommitRecords, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	run, records := c.State().CommitRecords(r.GetFirst())
	switch {
	case run == nil: // the one who asks may know more
		return nil, api.Errorf(http.StatusServiceUnavailable, "no archive of old commits begins with commit %d", r.GetFirst())
	case run.Object == "":
		return &pb.CommitRecords{First: run.First, Data: records}, nil
	case c.cfg.DeepStore == nil:
		return nil, api.Errorf(http.StatusServiceUnavailable, "cannot read archived commits: this controller has no deep store (--deep-store)")
	}
	in, err := c.cfg.DeepStore.Get(ctx, run.Object)
	if err == nil {
		defer in.Close()
		records, err = io.ReadAll(in)
	}
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return nil, notFound("%s is missing from the deep store", run.Object)
	case err != nil:
		return nil, api.Errorf(http.StatusServiceUnavailable, "%s: %v", run.Object, err)
	}
	return &pb.CommitRecords{First: run.First, Data: records}, nil
}
