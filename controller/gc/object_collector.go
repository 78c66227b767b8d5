package gc

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// objectPollPeriod is how often the object collector checks whether it has work.
	objectPollPeriod = 500 * time.Millisecond
	// objectRetryDelay is the pause after the deep store has failed. Each maxDeletes failed deletions add as much,
	// up to maxObjectRetryDelay, because the next step repeats all of them.
	objectRetryDelay, maxObjectRetryDelay = 2 * time.Second, time.Minute
	// maxDeletes and maxBlockWipes limit the concurrent requests. A wipe holds objects in memory.
	maxDeletes, maxBlockWipes = 32, 8
	// maxFailedDeletes is the number of failed deletions that indicates an outage of the deep store.
	maxFailedDeletes = 1000
	// collectionsPerWindow is how often objects are collected during the length of the restore window.
	// Each collection reads an old state from the archive.
	collectionsPerWindow = 24
)

// objectCollector deletes the segment files, backup manifests and block objects (package blockstore)
// that no state in the restore window needs. It lives for one leadership term, so a new leader gives
// every writer a full lease time to reach it.
type objectCollector struct {
	*Collector
	marked bool
	// swept is when the previous sweep expired leases, and sweptIndex is the log index at that time.
	swept      time.Time
	sweptIndex uint64
	// collected is when the previous collection ended. blocksDue is set if leases were swept since.
	collected time.Time
	blocksDue bool
	// wipeJob is the latest wipe job that has made a collection due.
	wipeJob uint64
	// failedDeletes counts the failed deletions of the current step.
	failedDeletes int
}

// RunObjectCollector marks the deep store as this cluster's, and then deletes and wipes objects until
// ctx is done. It runs on the leader.
func (c *Collector) RunObjectCollector(ctx context.Context) {
	oc := &objectCollector{Collector: c, swept: time.Now(), sweptIndex: c.Cluster.State().Index}
	for failing := false; ; {
		pause, err := objectPollPeriod, oc.step(ctx)
		if err != nil {
			pause = min(objectRetryDelay*time.Duration(1+oc.failedDeletes/maxDeletes), maxObjectRetryDelay)
			oc.failedDeletes = 0
			if !failing && ctx.Err() == nil {
				c.Log.Warn("could not delete unneeded objects from the deep store; retrying", "err", err)
			}
		}
		if failing = err != nil; !c.Cluster.Sleep(ctx, pause) {
			return
		}
	}
}

func (oc *objectCollector) step(ctx context.Context) error {
	st := oc.Cluster.State()
	due := time.Since(oc.swept) >= clusterstate.UploadLeaseTime
	if !oc.marked || due {
		if err := blockstore.Mark(ctx, oc.DeepStore, st.ClusterID); err != nil {
			return err
		}
		oc.marked = true
	}
	if due {
		if err := oc.sweep(ctx); err != nil {
			return err
		}
	}
	return errors.Join(oc.deleteErased(ctx, st), oc.collectAndWipe(ctx, st))
}

// deleteErased deletes the released files that a purge or a wipe waits for.
func (oc *objectCollector) deleteErased(ctx context.Context, st *state.State) error {
	files := erasedFiles(st)
	if len(files) == 0 {
		return nil
	}
	if err := oc.awaitArchived(ctx, st); err != nil {
		return err
	}
	return oc.deleteFiles(ctx, files)
}

// collectAndWipe collects objects if that is due, and wipes the block objects once a wipe job is ready for that.
func (oc *objectCollector) collectAndWipe(ctx context.Context, st *state.State) error {
	job := clusterstate.RunningWipeJob(st.Jobs()).GetNumber()
	if job <= oc.wipedBlocks.Load() || job > min(oc.settledUploads.Load(), oc.Archive.LastArchiveWipe()) {
		return oc.collect(ctx)
	}
	// Collect first, so that the wipe need not read or judge objects that nothing needs.
	if oc.wipeJob != job {
		oc.wipeJob, oc.collected, oc.blocksDue = job, time.Time{}, true
	}
	failed := oc.collect(ctx)
	if oc.blocksDue && failed != nil {
		return failed
	}
	if err := oc.wipe(ctx); err != nil {
		return err
	}
	oc.wipedBlocks.Store(job)
	return failed
}

