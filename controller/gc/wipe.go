package gc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// After a purge, copies of the rows can remain in files that tables share: the block objects in
// the deep store, the Raft log, its snapshots and the archived cluster state. During a wipe job, every
// instance cleans its own files and the leader waits for their reports. An instance records its
// completion only in memory, so it repeats the cleanup if it restarts.

// WipeTimeout is how long a wipe waits for an unresponsive instance.
const WipeTimeout = clusterstate.UploadLeaseTime

// wipeProgress lists the instances and files that a wipe job is still waiting for.
type wipeProgress struct {
	Waiting []string `json:"waitingFor"`
}

// WipeStep advances a wipe job, which removes leftover copies of purged rows from shared files. The
// job is done when all controllers, servers and brokers have reported completion and the deep
// store is clean. WipeStep is a jobs.StepFunc.
func (c *Collector) WipeStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	var all []string
	for _, m := range c.Cluster.Node.Members() {
		all = append(all, m.ID)
	}
	for in := range st.Instances() {
		// A broker has no files, and gives up its uploads when it is cut off (blockstore.ErrLapsed).
		mayUpload := in.Role == pb.Role_ROLE_BROKER && c.Liveness.Leases.SinceHeartbeat(in.Id) <= WipeTimeout
		if mayUpload || in.Role == pb.Role_ROLE_SERVER && !in.Removed && !lookup.NeverStarted(in) {
			all = append(all, in.Id)
		}
	}
	observed, next := c.Liveness.Observe(ctx), &pb.AdvanceJob{Total: uint64(len(all))}
	for _, id := range all {
		// Only an operator may delete these files, because they can be the last copy of committed rows.
		if problem, ok := observed[id].Heartbeat.GetHealth()[clusterstate.DiscardedHealth]; ok {
			next.Status, next.Error = pb.JobStatus_JOB_FAILED, fmt.Sprintf("%s may still hold purged rows: %s", id, problem)
			return next, nil
		}
	}
	waiting := slices.DeleteFunc(all, func(id string) bool { return observed[id].Heartbeat.GetWiped() >= job.Number })
	for _, id := range waiting {
		if c.Liveness.Leases.SinceHeartbeat(id) > WipeTimeout {
			next.Status, next.Error = pb.JobStatus_JOB_FAILED, fmt.Sprintf(
				"%s is unavailable, and its disk may still hold purged rows: start or remove it and retry", id)
		}
	}
	if len(waiting) == 0 {
		c.settledUploads.Store(job.Number)
	}
	if next.Total++; c.Archive.LastArchiveWipe() < job.Number {
		waiting = append(waiting, "the state in the deep store")
	}
	if next.Total++; c.wipedBlocks.Load() < job.Number {
		waiting = append(waiting, "the written rows in the deep store")
	}
	if next.Total++; hasPendingOwnerlessFiles(st, job) {
		waiting = append(waiting, "the files of deleted backups and tables")
	}
	if next.Done = next.Total - uint64(len(waiting)); len(waiting) == 0 {
		if err := c.finishWipe(ctx, st, next); err != nil {
			return nil, err
		}
	}
	var err error
	next.Progress, err = json.Marshal(wipeProgress{waiting})
	if next.Status == pb.JobStatus_JOB_STATUS_UNSPECIFIED && string(next.Progress) == string(job.Progress) {
		return nil, err
	}
	return next, err
}

