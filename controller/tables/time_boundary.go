package tables

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Boundaries moves the time boundaries of hybrid tables.
// Set its exported fields before use; options are documented in controller.Config.
type Boundaries struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker

	Log *slog.Logger
	Ctx context.Context // cancelled at shutdown
	Now func() time.Time

	lastPass passState // what the previous Reconcile saw; only the leader loop accesses it
}

// boundaryPeriod is how often the time boundaries of all hybrid tables are rechecked. A table whose
// segments have changed is rechecked on the next call of Reconcile. A check scans both tables, so large
// ones wait for state.ScanInterval in either case, unless the old boundary may hide rows.
const boundaryPeriod = time.Minute

// passState records the cluster state that the previous call of Reconcile saw, and the last check of
// each hybrid table, by the ID of its OFFLINE table.
type passState struct {
	seen   *state.State
	checks map[uint32]boundaryCheck
}

type boundaryCheck struct {
	at      time.Time
	changed bool // the table's segments have changed since
}

// mayHideRows reports whether a change since the state before can have left rows after the time boundary
// that only the OFFLINE table has: a load into it has committed, or the REALTIME table has lost segments.
func mayHideRows(before, st *state.State, offline, realtime uint32) bool {
	for l := range st.TableLoads(offline) {
		if l.Status == pb.LoadStatus_LOAD_COMMITTED && before.Load(l.Id).GetStatus() != l.Status {
			return true
		}
	}
	return st.Stored(realtime).Segments < before.Stored(realtime).Segments
}

// Reconcile updates the time boundaries that no operator has pinned. Loaded segments are
// served before they become visible, so a boundary never passes the queryable data. Only the leader
// loop may call it.
func (b *Boundaries) Reconcile(ctx context.Context) error {
	st, now := b.Cluster.State(), b.Now()
	var changed []uint32
	last := b.lastPass
	if last.seen != nil {
		changed = st.ChangedTables(last.seen)
	}
	b.lastPass = passState{st, map[uint32]boundaryCheck{}}
	var errs []error
	var observed map[string]members.Observation
	for tab := range st.Tables() {
		other := st.Counterpart(tab)
		if tab.Type != string(schema.Offline) || other == nil || tab.Boundary.GetFixed() {
			continue
		}
		check, checked := last.checks[tab.Id]
		check.changed = check.changed || slices.Contains(changed, tab.Id)
		since := now.Sub(check.at)
		wait := !check.changed && since < boundaryPeriod || since < state.ScanInterval(st.Stored(tab.Id).Segments+st.Stored(other.Id).Segments)
		touched := slices.Contains(changed, tab.Id) || slices.Contains(changed, other.Id)
		if checked && wait && (!touched || !mayHideRows(last.seen, st, tab.Id, other.Id)) {
			b.lastPass.checks[tab.Id] = check
			continue
		}
		if observed == nil {
			observed = b.Liveness.Observe(ctx)
		}
		if err := b.UpdateBoundary(ctx, st, tab, other, observed); err != nil {
			errs = append(errs, err) // without a recorded check, the next call tries again
		} else {
			b.lastPass.checks[tab.Id] = boundaryCheck{at: now}
		}
	}
	return errors.Join(errs...)
}

// UpdateBoundary recomputes the boundary of one hybrid pair and proposes any change.
func (b *Boundaries) UpdateBoundary(ctx context.Context, st *state.State, offline, realtime *pb.Table, observed map[string]members.Observation) error {
	def, err := clusterstate.DecodeTable(offline)
	if err != nil {
		return err
	}
	until, exact := state.MovedUntil(realtime)
	field := &def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)]
	facts := boundaryInputs{
		exact: exact && field.IsEpochBased(), moved: field.FromMicros(until) - 1,
		newest: newestRow(st, def, b.Now()), oldest: oldestRow(st, realtime, observed), set: offline.Boundary != nil,
	}
	to, ok := boundaryOf(def, facts)
	if ok {
		to = min(afterRoundedRows(st, offline.Id, to), facts.newest.at)
	}
	if offline.Boundary != nil && lookup.IsFuture(def, offline.Boundary.Time, b.Now()) {
		// A wrong timestamp in a loaded file put the time boundary in the future, so queries skip
		// all rows of the REALTIME table. Move the boundary back.
		if !ok && facts.oldest.known && !facts.oldest.none {
			to, ok = facts.oldest.at-1, true
		}
		if !ok || to >= offline.Boundary.Time {
			return nil
		}
		return b.Move(ctx, offline, &pb.TimeBoundary{Time: to})
	}
	if !ok || offline.Boundary != nil && (offline.Boundary.Time == to || offline.Boundary.Time > to && !isRetained(def, realtime, to, b.Now())) {
		return nil
	}
	return b.Move(ctx, offline, &pb.TimeBoundary{Time: to})
}

