package loads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
)

// BatchFile is an input file of a table's batch ingestion config.
type BatchFile struct {
	Source schema.BatchSource
	// Path, Format, Version and Bytes describe the file as it was when the files of Source were
	// listed.
	Path, Format, Version string
	Bytes                 int64
	// Marks identifies the file by two hashes: of its location, and of its location and content.
	Marks [2]uint64
}

const (
	// batchPeriod is the polling interval for tables without a schedule.
	batchPeriod = time.Minute
	// maxConcurrentBatches limits how many tables run scheduled loads at once. It is greater than 1
	// so that a table with large files does not block all others.
	maxConcurrentBatches = 2
	// maxBatchFiles limits the number of files in one scheduled append load. Later loads pick up
	// the remaining files.
	maxBatchFiles = 1000
)

// batchTable is the scheduler's state for one table.
type batchTable struct {
	msg       *pb.Table
	def       *schema.Table // the table's definition; nil unless its config has a scheduled load
	next      time.Time
	running   atomic.Bool
	lastError string // error of the last run; owned by the running goroutine
	// refreshedFrom is the fingerprint of the inputs of a view's last refresh, or 0 if the next one must run.
	refreshedFrom uint64
	// lostBrokers counts the consecutive refreshes during which a broker died. See suspendAfterLostBrokers.
	lostBrokers    int
	suspendedUntil time.Time
	// overwritten has the content hashes of the files that reportOverwritten has logged; owned by the running goroutine.
	overwritten map[uint64]bool
}

// RunScheduler loads tables that have a SegmentGenerationAndPushTask or are materialized views,
// immediately and then on their schedules. It runs on the leader. The cluster state records the
// loaded files, so a new leader needs no handoff.
func (mgr *Manager) RunScheduler(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	// Any user who can create a view can schedule a slow refresh, which must not delay the file loads.
	loadSeats, viewSeats := make(chan struct{}, maxConcurrentBatches), make(chan struct{}, maxConcurrentBatches)
	// An owner refreshes one view at a time, which leaves a seat for the views of others.
	ownerSlots := &resource.KeyedSlots{PerKey: 1}
	known := map[uint32]*batchTable{}
	for mgr.FindFiles != nil && mgr.Cluster.Sleep(ctx, time.Second) {
		st, now := mgr.Cluster.State(), mgr.Now()
		for id := range known {
			if st.Table(id) == nil {
				delete(known, id)
			}
		}
		for tab := range st.Tables() {
			if known[tab.Id] == nil {
				known[tab.Id] = &batchTable{}
			}
			b := known[tab.Id]
			if tab.Type != string(schema.Offline) || b.running.Load() || !b.due(tab, now) || tasks.Stopped(st, taskOf(tab, b.def)) {
				continue
			}
			seats, owner := loadSeats, ""
			if b.isView() {
				seats = viewSeats
			}
			if tab.View != nil {
				owner = st.Owner(st.ViewOf(tab).GetId())
			}
			run := func() {
				seats <- struct{}{}
				defer func() { <-seats }()
				mgr.runBatch(ctx, b)
			}
			b.running.Store(true)
			safego.BestEffort(&running, func() {
				defer b.running.Store(false)
				if owner == "" {
					run()
				} else {
					_ = ownerSlots.Run(ctx, owner, run) // fails only when the scheduler stops
				}
			})
		}
	}
}

// taskOf returns the type of the task that fills a table. def is batchTable.def.
func taskOf(tab *pb.Table, def *schema.Table) string {
	if tab.View != nil {
		return schema.TaskMaterializedView
	}
	return lookup.LoadTask(def)
}

func (b *batchTable) isView() bool { return taskOf(b.msg, b.def) == schema.TaskMaterializedView }