// finishWipe sets the outcome of a wipe job that every instance has completed. The job fails if
// another cluster shares the deep store, because purges do not delete files that the other cluster
// refers to.
func (c *Collector) finishWipe(ctx context.Context, st *state.State, next *pb.AdvanceJob) error {
	next.Status = pb.JobStatus_JOB_DONE
	others, err := archive.OtherClusters(ctx, c.DeepStore, st.ClusterID)
	if err != nil {
		return fmt.Errorf("could not list the clusters in the deep store: %w", err)
	}
	if len(others) > 0 {
		next.Status = pb.JobStatus_JOB_FAILED
		next.Error = fmt.Sprintf("purged rows may remain in files that are kept for other clusters in the deep store (%s): "+
			"if those clusters no longer exist, delete their directories under state/, run OrphanDeletionTask and retry", strings.Join(others, ", "))
		return nil
	}
	return objstore.Scan(ctx, c.DeepStore, clusterstate.BlockObjectPrefix, "", func(info objstore.Info) (skipTo string) {
		o, ok := clusterstate.ParseBlockObject(info.Key)
		if !ok {
			return ""
		}
		if isForeign(st, o) {
			next.Status = pb.JobStatus_JOB_FAILED
			next.Error = fmt.Sprintf("purged rows may remain in %s, which another cluster has left behind: "+
				"run OrphanDeletionTask with a short olderThan and retry", blockDir(o.Cluster))
		}
		return objstore.EndOf(blockDir(o.Cluster))
	})
}

// hasPendingOwnerlessFiles reports whether files of dropped tables or deleted backups are still awaiting
// deletion from the deep store. Purge jobs do not wait for such files. Files that were released after the wipe began do not count,
// because a busy cluster always has some. Servers delete their own copies before they report the wipe.
func hasPendingOwnerlessFiles(st *state.State, wipe *pb.Job) bool {
	return slices.ContainsFunc(erasedFiles(st), func(file *pb.ReleasedFile) bool { return file.Index <= wipe.Number })
}

// erasedFiles returns the released files that must be deleted regardless of the restore window.
func erasedFiles(st *state.State) []*pb.ReleasedFile {
	if !IsErasing(st) {
		return nil
	}
	erased := st.Erasing()
	return slices.DeleteFunc(slices.Collect(st.ReleasedFiles()), func(file *pb.ReleasedFile) bool { return !erased(file.TableId) })
}

// IsErasing reports whether a purge or wipe job is in progress. Such jobs cannot finish until files
// have been deleted.
func IsErasing(st *state.State) bool {
	for job := range st.Jobs() {
		if (job.Kind == clusterstate.JobPurge || job.Kind == clusterstate.JobWipe) && state.JobOpen(job) {
			return true
		}
	}
	return false
}

// RunLogWiper deletes the old entries of the local Raft log whenever a wipe job runs, because they
// may contain purged rows. It first rotates the log to a new file. It deletes the old files at least
// one jobs.Period later, which gives followers time to replicate their entries, and only once those
// are archived, because the restore window would have a hole otherwise. It returns at shutdown.
func (c *Collector) RunLogWiper() {
	var sealed struct{ job, index uint64 }
	for c.Cluster.Sleep(c.Ctx, jobs.Period) {
		var err error
		switch job := clusterstate.RunningWipeJob(c.Cluster.State().Jobs()).GetNumber(); {
		case job <= c.wipedLog.Load():
		case job > sealed.job:
			if sealed.index, err = c.Cluster.Node.Seal(); err == nil {
				sealed.job = job
			}
		case c.leaderHasArchived(sealed.index):
			if err = c.Cluster.Node.Wipe(sealed.index); err == nil {
				c.wipedLog.Store(sealed.job)
			}
		}
		if err != nil && !errors.Is(err, raft.ErrNotYet) && c.Ctx.Err() == nil {
			c.Log.Warn("could not wipe purged data from the Raft log; retrying", "err", err)
		}
	}
}

// leaderHasArchived reports whether the log is archived up to an index. Followers need to know too,
// because any of them may have to write the next journal.
func (c *Collector) leaderHasArchived(index uint64) bool {
	// Raft barriers and no-ops are never archived, so wait only for the last command up to the index.
	for ; ; index-- {
		term, stamped := c.Cluster.Node.Entry(index)
		if term == 0 {
			return true // the log has no command up to the index
		}
		if !stamped.IsZero() {
			break
		}
	}
	ctx, cancel := context.WithTimeout(c.Ctx, c.Lease)
	defer cancel()
	status, err := c.Liveness.Status(ctx)
	return err == nil && index <= status.ArchivedIndex
}

// LastLogWipe returns the number of the last wipe job for which this controller has removed purged
// rows from its Raft log.
func (c *Collector) LastLogWipe() uint64 { return c.wipedLog.Load() }
