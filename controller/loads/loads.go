// Package loads adds files to tables atomically. A load stages segments in the deep store, waits
// for servers to fetch them, and makes them visible in one log entry. Uploads, Pinot segment
// pushes, scheduled batch ingestion and Pinot materialized views are all loads.
package loads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Config holds the dependencies of Manager. Options are documented in controller.Config.
type Config struct {
	Cluster    *proposer.Proposer
	Liveness   *members.Tracker
	Authz      *authz.Authorizer
	Proxy      *proxy.Client
	Usage      *status.Accountant
	Boundaries *tables.Boundaries
	Encryption *tables.KeyMonitor
	Archive    *recovery.Archive

	Rejected       *obs.RejectionCounter
	Log            *slog.Logger
	UploadDir      string
	DeepStore      objstore.Store
	Crashes        *timebudget.CrashGuard
	TempFS         vfs.FS
	Now            func() time.Time
	TableNames     func(sql string) ([]string, error)
	BuildFile      func(ctx context.Context, l *FileLoad) (names, unused []string, err error)
	FindPartitions func(fsys vfs.FS, path string, t *schema.Table) (map[uint32]*segment.Partitions, error)
	OpenFile       func(ctx context.Context, uri string) (io.ReadCloser, error)
	FindFiles      func(ctx context.Context, s schema.BatchSource) ([]BatchFile, error)
}

// Manager begins, stages, commits and aborts loads.
// It is safe for concurrent use.
type Manager struct {
	Config
	uploads chan struct{} // semaphore for uploads
}

// New returns a Manager for cfg. It starts no goroutines.
func New(cfg Config) *Manager {
	return &Manager{Config: cfg, uploads: make(chan struct{}, maxUploads)}
}

// Period is the interval between checks for expired loads and retired segments.
const Period = 10 * time.Second

// commitPoll is the initial interval at which a commit polls the servers' reports.
const commitPoll = 5 * time.Millisecond

// sealPoll is the interval at which a commit checks whether its table's rows have been sealed.
const sealPoll = 50 * time.Millisecond

// checkAcceptsFiles returns an error if the table does not support file loads, for example because
// it has key constraints. If the files are to be appended to a table that also consumes a stream,
// it sets b.Backfill.
func (mgr *Manager) checkAcceptsFiles(b *pb.BeginLoad) error {
	tab := mgr.Cluster.State().Table(b.TableId)
	if tab == nil || tab.Temporal || b.Mode == pb.LoadMode_LOAD_SWAP || b.Mode == pb.LoadMode_LOAD_REREAD {
		return nil
	}
	def, err := clusterstate.DecodeTable(tab)
	switch {
	case err != nil:
	case tab.View != nil:
		return apierr.Invalid("cannot load rows into materialized view %q: use REFRESH MATERIALIZED VIEW", tab.Name)
	case def.HasKeyConstraints():
		return apierr.Invalid("cannot load files into table %q because a file load does not check its key constraints: "+
			"load a staging table, then run INSERT INTO %s SELECT from the staging table",
			tab.Name, tab.Name)
	case def.Type == schema.Offline:
	case def.Source().AcceptsSQL() || def.Model().Versioned():
		return apierr.Conflict("cannot load files into table %q: file loads are not supported for REALTIME tables that use upsert, dedup or SQL writes",
			lookup.TypedName(tab))
	case b.Mode != pb.LoadMode_LOAD_APPEND:
		return apierr.Conflict("cannot replace rows of table %q with a file load: a table that consumes a stream supports only append mode",
			lookup.TypedName(tab))
	case tab.TaskWatermarks[schema.TaskRealtimeToOffline] != "":
		return apierr.Conflict("cannot load files into table %q: its older rows have been moved to the OFFLINE table, "+
			"so loaded rows before the time boundary would be invisible; load the files into the OFFLINE table instead",
			lookup.TypedName(tab))
	default:
		b.Backfill = true
	}
	return nil
}

// Begin opens a load, or returns the existing load with the same idempotency key.
func (mgr *Manager) Begin(ctx context.Context, b *pb.BeginLoad) (*pb.Load, error) {
	if err := mgr.checkAcceptsFiles(b); err != nil {
		return nil, err
	}
	return mgr.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: b}})
}