// afterRoundedRows returns the first time from at on that does not divide a segment with rounded times. Such a
// segment holds rows from after the boundary at times before it, and the REALTIME table would return them again.
func afterRoundedRows(st *state.State, offline uint32, at int64) int64 {
	var rounded []*pb.Segment
	for seg := range st.TableSegments(offline) {
		if seg.Rounded && seg.HasTime && seg.MaxTime > at && clusterstate.Visible(seg) {
			rounded = append(rounded, seg)
		}
	}
	slices.SortFunc(rounded, func(a, b *pb.Segment) int { return cmp.Compare(a.MinTime, b.MinTime) })
	for _, seg := range rounded {
		if seg.MinTime <= at {
			at = max(at, seg.MaxTime)
		}
	}
	return at
}

// isRetained reports whether the REALTIME table still retains rows as old as the time from. Only
// then may the time boundary move back that far.
func isRetained(def *schema.Table, realtime *pb.Table, from int64, now time.Time) bool {
	cfg, _, _, _, err := pinotconf.ParsePinotTable(realtime.ConfigJson)
	if err != nil || cfg.Retention == 0 {
		return err == nil
	}
	at, _, known := clusterstate.SegmentTimes(def, &pb.Segment{HasTime: true, MinTime: from, MaxTime: from})
	return known && at > now.Add(-cfg.Retention).UnixMicro()
}

// Move sets a boundary by compare-and-swap against offline.Boundary.
func (b *Boundaries) Move(ctx context.Context, offline *pb.Table, to *pb.TimeBoundary) error {
	_, err := b.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_MoveBoundary{MoveBoundary: &pb.MoveBoundary{
		TableId: offline.Id, Boundary: to, Expected: offline.Boundary}}})
	if err == nil {
		b.Log.Info("time boundary moved", "table", offline.Name, "to", to, "from", offline.Boundary)
	}
	return err
}

// rowTime is a timestamp in the time column's unit.
type rowTime struct {
	at    int64
	none  bool // the table has no row with a timestamp
	known bool
}

// boundaryInputs holds the inputs of boundaryOf.
type boundaryInputs struct {
	newest rowTime // timestamp of the OFFLINE table's newest row
	oldest rowTime // timestamp of the REALTIME table's oldest row
	set    bool    // the table already has a time boundary
	// exact is true if RealtimeToOfflineSegmentsTask fills the OFFLINE table. The task moves whole
	// time buckets, so no safety margin is needed.
	exact bool
	// moved is the latest time up to which RealtimeToOfflineSegmentsTask has copied all rows to the
	// OFFLINE table. OFFLINE data after that time may be incomplete.
	moved int64
}

// boundaryOf computes a hybrid table's time boundary. ok is false if the boundary should stay
// unchanged. As in Pinot, the boundary is one day (one hour for hourly pushes) before the newest
// OFFLINE row, because the last period may be incomplete. The boundary is later if the REALTIME
// table does not reach back that far.
func boundaryOf(def *schema.Table, f boundaryInputs) (at int64, ok bool) {
	if f.newest.none || !f.newest.known {
		return 0, false
	}
	field := &def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)]
	at = field.Earlier(f.newest.at, boundaryMargin(def))
	if f.exact {
		at = min(f.newest.at, f.moved)
	}
	switch {
	case f.oldest.none:
		return f.newest.at, true
	case !f.oldest.known:
		return f.newest.at, !f.set
	case f.oldest.at > math.MinInt64:
		at = max(at, min(f.oldest.at-1, f.newest.at))
	}
	return at, true
}

// boundaryMargin returns the period before the newest OFFLINE row that may be incomplete.
func boundaryMargin(def *schema.Table) time.Duration {
	if def.Config.Hourly {
		return time.Hour
	}
	return 24 * time.Hour
}

// ExtendImportedRange extends the time range of a segment imported from Pinot to the end of the
// interval to which its timestamps were rounded down. Otherwise the time boundary would fall inside
// that interval, and the REALTIME table would return the interval's rows a second time.
func (b *Boundaries) ExtendImportedRange(offline *pb.Table, seg *pb.Segment) error {
	realtime := b.Cluster.State().Counterpart(offline)
	if offline.Type != string(schema.Offline) || realtime == nil || !seg.HasTime {
		return nil
	}
	def, err := clusterstate.DecodeTable(realtime)
	if err != nil || def.Config.ImportWatermark == 0 {
		return err
	}
	field := &def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)]
	period := def.Config.Tasks[schema.TaskRealtimeToOffline].Period("roundBucketTimePeriod", 0)
	if width := field.FromMicros(period.Microseconds()); width > 0 && field.IsEpochBased() && seg.MaxTime%width == 0 {
		seg.MaxTime = max(seg.MaxTime, min(seg.MaxTime+width, field.FromMicros(def.Config.ImportWatermark*1000))-1)
		seg.Rounded = true
	}
	return nil
}

