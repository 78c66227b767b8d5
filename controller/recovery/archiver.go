// Package recovery provides disaster recovery for the whole cluster. The leader archives the state
// and unsealed SQL writes to the deep store, and scrubs them. Restore starts a new timeline in a
// controller's data directory, offline. Package archive defines the storage format.
//
// Backups implements backups, restores, clones and branches of single tables. All use a manifest
// that shares the table's segment files instead of copying them.
package recovery

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/blockarchive"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// Archive maintains the copy of the cluster state in the deep store.
// Set its exported fields before use; options are documented in controller.Config.
type Archive struct {
	Cluster    *proposer.Proposer
	Encryption *tables.KeyMonitor

	Log       *slog.Logger
	UploadDir string
	Secret    string
	DeepStore objstore.Store     // receives the archive; nil if no deep store is configured
	Signer    attestation.Signer // signs the commit hash chain; nil disables signing
	TempFS    vfs.FS
	Now       func() time.Time

	recovery     recoveryPoint
	wipedArchive atomic.Uint64
}

const (
	// Period is the interval between archiving rounds.
	Period = 2 * time.Second
	// relistPeriod is how often the leader refreshes its list of the deep store files that archive
	// SQL writes, to find files that other processes uploaded at shutdown. The leader skips the
	// refresh if it has not changed any such file since the previous one.
	relistPeriod = 10 * time.Minute
	// packDeletesPerRound limits how many unused block archive files one archiving round deletes,
	// so that garbage collection does not delay the next round.
	packDeletesPerRound = 256
	// finalArchiveTimeout bounds the last round, which a controller runs when it shuts down.
	finalArchiveTimeout = 10 * time.Second
	// finalArchiveBackoff is the delay before the archiving round at shutdown is retried.
	finalArchiveBackoff = 250 * time.Millisecond
)

// archiver copies the cluster state to the deep store, together with the committed blocks of SQL
// writes that the state refers to. Blocks are bundled into files called packs. An archiver is not
// safe for concurrent use.
//
// INVARIANT: a state is archived only after all of its blocks, and a pack is deleted only after a
// state that no longer needs it has been archived. The latest archived state can therefore always
// be restored.
type archiver struct {
	arc    *Archive
	states *archive.Writer
	// blocks uploads blocks of SQL writes to the deep store. If it is nil, uploadBlocks opens it,
	// which lists the files that are already archived.
	blocks *blockarchive.Writer
	listed time.Time
	// uploaded is the log index of the latest state whose blocks of SQL writes are all in the deep
	// store. It is reset to 0 whenever the archive's files are listed again.
	uploaded uint64
	fetcher  blockFetcher
	archived chan *state.State // passes archived states to the headSigner; nil if signing is off
}

func (arc *Archive) newArchiver() *archiver {
	return &archiver{
		arc: arc, fetcher: blockFetcher{arc: arc},
		states: archive.NewWriter(arc.DeepStore, arc.Cluster.State().ClusterID, archiveLog{arc.Cluster.Node}, arc.Secret, arc.TempFS, arc.UploadDir),
	}
}