// due reports whether the table should be loaded now, and if so schedules the next run.
func (b *batchTable) due(tab *pb.Table, now time.Time) bool {
	if now.Before(b.suspendedUntil) && b.msg.Version == tab.Version {
		return false
	}
	if tab.View != nil {
		b.msg = tab
		return refreshDue(tab, now)
	}
	if b.msg.GetVersion() != tab.Version {
		b.def, b.next = lookup.ScheduledLoadTable(tab), now
	}
	if b.msg = tab; b.def == nil || now.Before(b.next) || b.def.Config.Tasks[lookup.LoadTask(b.def)].Off() {
		return false
	}
	b.next = now.Add(batchPeriod)
	if s, err := pinotconf.ParseTaskSchedule(b.def.Config.Tasks[lookup.LoadTask(b.def)][schema.TaskSchedule]); err == nil {
		if b.next = s.Next(now); b.next.IsZero() {
			b.next = now.AddDate(5, 0, 0) // Next has found no time within five years, as for February 30
		}
	}
	return true
}

// runBatch loads a table once. An error that occurs before a load begins is recorded as an
// aborted load, so that users can see it, unless it repeats the previous error.
func (mgr *Manager) runBatch(ctx context.Context, b *batchTable) {
	before := b.lastError
	b.lastError = ""
	var l *pb.Load
	err := mgr.Crashes.Run(timebudget.Key{Table: b.msg.Id, Version: fmt.Sprint(b.msg.Version, "-scheduled")}, func() (err error) {
		l, err = mgr.loadBatch(ctx, b)
		return err
	})
	suspended := errors.Is(err, timebudget.ErrCrashed)
	if suspended && b.isView() {
		mgr.RecordRefresh(ctx, b.msg.Id, err)
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	// Do not wait for the next scheduled run if the servers are restarting or the load is suspended.
	if retry := mgr.Now().Add(batchPeriod); (suspended || errors.Is(err, api.ErrUnavailable)) && retry.Before(b.next) {
		b.next = retry
	}
	if b.lastError = err.Error(); b.lastError == before {
		return
	}
	mgr.Log.Warn("could not load table", "table", b.msg.Name, "err", err)
	if l == nil && !b.isView() {
		if l, err = mgr.Begin(ctx, &pb.BeginLoad{TableId: b.msg.Id, Key: "files-" + proposer.NewKey(), Mode: pb.LoadMode_LOAD_APPEND}); err == nil {
			mgr.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: b.lastError}) // if the abort fails, the load expires later
		}
	}
}

// loadBatch appends new files or, in refresh mode, replaces all rows if the set of files has
// changed. It returns nil if it began no load.
func (mgr *Manager) loadBatch(ctx context.Context, b *batchTable) (*pb.Load, error) {
	if b.isView() {
		return nil, mgr.refreshView(ctx, b)
	}
	tab, def := b.msg, b.def
	var files []BatchFile
	listed := map[uint64]bool{} // deduplicates files that are in several sources
	for _, s := range def.Config.Batch.Sources {
		found, err := mgr.FindFiles(ctx, s)
		if err == nil && len(found) == 0 && def.Config.Batch.Refresh {
			// Do not empty the table: the new files may still be uploading.
			err = errors.New("no files found; the table's rows are unchanged")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.URI, err)
		}
		for _, f := range found {
			if !listed[f.Marks[0]] {
				listed[f.Marks[0]], files = true, append(files, f)
			}
		}
	}
	begin := &pb.BeginLoad{TableId: tab.Id, Key: "files-" + proposer.NewKey(), Mode: pb.LoadMode_LOAD_APPEND}
	st := mgr.Cluster.State()
	if def.Config.Batch.Refresh {
		if isCurrentLoad(st, tab.Id, files) {
			return nil, nil
		}
		begin.Mode = pb.LoadMode_LOAD_REPLACE_ALL
	} else {
		loaded := st.LoadedFiles(tab.Id, marksOf(files))
		if err := mgr.reportOverwritten(ctx, b, files, loaded); err != nil {
			return nil, err
		}
		if files = newFiles(files, loaded); len(files) == 0 {
			return nil, nil
		}
	}
	begin.Files, begin.ForgetFiles = marksOf(files), st.ForgettableFiles(tab.Id, listed)
	l, err := mgr.Begin(ctx, begin)
	if err != nil {
		return nil, err
	}
	if l.TableVersion != tab.Version { // tab may lack the digests of an erasure; the new version is due at once
		err = errors.New("the table was altered before the load began")
	} else {
		_, _, _, err = mgr.BuildAndCommit(ctx, tab, l, &FileLoad{Files: files})
	}
	if err != nil {
		mgr.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()}) // no effect if the load has already ended
	}
	return l, err
}