// Commit waits up to wait for servers to load the staged segments, and then makes them visible
// atomically. segments is the expected count.
func (mgr *Manager) Commit(ctx context.Context, l *pb.Load, segments uint64, wait time.Duration) (*pb.Load, error) {
	// There is no need to wait for the servers if the load has already ended or has the wrong
	// number of segments.
	if l.Status == pb.LoadStatus_LOAD_OPEN && l.Segments == segments {
		if err := mgr.awaitStaged(ctx, l, wait); err != nil {
			return nil, err
		}
		if err := mgr.sealForRange(ctx, l, wait); err != nil {
			return nil, err
		}
	}
	out, err := mgr.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: segments}}})
	if err == nil {
		mgr.Log.Info("load committed", "load", l.Id, "segments", out.Segments, "rows", out.Rows, "replaced", out.Replaced)
		if l.Status == pb.LoadStatus_LOAD_OPEN {
			mgr.countRejected(out)
		}
	}
	return out, err
}

// sealForRange seals the rows that SQL has written, if l replaces a time range, because only sealed segments
// have a time range. It waits up to wait for the seal. The commit fails if the seal takes longer.
func (mgr *Manager) sealForRange(ctx context.Context, l *pb.Load, wait time.Duration) error {
	if l.Mode != pb.LoadMode_LOAD_REPLACE_RANGE {
		return nil
	}
	seal, err := mgr.Cluster.ProposeSeal(ctx, l.TableId, true)
	if err != nil {
		return err
	}
	for deadline := mgr.Now().Add(wait); mgr.Cluster.State().Awaited(seal) != nil && mgr.Now().Before(deadline); {
		if !mgr.Cluster.Sleep(ctx, sealPoll) {
			return api.ErrUnavailable
		}
	}
	return nil
}

// countRejected adds the rows that a load has skipped to the metric.
func (mgr *Manager) countRejected(l *pb.Load) {
	st := mgr.Cluster.State()
	for seg := range st.LoadSegments(l) {
		if seg.Rejected > 0 {
			mgr.Rejected.Add(l.TableId, st.Table(l.TableId).GetName(), float64(seg.Rejected))
		}
	}
}

// awaitStaged waits until every staged segment of a load is served by all of its live replicas, of
// which there must be at least one.
func (mgr *Manager) awaitStaged(ctx context.Context, l *pb.Load, wait time.Duration) error {
	start := mgr.Now()
	deadline := start.Add(wait)
	for {
		missing := mgr.Unloaded(ctx, mgr.Cluster.State(), l)
		if len(missing) == 0 {
			return nil
		}
		if !mgr.Now().Before(deadline) {
			more := ""
			if n := len(missing) - 3; n > 0 {
				more = fmt.Sprintf(" and %d more", n)
			}
			return api.Errorf(http.StatusServiceUnavailable, "nothing was committed because servers have not loaded some segments yet: %s%s",
				strings.Join(missing[:min(len(missing), 3)], "; "), more)
		}
		// Sleep for an eighth of the time elapsed so far. Polling then lengthens the wait by about
		// an eighth at most, whereas a doubling backoff could double it.
		if !mgr.Cluster.Sleep(ctx, min(max(mgr.Now().Sub(start)/8, commitPoll), time.Second)) {
			return api.ErrUnavailable
		}
	}
}

// Unloaded describes the staged segments of a load that are not served yet.
func (mgr *Manager) Unloaded(ctx context.Context, st *state.State, l *pb.Load) []string {
	observed := mgr.Liveness.ObserveSegments(ctx, st.LoadSegments(l))
	var out []string
	for seg := range st.LoadSegments(l) {
		if why := notServedReason(seg, observed); why != "" {
			out = append(out, "segment "+seg.Name+" "+why)
		}
	}
	return out
}

// notServedReason returns why a segment is not served yet, or "".
func notServedReason(seg *pb.Segment, observed map[string]members.Observation) string {
	if len(seg.Replicas) == 0 {
		return "is not assigned to a server: no live server in the table's tenant has at least a tenth of its disk free"
	}
	served := 0
	for _, id := range seg.Replicas {
		switch r := observed[id].Report(seg.Name); {
		case !observed[id].Alive:
		case r.GetState() == "ONLINE":
			served++
		case r.GetError() != "":
			return "failed on " + id + ": " + r.Error
		default:
			return "is not loaded on " + id
		}
	}
	if served == 0 {
		return fmt.Sprintf("has no live server among %v", seg.Replicas)
	}
	if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
		return "was re-ingested, but its file is not committed yet"
	}
	return ""
}

// Abort aborts a load and discards its staged segments.
func (mgr *Manager) Abort(ctx context.Context, a *pb.AbortLoad) (*pb.Load, error) {
	l, err := mgr.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: a}})
	if err == nil && l.Status == pb.LoadStatus_LOAD_ABORTED {
		mgr.Log.Info("load aborted", "load", l.Id, "reason", l.Reason)
	}
	return l, err
}

