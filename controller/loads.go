package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// loadsPeriod is the interval between checks for expired loads and retired segments.
const loadsPeriod = 10 * time.Second

// commitPoll is the initial interval at which a commit polls the servers' reports.
const commitPoll = 50 * time.Millisecond

// proposeLoad proposes a command whose result is a load.
func (p *clusterService) proposeLoad(ctx context.Context, cmd *pb.Command) (*pb.Load, error) {
	res, err := p.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	l := &pb.Load{}
	return l, proto.Unmarshal(res.Result, l)
}

// takesFiles rejects a file load into a table that cannot take one, such as a table with key
// constraints. It sets BesideStream for a REALTIME table.
func (mgr *loadsService) takesFiles(b *pb.BeginLoad) error {
	tab := mgr.Cluster.State().Table(b.TableId)
	if tab == nil || b.Mode == pb.LoadMode_LOAD_SWAP || b.Mode == pb.LoadMode_LOAD_REREAD {
		return nil
	}
	def, err := api.DecodeTable(tab)
	switch {
	case err != nil:
	case def.Guarded():
		return invalid("cannot load files into table %q because a file load does not check its key constraints: load a staging table, then run INSERT INTO %s SELECT from the staging table", tab.Name, tab.Name)
	case def.Type == schema.Offline || tab.Temporal:
	case !def.Config.Consumes() || def.Config.Replaces():
		return conflict("cannot load files into table %q: it is an upsert or dedup table, or is written with SQL", typedName(tab))
	case b.Mode != pb.LoadMode_LOAD_APPEND:
		return conflict("table %q consumes a stream: files can be appended but cannot replace rows", typedName(tab))
	case tab.TaskMarks[schema.TaskRealtimeToOffline] != "":
		return conflict("cannot load files into table %q: it has moved rows to its OFFLINE table, so older rows loaded now would be invisible; load the files into the OFFLINE table", typedName(tab))
	default:
		b.BesideStream = true
	}
	return nil
}

func (mgr *loadsService) beginLoad(ctx context.Context, b *pb.BeginLoad) (*pb.Load, error) {
	if mgr.DeepStore == nil {
		return nil, errNoDeepStore()
	}
	if err := mgr.takesFiles(b); err != nil {
		return nil, err
	}
	return mgr.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: b}})
}

// commitLoad waits up to wait for servers to load the staged segments, and then makes them visible
// atomically. segments is the expected count.
func (mgr *loadsService) commitLoad(ctx context.Context, l *pb.Load, segments uint64, wait time.Duration) (*pb.Load, error) {
	if l.Status == pb.LoadStatus_LOAD_OPEN && l.Segments == segments { // otherwise there is nothing to wait for
		if err := mgr.awaitStaged(ctx, l, wait); err != nil {
			return nil, err
		}
	}
	out, err := mgr.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: segments}}})
	if err == nil {
		mgr.Log.Info("load committed", "load", l.Id, "segments", out.Segments, "rows", out.Rows, "replaced", out.Replaced)
	}
	return out, err
}

// awaitStaged waits until every staged segment of a load is served by all of
// its servers that are alive, and by one at least.
func (mgr *loadsService) awaitStaged(ctx context.Context, l *pb.Load, wait time.Duration) error {
	deadline := mgr.Now().Add(wait)
	for pause := commitPoll; ; pause = min(2*pause, time.Second) {
		missing := unloaded(mgr.Cluster.State(), l, mgr.Liveness.observed(ctx))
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
		if !mgr.Cluster.sleep(ctx, pause) {
			return api.ErrUnavailable
		}
	}
}

// stagedReports returns what live instances report about the segments of a load, by instance and
// segment name.
func stagedReports(st *state.State, l *pb.Load, observed map[string]observation) map[string]map[string]*pb.SegmentReport {
	want := map[string]bool{}
	for seg := range st.LoadSegments(l) {
		want[seg.Name] = true
	}
	reports := map[string]map[string]*pb.SegmentReport{}
	for id, o := range observed {
		if o.alive {
			reports[id] = map[string]*pb.SegmentReport{}
			for _, r := range o.beat.GetSegments() {
				if want[r.Name] {
					reports[id][r.Name] = r
				}
			}
		}
	}
	return reports
}

// unloaded describes the staged segments of a load that are not served yet.
func unloaded(st *state.State, l *pb.Load, observed map[string]observation) []string {
	reports := stagedReports(st, l, observed)
	var out []string
	for seg := range st.LoadSegments(l) {
		if why := missingAt(seg, reports); why != "" {
			out = append(out, "segment "+seg.Name+" "+why)
		}
	}
	return out
}

