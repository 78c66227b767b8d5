// Package recovery provides disaster recovery for the whole cluster. The leader archives the state
// to the deep store and scrubs it. Restore starts a new timeline in a controller's data directory,
// offline. Package archive defines the storage format.
//
// Backups implements backups, restores, clones and branches of single tables. All use a manifest
// that shares the table's segment files instead of copying them.
package recovery

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// Archive maintains the copy of the cluster state in the deep store.
// Set its exported fields before use; options are documented in controller.Config.
type Archive struct {
	Cluster    *proposer.Proposer
	Encryption *tables.KeyMonitor
	Liveness   *members.Tracker

	Log       *slog.Logger
	UploadDir string
	Secret    string
	DeepStore objstore.Store     // receives the archive
	Signer    attestation.Signer // signs the commit log; nil disables signing
	TempFS    vfs.FS
	Now       func() time.Time

	ScrubInterval time.Duration

	recovery     recoveryPoint
	wipedArchive atomic.Uint64
	wiping       atomic.Bool
}

const (
	// Period is the interval between archiving rounds.
	Period = 2 * time.Second
	// finalArchiveTimeout bounds the last round, which a controller runs when it shuts down.
	finalArchiveTimeout = 10 * time.Second
	// stepAsideDelay is how long the last round may take before a leader hands over leadership.
	stepAsideDelay = 250 * time.Millisecond
)

// archiver copies the cluster state to the deep store. The rows of every commit are in that state or
// were uploaded before the commit, so it never waits for a server. It is not safe for concurrent use.
type archiver struct {
	arc      *Archive
	states   *archive.Writer
	archived chan *state.State // passes archived states to the checkpointSigner; nil if signing is off
	wg       sync.WaitGroup    // the goroutines that Run has started
}

func (arc *Archive) newArchiver() *archiver {
	return &archiver{
		arc:    arc,
		states: archive.NewWriter(arc.DeepStore, arc.Cluster.State().ClusterID, archiveLog{arc.Cluster.Node}, arc.Secret, arc.TempFS, arc.UploadDir),
	}
}

// Run archives the cluster until ctx is done. It runs on the leader.
func (arc *Archive) Run(ctx context.Context) {
	a := arc.newArchiver()
	arc.recovery.reset(arc.Now())
	defer a.wg.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	safego.Supervise(ctx, &a.wg, func(ctx context.Context) { (&scrubber{arc: arc}).run(objstore.WithPurpose(ctx, objstore.PurposeScrub)) })
	if arc.Signer != nil {
		a.archived = make(chan *state.State)
		safego.Supervise(ctx, &a.wg, func(ctx context.Context) { (&checkpointSigner{arc: arc}).run(ctx, a.archived) })
	}
	// The first round starts at once, because a restore cannot return to before the first snapshot.
	for more := true; more; more = arc.Cluster.Sleep(ctx, Period) {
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
	err := a.states.Scrub(objstore.WithPurpose(ctx, objstore.PurposeScrub))
	a.arc.recovery.reportFault(a.arc.Log, a.states.Fault())
	return err
}

// runRound archives the current state. For a new wipe job, it also starts to remove the purged data
// from the earlier states.
func (a *archiver) runRound(ctx context.Context) error {
	arc := a.arc
	started := arc.Now()
	st, err := a.open(ctx)
	if err == nil {
		if job := clusterstate.RunningWipeJob(st.Jobs()).GetNumber(); !arc.Wiping() && job > arc.wipedArchive.Load() {
			err = a.beginWipe(ctx, st, job)
		} else if job != 0 || !a.states.IsIdle(st) { // a wipe deletes the log, so no entry can wait
			err = a.states.Write(ctx, st)
		}
	}
	if err != nil {
		arc.recovery.advance(a.states.Reached(), a.states.Time())
		return err
	}
	arc.recovery.advance(st.Index, started)
	select {
	case a.archived <- st:
	default:
		// The goroutine that signs the commit log is busy. It will sign a later archived
		// state instead.
	}

	if err := a.states.Prune(ctx, st.RestoreStart(started)); err != nil && ctx.Err() == nil {
		arc.Log.Warn("could not delete old states from the archive; retrying", "err", err)
	}
	return nil
}

// beginWipe archives st, and wipes the earlier states in the background until that succeeds.
func (a *archiver) beginWipe(ctx context.Context, st *state.State, job uint64) error {
	wipe, err := a.states.BeginWipe(ctx, st)
	if err != nil {
		return err
	}
	a.arc.wiping.Store(true)
	safego.BestEffort(&a.wg, func() {
		defer a.arc.wiping.Store(false)
		for {
			err := wipe.Run(ctx, a.arc.Cluster.State().RestoreStart(a.arc.Now()))
			if err == nil {
				a.arc.wipedArchive.Store(job)
			}
			if err == nil || !a.arc.Cluster.Sleep(ctx, archive.ScrubPeriod) {
				return
			}
			a.arc.Log.Warn("could not wipe purged data from the archive; retrying", "err", err)
		}
	})
	return nil
}

// open prepares the archive for a write, and returns the state to write.
func (a *archiver) open(ctx context.Context) (*state.State, error) {
	if a.arc.Encryption.LacksKey() {
		return nil, errors.New("the cluster is encrypted, but this controller has no --cluster-key")
	}
	st := a.arc.Cluster.State()
	return st, a.states.Scrub(ctx)
}

// ArchiveOnClose archives the most recent commits at shutdown. Followers do so too, because when
// all controllers are stopped, the leader can lose its quorum before its next archiving round.
func (arc *Archive) ArchiveOnClose() {
	if arc.Cluster.State().ClusterID == "" || !arc.Cluster.CaughtUp.Load() || arc.Cluster.Node.Halted() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), finalArchiveTimeout)
	defer cancel()
	// This controller no longer accepts requests, so hand over leadership if the deep store is slow
	// to respond.
	stepAside := time.AfterFunc(stepAsideDelay, func() {
		if arc.Cluster.Node.IsLeader() {
			_ = arc.Cluster.Node.TransferLeadership() // on failure, the peers elect a leader after this controller closes
		}
	})
	defer stepAside.Stop()
	a := arc.newArchiver()
	st, err := a.open(ctx)
	if err == nil {
		err = a.states.Write(ctx, st)
	}
	if err == nil {
		(&checkpointSigner{arc: arc}).signIfChanged(ctx, st)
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

// Wiping reports whether the earlier objects of the archive are being replaced by redacted copies.
func (arc *Archive) Wiping() bool { return arc.wiping.Load() }
