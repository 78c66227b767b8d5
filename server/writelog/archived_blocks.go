package writelog

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/blockarchive"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// The leading controller copies committed blocks to the deep store (api/blockarchive). A server
// reads these copies when no server has a block, as after a restore. It writes them only when it
// shuts down, because the leader cannot fetch its blocks afterwards.

// archiveLookupTimeout limits the listing and download needed to read one block.
const archiveLookupTimeout = 2 * time.Minute

func predecessors(st *clusterview.State) []string {
	return clusterstate.Predecessors(st.Settings[clusterstate.SettingRestoredFrom])
}

// archiveReader reads a table's blocks from the deep store for one writeReader. Blocks are archived
// in packs, which are objects that hold many blocks. A consumer interrupts Fetch about once a
// second, which can be too short to download a pack. A lookup therefore runs in the background, and
// the next call for the same block collects its result.
type archiveReader struct {
	packs   *blockarchive.Reader // reader of the archive objects; nil before the first lookup and while a lookup owns it
	pending *archiveLookup
	// preferred is true if the previous block came from the deep store, which is then tried first.
	// The next block is likely to be in the archive object that is already cached, and the servers
	// are unlikely to have it.
	preferred bool
}

type archiveLookup struct {
	blockID string
	cancel  context.CancelFunc
	done    chan struct{} // closed when the fields below are set
	packs   *blockarchive.Reader
	data    []byte
	err     error
}

// committedBlock returns the data of a committed block from a server or from the deep store. It
// returns ErrBlockLost only if all of them have confirmed that they do not have the block.
func (r *writeReader) committedBlock(ctx context.Context, t *clusterview.Table, b *pb.WriteBlock) ([]byte, error) {
	s, a := r.w.store, &r.archive
	if a.preferred {
		if data, err := a.read(ctx, s, b); err == nil || ctx.Err() != nil {
			return data, err
		}
	}
	data, err := s.Block(ctx, b.Id, blockSources(t, b), b.Crc)
	if err == nil {
		a.reset()
		return data, nil
	}
	data, archiveErr := a.read(ctx, s, b)
	a.preferred = archiveErr == nil
	switch {
	case archiveErr == nil:
		return data, nil
	case errors.Is(archiveErr, blockarchive.ErrNotArchived):
		return nil, err
	case errors.Is(err, ErrBlockLost):
		return nil, archiveErr
	}
	return nil, errors.Join(err, archiveErr)
}

// read returns a block from the deep store, or the error of ctx if the lookup is still running.
func (a *archiveReader) read(ctx context.Context, s *Store, b *pb.WriteBlock) ([]byte, error) {
	if a.pending != nil && a.pending.blockID != b.Id {
		a.reset()
	}
	if a.pending == nil {
		lookupCtx, cancel := context.WithTimeout(s.env.Ctx, archiveLookupTimeout)
		l := &archiveLookup{blockID: b.Id, cancel: cancel, done: make(chan struct{}), packs: a.packs}
		a.pending, a.packs = l, nil
		safego.Go(nil, func() error { return l.run(lookupCtx, s, b) }, func(err error) {
			cancel()
			l.err = err
			close(l.done)
		})
	}
	l := a.pending
	select {
	case <-l.done:
	case <-ctx.Done():
		select {
		// Prefer a finished lookup, because an unresponsive server may have exhausted ctx before
		// this call.
		case <-l.done:
		default:
			return nil, ctx.Err()
		}
	}
	a.pending, a.packs = nil, l.packs
	return l.data, l.err
}

// run reads block b from the deep store. It tries the cached listing of archive objects first, and
// refreshes the listing on a miss.
func (l *archiveLookup) run(ctx context.Context, s *Store, b *pb.WriteBlock) (err error) {
	if l.packs != nil {
		if l.data, err = l.packs.Read(ctx, b); !errors.Is(err, blockarchive.ErrNotArchived) {
			return err
		}
	}
	st := s.env.View.State()
	if l.packs, err = blockarchive.OpenReader(ctx, s.env.DeepStore, st.ClusterID, predecessors(st), b.TableId); err != nil {
		return err
	}
	l.data, err = l.packs.Read(ctx, b)
	return err
}

// reset cancels a running lookup and releases the cached pack.
func (a *archiveReader) reset() {
	if a.pending != nil {
		a.pending.cancel()
	}
	*a = archiveReader{}
}

// Archive uploads the committed blocks that are not in the deep store yet. standalone is true if
// the controller runs in this process.
func (s *Store) Archive(ctx context.Context, standalone bool) error {
	if s.Blocks.Len() == 0 {
		return nil
	}
	st := s.env.View.State()
	// Upload only if the controllers archive their state to this deep store, because otherwise
	// nothing would ever delete the uploaded blocks. Skip the check for standalone and restored
	// clusters: they always archive to this store, but may not have done so yet.
	if !standalone && len(predecessors(st)) == 0 {
		if archived, err := hasObjects(ctx, s.env.DeepStore, "state/"+st.ClusterID+"/"); err != nil || !archived {
			return err
		}
	}
	w, err := blockarchive.OpenWriter(ctx, s.env.DeepStore, st.ClusterID, predecessors(st))
	if err != nil {
		return err
	}
	st, _ = s.env.LatestState(ctx)
	tables := func(yield func([]*pb.WriteBlock) bool) {
		for _, t := range st.Tables {
			if !yield(slices.Collect(t.Blocks())) {
				return
			}
		}
	}
	return w.Upload(ctx, tables, func(ctx context.Context, b *pb.WriteBlock) ([]byte, error) {
		return s.Block(ctx, b.Id, blockSources(st.Tables[b.TableId], b), b.Crc)
	})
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
