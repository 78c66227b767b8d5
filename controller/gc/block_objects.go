package gc

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// blockPollPeriod is how often the collector of block objects checks whether it has work.
	blockPollPeriod = 500 * time.Millisecond
	// blockRetryDelay is the pause after the deep store has failed.
	blockRetryDelay = 2 * time.Second
	// maxBlockDeletes and maxBlockWipes limit the concurrent requests. A wipe holds objects in memory.
	maxBlockDeletes, maxBlockWipes = 32, 8
)

// blockCollector deletes the block objects (package blockstore) that have no lease and that no
// committed block refers to. It lives for one leadership term, so a new leader gives every writer
// a full lease time to reach it.
type blockCollector struct {
	*Collector
	marked bool
	// swept is when the previous sweep expired leases, and sweptIndex is the log index at that time.
	swept      time.Time
	sweptIndex uint64
}

// RunBlockCollector marks the deep store as this cluster's, and then deletes and wipes block objects
// until ctx is done. It runs on the leader.
func (c *Collector) RunBlockCollector(ctx context.Context) {
	if c.DeepStore == nil {
		return
	}
	bc := &blockCollector{Collector: c, swept: time.Now(), sweptIndex: c.Cluster.State().Index}
	for failing := false; ; {
		pause, err := blockPollPeriod, bc.step(ctx)
		if err != nil {
			pause = blockRetryDelay
			if !failing && ctx.Err() == nil {
				c.Log.Warn("could not maintain the written rows in the deep store; retrying", "err", err)
			}
		}
		if failing = err != nil; !c.Cluster.Sleep(ctx, pause) {
			return
		}
	}
}

func (bc *blockCollector) step(ctx context.Context) error {
	st := bc.Cluster.State()
	due := time.Since(bc.swept) >= clusterstate.UploadLeaseTime
	if !bc.marked || due {
		if err := blockstore.Mark(ctx, bc.DeepStore, st.ClusterID); err != nil {
			return err
		}
		bc.marked = true
	}
	var err error
	if due {
		err = bc.sweep(ctx)
	}
	if job := clusterstate.RunningWipeJob(st.Jobs()).GetNumber(); err == nil && job > bc.wipedBlocks.Load() {
		if err = bc.wipe(ctx); err == nil {
			bc.wipedBlocks.Store(job)
		}
	}
	return err
}

// sweep expires the leases from before the previous sweep, and deletes the unneeded objects. It
// appends nothing to the log of an idle cluster.
func (bc *blockCollector) sweep(ctx context.Context) error {
	objects, _, err := bc.list(ctx)
	if err != nil {
		return err
	}
	st := bc.Cluster.State()
	committed := st.BlockObjects()
	objects = slices.DeleteFunc(objects, func(o objstore.Info) bool { return committed[o.Key] != nil })
	if st.HasRenewedUploads() || slices.ContainsFunc(objects, func(o objstore.Info) bool { return st.IsLeased(o.Key) }) {
		expire := &pb.ExpireUploads{Before: bc.sweptIndex}
		if _, err := bc.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ExpireUploads{ExpireUploads: expire}}); err != nil {
			return err
		}
		st = bc.Cluster.State()
		committed = st.BlockObjects()
	}
	bc.swept, bc.sweptIndex = time.Now(), st.Index
	objects = slices.DeleteFunc(objects, func(o objstore.Info) bool { return committed[o.Key] != nil || st.IsLeased(o.Key) })
	return bc.forEach(ctx, st, objects, maxBlockDeletes, func(ctx context.Context, o objstore.Info) error { return bc.DeepStore.Delete(ctx, o.Key) })
}

// wipe removes from all objects the blocks that are neither committed nor can still be committed.
// These include every copy of the purged rows, because a purge seals the table's blocks, and the
// start of a wipe job bars its uncommitted ones (state.CheckUpload).
func (bc *blockCollector) wipe(ctx context.Context) error {
	objects, shared, err := bc.list(ctx)
	if err != nil {
		return err
	}
	// The state must be newer than the listing, or it might lack a table that an object mentions.
	st := bc.Cluster.State()
	committed := st.BlockObjects()
	return bc.forEach(ctx, st, objects, maxBlockWipes, func(ctx context.Context, o objstore.Info) error {
		offsets, used := map[uint64]bool{}, int64(0)
		for _, at := range committed[o.Key] {
			offsets[at.Offset] = true
			used += blockstore.HeaderBytes + int64(at.Bytes)
		}
		switch {
		case used == 0 && !st.IsLeased(o.Key):
			return bc.DeepStore.Delete(ctx, o.Key)
		case used == o.Bytes:
			return nil
		case shared:
			return nil // another cluster may need the other blocks, which finishWipe reports
		}
		err := blockstore.Erase(ctx, bc.DeepStore, o.Key, func(table uint32, offset uint64) bool {
			return offsets[offset] || st.CheckUpload(table, o.Key) == nil
		})
		if used == 0 && errors.Is(err, segment.ErrCorrupt) {
			return bc.DeepStore.Delete(ctx, o.Key)
		}
		return err
	})
}

// list returns the block objects of this cluster, and those that it has inherited from clusters that
// no longer exist. shared is true if another cluster uses the deep store.
func (bc *blockCollector) list(ctx context.Context) (objects []objstore.Info, shared bool, err error) {
	st := bc.Cluster.State()
	others, err := archive.OtherClusters(ctx, bc.DeepStore, st.ClusterID)
	if err != nil {
		return nil, false, err
	}
	for _, cluster := range append(st.Predecessors(), st.ClusterID) {
		if slices.Contains(others, cluster) {
			continue
		}
		err := bc.DeepStore.List(ctx, clusterstate.BlockObjectPrefix+cluster+"/", func(o objstore.Info) error {
			if _, ok := clusterstate.ParseBlockObject(o.Key); ok {
				objects = append(objects, o)
			}
			return nil
		})
		if err != nil {
			return nil, false, err
		}
	}
	return objects, len(others) > 0, nil
}

// forEach calls remove for each object, limit at a time. It first waits until st is archived, because
// a restore of an older state could need what st no longer does.
func (bc *blockCollector) forEach(
	ctx context.Context, st *state.State, objects []objstore.Info, limit int, remove func(context.Context, objstore.Info) error,
) error {
	for len(objects) > 0 && !bc.Archive.IsArchived(st.Index) {
		if !bc.Cluster.Sleep(ctx, blockPollPeriod) {
			return context.Canceled
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for _, o := range objects {
		g.Go(func() error { return remove(ctx, o) })
	}
	return g.Wait()
}