// AbortIdle aborts the open loads that have been idle for longer than the load expiry.
// The loads of a rewrite stay open for as long as its job.
func (mgr *Manager) AbortIdle(ctx context.Context) error {
	st := mgr.Cluster.State()
	limit := settings.Duration(st, settings.LoadExpiry, settings.DefaultLoadExpiry)
	oldest := mgr.Now().Add(-limit).UnixMicro()
	for l := range st.Loads() {
		if l.Status != pb.LoadStatus_LOAD_OPEN || l.TouchedMicros > oldest || st.JobByNumber(l.Job).GetKind() == schema.TaskRewrite {
			continue
		}
		reason := fmt.Sprintf("no activity for %v", limit)
		if _, err := mgr.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason, TouchedMicros: l.TouchedMicros}); err != nil {
			return err
		}
	}
	return nil
}

// DeleteLeftovers deletes the files of finished loads that were uploaded but never recorded, for example
// because a controller crashed. It waits until a load's end is archived. If the controllers were started
// from older disks, that never happens, and the history in the archive may have a load with the same ID.
func (mgr *Manager) DeleteLeftovers(ctx context.Context) error {
	st := mgr.Cluster.State()
	var done []uint64
	var failure error // a lasting error of one load must not stop the cleanup of the others
	otherClusters := sync.OnceValues(func() ([]string, error) { return archive.OtherClusters(ctx, mgr.DeepStore, st.ClusterID) })
	for l := range st.Loads() {
		if l.Status == pb.LoadStatus_LOAD_OPEN || l.Cleaned || !mgr.Archive.IsArchivedUntil(time.UnixMicro(l.FinishedMicros)) {
			continue
		}
		if len(l.SignedUploads) > 0 && mgr.Now().Sub(time.UnixMicro(l.FinishedMicros)) < signedUploadGrace {
			continue
		}
		if l.TableId == 0 { // the load produced no files
			done = append(done, l.Id)
			continue
		}
		others, err := otherClusters()
		if err != nil {
			// The deep store is unavailable. The leader's other duties cannot wait for a timeout for each load.
			failure = fmt.Errorf("could not list the clusters in the deep store: %w", err)
			break
		}
		// Delete nothing if other clusters share the deep store. One of them may be running a load with
		// the same table name and ID, and therefore the same key prefix.
		if len(others) == 0 {
			if err := mgr.deleteLoadLeftovers(ctx, st, l); err != nil {
				failure = fmt.Errorf("could not clean up after load %d: %w", l.Id, err)
				continue
			}
		}
		done = append(done, l.Id)
	}
	if len(done) == 0 {
		return failure
	}
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_MarkLoadsCleaned{MarkLoadsCleaned: &pb.MarkLoadsCleaned{Loads: done}}})
	return errors.Join(failure, err)
}

func (mgr *Manager) deleteLoadLeftovers(ctx context.Context, st *state.State, l *pb.Load) error {
	known := map[string]bool{}
	know := func(seg *pb.Segment) error {
		key, err := mgr.DeepStore.Key(seg.Uri)
		known[key] = true
		return err
	}
	var errs []error
	for seg := range st.LoadSegments(l) {
		errs = append(errs, know(seg))
	}
	if err := errors.Join(errs...); err != nil {
		// Delete nothing if a segment's object key is unknown, because its file would be mistaken
		// for an orphan.
		return err
	}
	var orphans []string
	err := mgr.DeepStore.List(ctx, KeyPrefix(st.Table(l.TableId).GetName(), l.Id), func(i objstore.Info) error {
		if !known[i.Key] && !st.FileRetained(i.Key) {
			orphans = append(orphans, i.Key)
		}
		return nil
	})
	for _, key := range orphans {
		err = errors.Join(err, mgr.DeepStore.Delete(ctx, key))
	}
	return err
}

// Failure describes an error that a live replica reports for a staged segment of a load. It
// returns "" if there is none.
func (mgr *Manager) Failure(ctx context.Context, st *state.State, l *pb.Load) string {
	observed := mgr.Liveness.ObserveSegments(ctx, st.LoadSegments(l))
	for seg := range st.LoadSegments(l) {
		for _, id := range seg.Replicas {
			if r := observed[id].LiveReport(seg.Name); r.GetState() != "ONLINE" && r.GetError() != "" {
				return fmt.Sprintf("%s cannot load segment %s: %s", id, seg.Name, r.Error)
			}
		}
	}
	return ""
}

// The default and maximum time that a load commit waits for servers to load the staged segments.
const (
	DefaultCommitWait = 30 * time.Second
	MaxCommitWait     = 10 * time.Minute
)

// refresh returns the current version of a load.
func (mgr *Manager) refresh(l *pb.Load) (*pb.Load, error) {
	if now := mgr.Cluster.State().Load(l.Id); now != nil {
		return now, nil
	}
	return nil, apierr.Conflict("load %d no longer exists: its table was deleted", l.Id)
}