// sweep expires the leases from before the previous sweep. It appends nothing to the log of an idle
// cluster.
func (oc *objectCollector) sweep(ctx context.Context) error {
	st := oc.Cluster.State()
	committed, waiting, dir := st.BlockObjects(), st.HasRenewedUploads(), blockDir(st.ClusterID)
	err := objstore.Scan(ctx, oc.DeepStore, dir, firstLeased(st), func(o objstore.Info) (skipTo string) {
		if waiting = waiting || committed[o.Key] == nil && st.IsLeased(o.Key); waiting {
			return objstore.EndOf(dir)
		}
		return ""
	})
	if err == nil && waiting {
		_, err = oc.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ExpireUploads{ExpireUploads: &pb.ExpireUploads{Before: oc.sweptIndex}}})
	}
	if err == nil {
		oc.swept, oc.sweptIndex, oc.blocksDue = time.Now(), oc.Cluster.State().Index, true
	}
	return err
}

func blockDir(cluster string) string { return clusterstate.BlockObjectPrefix + cluster + "/" }

// firstLeased returns a key from which all of the cluster's block objects have a lease in st.
func firstLeased(st *state.State) string {
	return clusterstate.BlockObject{Cluster: st.ClusterID, Index: st.ExpiredBefore()}.Key()
}

// collect deletes what the oldest state in the restore window has stopped using, if that is due. No
// later state can start to use such an object.
func (oc *objectCollector) collect(ctx context.Context) (err error) {
	st := oc.Cluster.State()
	if time.Since(oc.collected) < st.RestoreWindow()/collectionsPerWindow {
		return nil
	}
	files, oldest := slices.Collect(st.ReleasedFiles()), st
	if len(files) == 0 && !oc.blocksDue {
		return nil
	}
	if err := oc.awaitArchived(ctx, st); err != nil {
		return err
	}
	if st.RestoreWindow() > 0 {
		if oldest, err = oc.readOldest(ctx, st.ClusterID, st.RestoreStart(oc.Now())); oldest == nil {
			return err
		}
	}
	err = oc.deleteFiles(ctx, slices.DeleteFunc(files, func(file *pb.ReleasedFile) bool { return file.Index > oldest.Index }))
	if oc.blocksDue {
		err = errors.Join(err, oc.deleteBlockObjects(ctx, oldest))
	}
	// The collection counts as done even if some objects could not be deleted. Retrying them sooner would
	// be costly, because every collection reads an old cluster state from the archive.
	oc.collected, oc.blocksDue = time.Now(), false
	return err
}

// readOldest returns the oldest state of a restore window that begins at start. It returns nil without an error
// while a wipe replaces the objects of the archive, because the oldest ones can then seem to be missing.
func (c *Collector) readOldest(ctx context.Context, cluster string, start time.Time) (*state.State, error) {
	wiped := c.Archive.LastArchiveWipe()
	rewriting := func() bool { return c.Archive.Wiping() || c.Archive.LastArchiveWipe() != wiped }
	if rewriting() {
		return nil, nil
	}
	oldest, err := archive.ReadOldest(ctx, c.DeepStore, cluster, start)
	if err != nil || rewriting() {
		return nil, err
	}
	return oldest, nil
}

// deleteFiles deletes released files, and then removes their records from the state.
func (oc *objectCollector) deleteFiles(ctx context.Context, files []*pb.ReleasedFile) (failed error) {
	for part := range slices.Chunk(files, maxSegmentsPerCommand) {
		deleted, failures, err := deleteEach(ctx, part, func(ctx context.Context, file *pb.ReleasedFile) error {
			key, err := oc.DeepStore.Key(file.Uri)
			if err != nil {
				oc.Log.Warn("skipped deleting a file because it is outside this cluster's deep store", "uri", file.Uri, "err", err)
				return nil
			}
			return oc.DeepStore.Delete(ctx, key)
		})
		oc.failedDeletes += failures
		if failed = cmp.Or(failed, err); len(deleted) == 0 {
			break
		}
		if _, err := oc.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ForgetFiles{ForgetFiles: &pb.ForgetFiles{Files: deleted}}}); err != nil {
			return err
		}
	}
	return failed
}

// deleteBlockObjects deletes the block objects that are neither committed nor leased in oldest.
func (oc *objectCollector) deleteBlockObjects(ctx context.Context, oldest *state.State) error {
	objects, _, err := oc.list(ctx, firstLeased(oldest))
	if err != nil {
		return err
	}
	// oldest is the result of a replay. A defect in that must not delete rows that the cluster has now.
	committed, current := oldest.BlockObjects(), oc.Cluster.State().BlockObjects()
	objects = slices.DeleteFunc(objects, func(o objstore.Info) bool {
		return committed[o.Key] != nil || oldest.IsLeased(o.Key) || current[o.Key] != nil
	})
	_, failures, err := deleteEach(ctx, objects, func(ctx context.Context, o objstore.Info) error { return oc.DeepStore.Delete(ctx, o.Key) })
	oc.failedDeletes += failures
	return err
}