// Run archives the cluster until ctx is done. It runs on the leader.
func (arc *Archive) Run(ctx context.Context) {
	if arc.DeepStore == nil {
		return
	}
	a := arc.newArchiver()
	arc.recovery.reset(arc.Now())
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() { (&scrubber{arc: arc}).run(ctx) })
	if arc.Signer != nil {
		a.archived = make(chan *state.State)
		wg.Go(func() { (&headSigner{arc: arc}).run(ctx, a.archived) })
	}
	for arc.Cluster.Sleep(ctx, Period) {
		err := a.scrub(ctx)
		if err == nil {
			err = a.runRound(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		arc.recovery.reportFault(arc.Log, a.states.Fault())
		arc.recovery.report(arc.Log, arc.Now(), err)
	}
}

// scrub checks the snapshots and journals if that is due. It reports damage before the round repairs
// it, because the repair may hang.
func (a *archiver) scrub(ctx context.Context) error {
	err := a.states.Scrub(ctx)
	a.arc.recovery.reportFault(a.arc.Log, a.states.Fault())
	return err
}

// runRound archives the current state and deletes unused archive files. While a wipe job is erasing
// purged data, it also deletes everything in the archive that is older than the current state.
func (a *archiver) runRound(ctx context.Context) error {
	arc := a.arc
	wipe := clusterstate.RunningWipeJob(arc.Cluster.State().Jobs()).GetNumber()
	wiping := wipe > arc.wipedArchive.Load()
	if wiping {
		a.blocks = nil
	}
	started := arc.Now()
	st, err := a.uploadBlocks(ctx)
	if err == nil && wiping {
		err = a.states.Wipe(ctx, st)
	} else if err == nil {
		err = a.states.Write(ctx, st)
	}
	if err != nil {
		arc.recovery.advance(a.states.Reached(), a.states.Time())
		return err
	}
	arc.recovery.advance(st.Index, started)
	select {
	case a.archived <- st:
	default:
		// The goroutine that signs the commit hash chain is busy. It will sign a later archived
		// state instead.
	}

	if wiping {
		if err := a.deleteUnused(ctx, a.blocks.Unused()); err != nil {
			return err
		}
		arc.wipedArchive.Store(wipe)
	} else if err := a.deleteUnused(ctx, packDeletesPerRound); err != nil && ctx.Err() == nil {
		arc.Log.Warn("could not delete unused write packs from the deep store", "err", err)
	}
	return nil
}

// uploadBlocks uploads the blocks of SQL writes that the current state refers to, and returns that
// state.
func (a *archiver) uploadBlocks(ctx context.Context) (*state.State, error) {
	arc := a.arc
	if arc.Encryption.LacksKey() {
		return nil, errors.New("the cluster is encrypted, but this controller has no --cluster-key")
	}
	st := arc.Cluster.State()
	if err := a.states.Scrub(ctx); err != nil {
		return nil, err
	}
	if a.blocks == nil || a.blocks.Modified() && time.Since(a.listed) > relistPeriod {
		var err error
		if a.blocks, err = blockarchive.OpenWriter(ctx, arc.DeepStore, st.ClusterID, st.Predecessors()); err != nil {
			return nil, err
		}
		a.listed, a.uploaded = time.Now(), 0
		// Reload the cluster state, so that it is at least as recent as the list of archive files
		// that OpenWriter has just read.
		st = arc.Cluster.State()
	}
	if st.Index == a.uploaded {
		return st, nil
	}
	tables := func(yield func([]*pb.WriteBlock) bool) {
		for tab := range st.Tables() {
			if !yield(slices.Collect(st.TableBlocks(tab.Id))) {
				return
			}
		}
	}
	if err := a.blocks.Upload(ctx, tables, a.fetcher.source(st, a.states.Reached())); err != nil {
		// List the deep store again next time, because a server that has shut down may have
		// uploaded the missing block itself.
		a.blocks = nil
		return nil, err
	}
	a.uploaded = st.Index
	return st, nil
}

// deleteUnused deletes up to limit packs (archive files of write blocks) that the archived state
// does not need.
func (a *archiver) deleteUnused(ctx context.Context, limit int) error {
	if a.blocks.Unused() == 0 {
		return nil
	}
	// Confirm leadership first. A deposed leader must not delete archive files that its successor
	// relies on.
	if _, err := a.arc.Cluster.Node.LatestIndex(ctx); err != nil {
		return err
	}
	return a.blocks.DeleteUnused(ctx, limit)
}

// ArchiveOnClose archives the most recent commits at shutdown. Followers do so too, because when
// all controllers are stopped, the leader can lose its quorum before its next archiving round.
func (arc *Archive) ArchiveOnClose() {
	if arc.DeepStore == nil || arc.Cluster.State().ClusterID == "" || !arc.Cluster.CaughtUp.Load() || arc.Cluster.Node.Halted() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), finalArchiveTimeout)
	defer cancel()
	// This controller no longer accepts requests, so hand over leadership if the deep store is slow
	// to respond.
	stepAside := time.AfterFunc(finalArchiveBackoff, func() {
		if arc.Cluster.Node.IsLeader() {
			_ = arc.Cluster.Node.TransferLeadership() // on failure, the peers elect a leader after this controller closes
		}
	})
	defer stepAside.Stop()
	a := arc.newArchiver()
	st, err := a.uploadBlocks(ctx)
	// Retry while a block is unavailable. A server that is shutting down at the same time no longer
	// serves its blocks, but is about to upload them itself.
	for errors.Is(err, errBlockUnavailable) && ctx.Err() == nil {
		if retry.Sleep(ctx, finalArchiveBackoff) {
			st, err = a.uploadBlocks(ctx)
		}
	}
	if err == nil {
		err = a.states.Write(ctx, st)
	}
	if err == nil {
		(&headSigner{arc: arc}).signIfChanged(ctx, st)
	}
	if err != nil && !errors.Is(err, archive.ErrForked) { // expected if the leader has archived a newer state
		arc.Log.Warn("could not archive the latest commits before shutting down", "archived_index", a.states.Reached(),
			"index", arc.Cluster.State().Index, "err", err)
	}
}

// archiveLog adapts a Raft node to archive.Log.
type archiveLog struct{ node *raft.Node }

// Position implements archive.Log.
func (l archiveLog) Position(index uint64) archive.Position {
	applied := l.node.State().Index // read first, so that a new entry is not mistaken for a compacted one
	term, stamped := l.node.Entry(index)
	if term == 0 && index > applied {
		return archive.Position{}
	}
	return archive.Position{Index: index, Term: term, Time: stamped}
}

// Commands implements archive.Log.
func (l archiveLog) Commands(after, to uint64, f func(uint64, []byte) error) error {
	err := l.node.Commands(after, to, f)
	if raft.IsCompacted(err) {
		return archive.ErrCompacted
	}
	return err
}

// LastArchiveWipe returns the number of the last wipe job that the archive has completed.
func (arc *Archive) LastArchiveWipe() uint64 { return arc.wipedArchive.Load() }
