package server

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/blockarchive"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// The leading controller copies committed blocks to the deep store (internal/blockarchive). A server
// reads these copies when no server has a block, as after a restore. It writes them only when it
// shuts down, because the leader cannot fetch its blocks afterwards.

const (
	// finalCatchUpTimeout is how long a server that shuts down waits to learn of the latest commits.
	finalCatchUpTimeout = time.Second
	// finalArchiveTimeout is how long it may take to upload their blocks.
	finalArchiveTimeout = 10 * time.Second
	feederPollInterval  = 20 * time.Millisecond
)

func predecessors(st *clusterview.State) []string {
	return api.Predecessors(st.Settings[api.SettingRestoredFrom])
}

// committedBlock returns the data of a committed block from a server, or else from the deep store.
// It returns errBlockLost only if all of them have confirmed that they do not have the block.
func (r *writeReader) committedBlock(ctx context.Context, t *clusterview.Table, b *pb.WriteBlock) ([]byte, error) {
	data, err := r.w.srv.block(ctx, b.Id, blockSources(t, b), b.Crc)
	if err == nil {
		return data, nil
	}
	data, archiveErr := r.archivedBlock(ctx, b)
	switch {
	case archiveErr == nil:
		return data, nil
	case errors.Is(archiveErr, blockarchive.ErrNotArchived):
		return nil, err
	case errors.Is(err, errBlockLost):
		return nil, archiveErr
	}
	return nil, errors.Join(err, archiveErr)
}

// archivedBlock reads a block from the deep store. It reuses the previous listing until that misses.
func (r *writeReader) archivedBlock(ctx context.Context, b *pb.WriteBlock) (data []byte, err error) {
	if r.archive != nil {
		if data, err = r.archive.Read(ctx, b); !errors.Is(err, blockarchive.ErrNotArchived) {
			return data, err
		}
	}
	s := r.w.srv
	st := s.view.State()
	if r.archive, err = blockarchive.OpenReader(ctx, s.cfg.DeepStore, st.ClusterID, predecessors(st), r.w.table); err != nil {
		return nil, err
	}
	return r.archive.Read(ctx, b)
}

// archiveBlocks uploads the committed blocks of this server's tables that the leader has not
// archived yet. It has its own timeout, since running queries may have used up that of the drain.
func (s *Server) archiveBlocks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalArchiveTimeout)
	defer cancel()
	// A feeder goes on committing blocks until it notices the drain.
	for s.feeders.Load() > 0 && sleep(ctx, feederPollInterval) {
	}
	if s.blocks.Len() == 0 {
		return nil
	}
	st := s.view.State()
	// If the controllers do not archive to this deep store, nothing would ever delete the packs.
	if archived, err := hasObjects(ctx, s.cfg.DeepStore, "state/"+st.ClusterID+"/"); err != nil || !archived {
		return err
	}
	w, err := blockarchive.OpenWriter(ctx, s.cfg.DeepStore, st.ClusterID, predecessors(st))
	if err != nil {
		return err
	}
	st = s.latestState(ctx)
	tables := func(yield func([]*pb.WriteBlock) bool) {
		for _, t := range st.Tables {
			if !yield(slices.Collect(t.Blocks(0))) {
				return
			}
		}
	}
	return w.Upload(ctx, tables, func(ctx context.Context, b *pb.WriteBlock) ([]byte, error) {
		return s.block(ctx, b.Id, blockSources(st.Tables[b.TableId], b), b.Crc)
	})
}

// latestState returns a state with every commit so far or, if the controllers do not respond, the
// latest state that this server has seen.
func (s *Server) latestState(ctx context.Context) *clusterview.State {
	ctx, cancel := context.WithTimeout(ctx, finalCatchUpTimeout)
	defer cancel()
	if index, err := s.cfg.Controller.LatestIndex(ctx); err == nil {
		if st, err := s.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index }); err == nil {
			return st
		}
	}
	return s.view.State()
}

func hasObjects(ctx context.Context, store objstore.Store, prefix string) (bool, error) {
	found := false
	err := store.List(ctx, prefix, func(objstore.Info) error {
		found = true
		return io.EOF // ends the listing
	})
	if found {
		return true, nil
	}
	return false, err
}