// newestRow returns the time of a table's newest visible row, ignoring segments with implausible or
// future times.
func newestRow(st *state.State, def *schema.Table, now time.Time) rowTime {
	out := rowTime{none: true}
	for seg := range st.TableSegments(def.ID) {
		if !clusterstate.Visible(seg) || !seg.HasTime {
			continue
		}
		if _, newest, ok := clusterstate.SegmentTimes(def, seg); ok && !clusterstate.PlausibleTime(newest) || lookup.IsFuture(def, seg.MaxTime, now) {
			continue
		}
		if out.none || seg.MaxTime > out.at {
			out = rowTime{at: seg.MaxTime, known: true}
		}
	}
	return out
}

// oldestRow returns the time of a REALTIME table's oldest visible row. The result can be unknown
// until servers report their consuming segments.
func oldestRow(st *state.State, tab *pb.Table, observed map[string]members.Observation) rowTime {
	out := rowTime{none: true, known: true}
	see := func(at int64) {
		if out.none || at < out.at {
			out.at, out.none = at, false
		}
	}
	reports := members.LeadingReports(observed, tab.Id)
	for seg := range st.TableSegments(tab.Id) {
		switch r := reports[seg.Name]; {
		case !clusterstate.Visible(seg):
		case seg.HasTime:
			see(seg.MinTime)
		case lookup.HasFile(seg): // a sealed segment without a time range has no timestamped rows
		case r.GetHasTime():
			see(r.MinTime)
		case r == nil || r.Rows > 0:
			out.known = false
		}
	}
	if !out.none {
		// The result is usable even if some consuming segments have not been reported yet. Older
		// rows in those segments would only permit an earlier time boundary.
		out.known = true
	} else if !out.known {
		out.none = false
	}
	return out
}

// SealedBefore reports whether all rows older than the time before are in sealed segments, and the
// consumers have caught up. Once a partition has sealed a row with a timestamp of at least late,
// its older unsealed rows are ignored. Otherwise a few late arrivals in each segment would keep the result
// false forever. status.MoveBacklog says which backlogs are ignored. Times are in microseconds.
//
// st must be the state from which the caller takes the sealed segments. In a later state, more may be sealed.
func (b *Boundaries) SealedBefore(st *state.State, tab *pb.Table, before, late int64) bool {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return false
	}
	backlog := status.NewMoveBacklog(st, tab, def, b.Liveness.Observe(b.Ctx), late, b.Now())
	for seg := range st.TableSegments(tab.Id) {
		if !clusterstate.Visible(seg) || lookup.HasFile(seg) {
			continue
		}
		r, passed := backlog.Reports[seg.Name], backlog.Passed[seg.Partition]
		if seg.Status == pb.SegmentStatus_SEGMENT_ENDED && passed {
			continue // a table with many busy partitions always has a segment that is being built
		}
		if backlog.Blocks(seg) {
			return false
		}
		oldest, _, ok := clusterstate.SegmentTimes(def, &pb.Segment{HasTime: r.HasTime, MinTime: r.MinTime, MaxTime: r.MinTime})
		if r.Rows > 0 && !passed && (!ok || oldest < before) {
			return false
		}
	}
	return true
}

// withoutUnmoved filters names, the segments about to expire. It omits those that
// RealtimeToOfflineSegmentsTask has not processed yet, because they have the only copy of their rows.
func (b *Boundaries) withoutUnmoved(tab *pb.Table, names []string) ([]string, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	if task := def.Config.Tasks[schema.TaskRealtimeToOffline]; task == nil || task.Off() {
		return names, nil
	}
	until, _ := state.MovedUntil(tab)
	st := b.Cluster.State()
	kept := len(names)
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		seg := st.Segment(name)
		if seg == nil { // deleted since the caller has listed it
			return false
		}
		_, newest, ok := clusterstate.SegmentTimes(def, seg)
		return ok && newest >= until
	})
	if kept -= len(names); kept > 0 {
		b.Log.Warn("expired segments are retained until their rows have been moved to the OFFLINE table", "table", tab.Name, "segments", kept)
	}
	return names, nil
}