// missingAt returns why a segment is not served yet, or "".
func missingAt(seg *pb.Segment, reports map[string]map[string]*pb.SegmentReport) string {
	if len(seg.Replicas) == 0 {
		return "has no server: no live server in the table's tenant has at least a tenth of its disk free"
	}
	served := 0
	for _, id := range seg.Replicas {
		list, alive := reports[id]
		switch r := list[seg.Name]; {
		case !alive:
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

func (mgr *loadsService) abortLoad(ctx context.Context, a *pb.AbortLoad) (*pb.Load, error) {
	l, err := mgr.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: a}})
	if err == nil && l.Status == pb.LoadStatus_LOAD_ABORTED {
		mgr.Log.Info("load aborted", "load", l.Id, "reason", l.Reason)
	}
	return l, err
}

// keepLoads moves stalled consumers, finishes or aborts open loads, and deletes what loads leave
// behind.
func (c *Controller) keepLoads(ctx context.Context) error {
	return errors.Join(c.placement.moveStuck(ctx), c.subtasks.endSwaps(ctx), c.loads.finishRereads(ctx), c.loads.expireLoads(ctx), c.gc.dropRetired(ctx), c.loads.tidyLoads(ctx))
}

func (mgr *loadsService) expireLoads(ctx context.Context) error {
	st := mgr.Cluster.State()
	limit := durationSetting(st, settingLoadExpiry, mgr.LoadExpiry)
	oldest := mgr.Now().Add(-limit).UnixMicro()
	for l := range st.Loads() {
		if l.Status != pb.LoadStatus_LOAD_OPEN || l.TouchedMicros > oldest {
			continue
		}
		reason := fmt.Sprintf("no activity for %v", limit)
		if _, err := mgr.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason, TouchedMicros: l.TouchedMicros}); err != nil {
			return err
		}
	}
	return nil
}

// purgedKeep is how long files with purged rows are retained for running queries.
const purgedKeep = time.Minute

// dropRetired deletes replaced, truncated and deleted segments after their snapshot retention.
func (c *gcService) dropRetired(ctx context.Context) error {
	st := c.Cluster.State()
	oldest := map[uint32]int64{} // by table
	byTable := map[uint32][]string{}
	for seg := range st.RetiredSegments() {
		if _, known := oldest[seg.TableId]; !known {
			keep := c.snapshotRetention(st, st.Table(seg.TableId))
			if purges(st, seg.TableId) {
				keep = min(keep, purgedKeep)
			}
			oldest[seg.TableId] = c.Now().Add(-keep).UnixMicro()
		}
		// Until its retirement is archived, a restore needs the segment's file.
		if seg.RetiredMicros <= oldest[seg.TableId] && c.Archive.isArchived(seg.RetiredIndex) {
			byTable[seg.TableId] = append(byTable[seg.TableId], seg.Name)
		}
	}
	for id, names := range byTable {
		for part := range slices.Chunk(names, maxSegmentsPerCommand) {
			cmd := &pb.DeleteSegments{TableId: id, Segments: part, Reason: "replaced"}
			if _, err := c.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
				return err
			}
		}
		c.Log.Info("replaced segments dropped", "table", st.Table(id).GetName(), "segments", len(names))
	}
	return nil
}

// tidyLoads deletes the files of finished loads that were uploaded but never recorded, for example
// because a controller crashed.
func (mgr *loadsService) tidyLoads(ctx context.Context) error {
	if mgr.DeepStore == nil {
		return nil
	}
	st := mgr.Cluster.State()
	var done []uint64
	for l := range st.Loads() {
		if l.Status == pb.LoadStatus_LOAD_OPEN || l.Tidied {
			continue
		}
		if err := mgr.tidy(ctx, st, l); err != nil {
			return fmt.Errorf("could not clean up after load %d: %w", l.Id, err)
		}
		done = append(done, l.Id)
	}
	if len(done) == 0 {
		return nil
	}
	_, err := mgr.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_TidyLoads{TidyLoads: &pb.TidyLoads{Loads: done}}})
	return err
}

func (mgr *loadsService) tidy(ctx context.Context, st *state.State, l *pb.Load) error {
	if l.TableId == 0 {
		return nil // the load produced no files
	}
	// Another cluster may be running a load with the same table name and ID.
	if others, err := archive.OtherClusters(ctx, mgr.DeepStore, st.ClusterID); err != nil || len(others) > 0 {
		return err
	}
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
	for seg := range st.Deleted() {
		if len(seg.Replicas) > 0 && seg.Uri != "" {
			errs = append(errs, know(seg)) // its servers delete it
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err // an unresolved key could belong to a live segment
	}
	var orphans []string
	err := mgr.DeepStore.List(ctx, loadPrefix(st.Table(l.TableId).GetName(), l.Id), func(i objstore.Info) error {
		if !known[i.Key] && !st.Lent(i.Key) {
			orphans = append(orphans, i.Key)
		}
		return nil
	})
	for _, key := range orphans {
		err = errors.Join(err, mgr.DeepStore.Delete(ctx, key))
	}
	return err
}