// reportOverwritten logs one rejected record for each file that has changed since it was appended. A new leader
// and RunNow do not know what has been logged, so they log these files again.
func (mgr *Manager) reportOverwritten(ctx context.Context, b *batchTable, files []BatchFile, loaded []state.LoadedFile) error {
	var rows rest.RejectedRows
	overwritten := map[uint64]bool{}
	for i, f := range files {
		if loaded[i].State != state.FileChanged {
			continue
		}
		if overwritten[f.Marks[1]] = true; b.overwritten[f.Marks[1]] {
			continue
		}
		if rows.Count++; len(rows.First) < rest.MaxRejectedRows {
			rows.First = append(rows.First, rest.RejectedRow{Offset: f.Path, TimeMicros: mgr.Now().UnixMicro(),
				Reason: "the file was overwritten, and its new content was skipped: write new rows to a new file"})
		}
	}
	if rows.Count > 0 {
		if err := mgr.logRejected(ctx, b.msg, rows); err != nil {
			return err
		}
	}
	b.overwritten = overwritten
	return nil
}

func marksOf(files []BatchFile) (out []uint64) {
	for i := range files {
		out = append(out, files[i].Marks[:]...)
	}
	return out
}

// isCurrentLoad reports whether files are exactly the files of one load that no later load has replaced.
// It does not matter whether the rows still exist, because a refresh must not undo their removal.
func isCurrentLoad(st *state.State, tableID uint32, files []BatchFile) (current bool) {
	marks := slices.Sorted(slices.Values(marksOf(files))) // a content hash includes the location, so pairs need not be kept
	for l := range st.TableLoads(tableID) {
		switch {
		case l.Status != pb.LoadStatus_LOAD_COMMITTED:
		case len(l.Files) == len(marks) && slices.Equal(slices.Sorted(slices.Values(l.Files)), marks):
			current = true
		case l.Mode == pb.LoadMode_LOAD_REPLACE_ALL:
			current = false
		}
	}
	return current
}

// newFiles returns the files that were never loaded. It skips modified files, which would duplicate
// rows.
func newFiles(files []BatchFile, loaded []state.LoadedFile) (out []BatchFile) {
	for i, f := range loaded {
		if f.State == state.FileNew && len(out) < maxBatchFiles {
			out = append(out, files[i])
		}
	}
	return out
}

// RunNow runs the scheduled load of the given task kind immediately and waits for it. If table is
// "", it does so for all tables. It returns Pinot-style task names.
func (mgr *Manager) RunNow(ctx context.Context, kind, table string) (names []string, err error) {
	tables := slices.Collect(mgr.Cluster.State().Tables())
	if table != "" {
		tab, err := lookup.OfflineTable(mgr.Cluster.State(), table)
		if err != nil {
			return nil, err
		}
		tables = []*pb.Table{tab}
	}
	for _, tab := range tables {
		def := lookup.ScheduledLoadTable(tab)
		if def == nil || lookup.LoadTask(def) != kind || mgr.FindFiles == nil {
			continue
		}
		l, err := mgr.loadBatch(ctx, &batchTable{msg: tab, def: def})
		if err != nil {
			return names, apierr.Invalid("table %s: %v", tab.Name, err)
		}
		if l != nil {
			names = append(names, fmt.Sprintf("Task_%s_load_%d", kind, l.Id))
		}
	}
	return names, nil
}