// CoverExpired advances the boundary past expiring REALTIME segments, as far as the OFFLINE table
// reaches, so that queries see no gap. If the boundary is pinned, the segments that would advance it stay
// instead. It returns the segments that may be deleted.
func (b *Boundaries) CoverExpired(ctx context.Context, tab *pb.Table, names []string) ([]string, error) {
	st := b.Cluster.State()
	offline := st.Counterpart(tab)
	if len(names) == 0 || offline == nil || tab.Type != string(schema.Realtime) {
		return names, nil
	}
	names, err := b.withoutUnmoved(tab, names)
	if err != nil {
		return nil, err
	}
	def, err := clusterstate.DecodeTable(offline)
	if err != nil {
		return nil, err
	}
	if offline.Boundary == nil {
		return names, nil
	}
	newest := newestRow(st, def, b.Now())
	to := offline.Boundary.Time
	if offline.Boundary.Fixed {
		free := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			seg := st.Segment(name)
			return seg.GetHasTime() && newest.known && min(seg.MaxTime, newest.at) > to
		})
		if kept := len(names) - len(free); kept > 0 {
			b.Log.Warn("expired segments are retained because the pinned time boundary hides their rows in the OFFLINE table", "table", tab.Name, "segments", kept)
		}
		return free, nil
	}
	for _, name := range names {
		if seg := st.Segment(name); seg.GetHasTime() && newest.known {
			to = max(to, min(seg.MaxTime, newest.at))
		}
	}
	if to > offline.Boundary.Time {
		return names, b.Move(ctx, offline, &pb.TimeBoundary{Time: to})
	}
	return names, nil
}

// Pin fixes the boundary at the given time, or at the newest OFFLINE row if at is nil. All
// OFFLINE segments must be served.
func (b *Boundaries) Pin(ctx context.Context, offline *pb.Table, at *int64) (*pb.TimeBoundary, error) {
	st := b.Cluster.State()
	observed := b.Liveness.Observe(ctx)
	to := &pb.TimeBoundary{Fixed: true, Time: math.MinInt64}
	rows := false
	for seg := range st.TableSegments(offline.Id) {
		if !clusterstate.Visible(seg) {
			continue
		}
		if !slices.ContainsFunc(clusterstate.Serving(seg), func(id string) bool { return observed[id].Alive }) {
			return nil, api.Errorf(http.StatusServiceUnavailable,
				"cannot move the time boundary: segment %s of %s is not being served",
				seg.Name, lookup.TypedName(offline))
		}
		if seg.HasTime {
			to.Time, rows = max(to.Time, seg.MaxTime), true
		}
	}
	switch {
	case !rows:
		return nil, api.Errorf(http.StatusServiceUnavailable, "cannot set a time boundary: %s has no rows with a time value", lookup.TypedName(offline))
	case at != nil && *at > to.Time:
		return nil, apierr.Conflict("cannot set the time boundary: %s has no rows at or after the requested time", lookup.TypedName(offline))
	case at != nil:
		if end := afterRoundedRows(st, offline.Id, *at); end != *at {
			def, err := clusterstate.DecodeTable(offline)
			if err != nil {
				return nil, err
			}
			return nil, apierr.Conflict("cannot set the time boundary: a rollup has rounded the times of the rows around it, "+
				"so queries would count some rows twice; the next possible boundary is %s", clusterstate.BoundaryText(def, &pb.TimeBoundary{Time: end}))
		}
		to.Time = *at
	}
	return to, b.retryIfMoved(offline, func(offline *pb.Table) error { return b.Move(ctx, offline, to) })
}

// retryIfMoved calls change with the table, and again with its latest state whenever change loses a race to move
// the boundary. The leader loop moves a boundary right after a load, which is also when operators send requests.
func (b *Boundaries) retryIfMoved(offline *pb.Table, change func(offline *pb.Table) error) error {
	for {
		err := change(offline)
		latest := b.Cluster.State().Table(offline.Id)
		if !errors.Is(err, api.ErrConflict) || latest == nil || proto.Equal(latest.Boundary, offline.Boundary) {
			return err
		}
		offline = latest
	}
}

// Unpin makes a boundary automatic again and recomputes it.
func (b *Boundaries) Unpin(ctx context.Context, offline *pb.Table) error {
	err := b.retryIfMoved(offline, func(offline *pb.Table) error {
		if !offline.Boundary.GetFixed() {
			return nil
		}
		return b.Move(ctx, offline, &pb.TimeBoundary{Time: offline.Boundary.Time})
	})
	if err != nil {
		return err
	}
	return b.ReconcileTable(ctx, offline.Id)
}

// ReconcileTable recomputes the boundary of the OFFLINE table with the given ID.
func (b *Boundaries) ReconcileTable(ctx context.Context, id uint32) error {
	offline := b.Cluster.State().Table(id)
	if offline == nil {
		return nil
	}
	return b.retryIfMoved(offline, func(offline *pb.Table) error {
		st := b.Cluster.State()
		realtime := st.Counterpart(offline)
		if realtime == nil || offline.Boundary.GetFixed() {
			return nil
		}
		return b.UpdateBoundary(ctx, st, offline, realtime, b.Liveness.Observe(ctx))
	})
}

// Reset discards what Reconcile remembers from an earlier leadership term, so that its next call
// checks all tables. Only the leader loop may call it.
func (b *Boundaries) Reset() { b.lastPass = passState{} }