// wipe removes from all objects the blocks of erased tables that are neither committed nor can still be
// committed. These include every copy of the purged rows, because a purge seals the table's blocks, and
// the start of a wipe job bars its uncommitted ones (state.CheckUpload).
func (oc *objectCollector) wipe(ctx context.Context) error {
	objects, shared, err := oc.list(ctx, objstore.EndOf(clusterstate.BlockObjectPrefix))
	if err != nil {
		return err
	}
	// The state must be newer than the listing, or it might lack a table that an object mentions.
	st := oc.Cluster.State()
	if err := oc.awaitArchived(ctx, st); err != nil {
		return err
	}
	committed, erased := st.BlockObjects(), st.Erasing()
	return forEach(ctx, objects, maxBlockWipes, func(ctx context.Context, o objstore.Info) error {
		offsets, used := map[uint64]bool{}, int64(0)
		for _, at := range committed[o.Key] {
			offsets[at.Offset] = true
			used += blockstore.HeaderBytes + int64(at.Bytes)
		}
		switch {
		case used == o.Bytes:
			return nil
		case shared:
			return nil // another cluster may need the other blocks, which finishWipe reports
		}
		err := blockstore.Erase(ctx, oc.DeepStore, o.Key, func(table uint32, offset uint64) bool {
			return !erased(table) || offsets[offset] || st.CheckUpload(table, o.Key) == nil
		})
		if used == 0 && errors.Is(err, segment.ErrCorrupt) {
			return oc.DeepStore.Delete(ctx, o.Key)
		}
		return err
	})
}

// list returns the block objects of this cluster whose keys precede end, and all those that it has
// inherited from clusters that no longer exist. shared is true if another cluster uses the deep store.
func (oc *objectCollector) list(ctx context.Context, end string) (objects []objstore.Info, shared bool, err error) {
	st := oc.Cluster.State()
	others, err := archive.OtherClusters(ctx, oc.DeepStore, st.ClusterID)
	if err != nil {
		return nil, false, err
	}
	for _, cluster := range append(st.Predecessors(), st.ClusterID) {
		if slices.Contains(others, cluster) {
			continue
		}
		err := objstore.Scan(ctx, oc.DeepStore, blockDir(cluster), "", func(o objstore.Info) (skipTo string) {
			if cluster == st.ClusterID && o.Key >= end {
				return objstore.EndOf(blockDir(cluster))
			}
			if _, ok := clusterstate.ParseBlockObject(o.Key); ok {
				objects = append(objects, o)
			}
			return ""
		})
		if err != nil {
			return nil, false, err
		}
	}
	return objects, len(others) > 0, nil
}

// awaitArchived waits until st is archived. Before then, a restore could need what st no longer does.
func (oc *objectCollector) awaitArchived(ctx context.Context, st *state.State) error {
	for !oc.Archive.IsArchived(st.Index) {
		if !oc.Cluster.Sleep(ctx, objectPollPeriod) {
			return context.Canceled
		}
	}
	return nil
}

// deleteEach calls remove for each item. It returns the items for which remove succeeded, the number of errors and the first one.
// An object that cannot be deleted must not hold back the others, so it gives up only after maxFailedDeletes errors.
func deleteEach[T any](ctx context.Context, items []T, remove func(context.Context, T) error) (deleted []T, failures int, failed error) {
	var mu sync.Mutex
	err := forEach(ctx, items, maxDeletes, func(ctx context.Context, item T) error {
		err := remove(ctx, item)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			deleted = append(deleted, item)
		} else if failed, failures = cmp.Or(failed, err), failures+1; failures >= maxFailedDeletes {
			return err
		}
		return nil
	})
	return deleted, failures, cmp.Or(failed, err)
}

// forEach calls f for each item, limit at a time, and returns the first error.
func forEach[T any](ctx context.Context, items []T, limit int, f func(context.Context, T) error) error {
	g, ctx := safego.NewGroup(ctx)
	g.SetLimit(limit)
	for _, item := range items {
		g.Start(func() error { return f(ctx, item) })
	}
	return g.Wait()
}
