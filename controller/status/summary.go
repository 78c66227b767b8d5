// Package status summarizes table sizes, ingestion problems and cluster load for the API and the
// console. Accountant meters storage for cost reports and enforces storage quotas.
package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Reporter computes the size, health and load of the cluster.
// Set its exported fields before use; options are documented in controller.Config.
type Reporter struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker
	Proxy    *proxy.Client

	Ctx    context.Context // cancelled at shutdown
	Secret string
	Now    func() time.Time

	activity  activityHistory
	summaries summaryCache
	sums      tableSums
}

// Summary holds the size and health of all tables. It is shared and must not be modified.
type Summary struct {
	At     time.Time
	Tables []rest.TableInfo // one summary per table or view, sorted by name and type
	Sum    rest.TableInfo
}

// summaryCache caches the latest Summary, because computing one scans all tables and heartbeats.
type summaryCache struct {
	mu   sync.Mutex // also held while computing a summary
	last *Summary
	took time.Duration
}

// summaryTTLFactor is the lifetime of a cached Summary, as a multiple of the time taken to compute it.
// That limits recomputation to about a tenth of a core.
const summaryTTLFactor = 10

// Summary returns a recent summary of all tables.
func (rp *Reporter) Summary(ctx context.Context) *Summary {
	s := &rp.summaries
	s.mu.Lock()
	defer s.mu.Unlock()
	begun := rp.Now()
	if s.last == nil || begun.Sub(s.last.At) >= summaryTTLFactor*s.took {
		s.last = rp.sumUp(ctx)
		s.last.At, s.took = begun, rp.Now().Sub(begun)
	}
	return s.last
}

func (rp *Reporter) sumUp(ctx context.Context) *Summary {
	st := rp.Cluster.State()
	superseded := rp.Liveness.SupersededRows(ctx)
	observed := rp.Liveness.ObserveSegments(ctx, func(yield func(*pb.Segment) bool) {
		for t := range st.Tables() {
			for seg := range st.PendingSegments(t.Id) {
				if !yield(seg) {
					return
				}
			}
		}
	})
	consumption, faults, lost := consumptionOf(observed), StreamErrorsOf(observed), lostByTable(st, observed)
	out := &Summary{Tables: []rest.TableInfo{}, Sum: rest.TableInfo{Lag: -1, Freshness: -1}}
	for o := range st.Objects() {
		stores := func(id uint32) bool { return st.ViewOf(st.Table(id)) == o }
		if lookup.IsView(o) && !slices.ContainsFunc(o.Uses, stores) {
			out.Tables = append(out.Tables, rest.TableInfo{Name: o.Name, Kind: o.Kind, Lag: -1, Freshness: -1})
		}
	}
	for t := range st.Tables() {
		info := rp.TableInfo(t, observed)
		if view := st.ViewOf(t); view != nil {
			info.Kind = view.Kind
		}
		info.Rows -= min(superseded[t.Id], info.Rows)
		info.Problem = cmp.Or(rp.IngestionProblem(st, t, faults), lost[t.Id].problem(observed))
		if of := consumption[t.Id]; of != nil {
			info.RowsPerSecond, info.Lag, info.Freshness = of.sums()
		}
		if t.Pending == nil { // until its transaction commits, a table has only a temporary name
			out.Tables = append(out.Tables, info)
		}
		addTableInfo(&out.Sum, &info)
	}
	slices.SortFunc(out.Tables, func(a, b rest.TableInfo) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type)) })
	return out
}

func addTableInfo(t *rest.TableInfo, o *rest.TableInfo) {
	t.Segments, t.Consuming, t.Uncounted = t.Segments+o.Segments, t.Consuming+o.Consuming, t.Uncounted+o.Uncounted
	t.Rows, t.Bytes, t.RowsPerSecond = t.Rows+o.Rows, t.Bytes+o.Bytes, t.RowsPerSecond+o.RowsPerSecond
	t.Lag, t.Freshness = max(t.Lag, o.Lag), max(t.Freshness, o.Freshness)
}

// consumption holds the report of the most advanced replica of each partition of a table.
type consumption map[uint32]*pb.ConsumerReport

func consumptionOf(observed map[string]members.Observation) map[uint32]consumption {
	out := map[uint32]consumption{}
	for _, o := range observed {
		if !o.Alive {
			continue
		}
		for _, r := range o.Heartbeat.GetConsumers() {
			of := out[r.TableId]
			if of == nil {
				of = consumption{}
				out[r.TableId] = of
			}
			if best := of[r.Partition]; best == nil || r.Rows > best.Rows {
				of[r.Partition] = r
			}
		}
	}
	return out
}

// sums returns the total rows per second, and the maximum lag and freshness in milliseconds (-1 if
// unknown).
func (c consumption) sums() (rate float64, lag, freshness int64) {
	lag, freshness = -1, -1
	for _, r := range c {
		if !members.IsFeederReport(r) {
			rate += r.RowsPerSecond
		}
		lag = max(lag, r.LagMillis)
		// The age of the last SQL write is not an ingestion delay.
		if !schema.IsWritePartition(r.Partition) {
			freshness = max(freshness, r.FreshnessMillis)
		}
	}
	return rate, lag, freshness
}

// TableInfo summarizes a table, excluding its deleted rows. For a consuming segment, it uses the
// highest row count that any replica reports in observed, which may be nil.
func (rp *Reporter) TableInfo(t *pb.Table, observed map[string]members.Observation) rest.TableInfo {
	info := rest.TableInfo{Name: t.Name, Kind: "table", Type: t.Type, Lag: -1, Freshness: -1}
	st := rp.Cluster.State()
	sums := rp.sums.table(st, t.Id)
	info.Segments, info.Consuming, info.Rows, info.Bytes = sums.segments, len(sums.consuming), sums.sealed.rows-sums.sealed.deleted, sums.sealed.bytes
	for name, known := range sums.consuming {
		rows, size := known.rows, known.bytes
		reports := members.ReportsOn(observed, st.Segment(name))
		for _, rep := range reports {
			rows, size = max(rows, rep.Report.Rows), max(size, rep.Report.Bytes)
		}
		if len(reports) == 0 {
			info.Uncounted++
		}
		info.Rows += rows - min(known.deleted, rows)
		info.Bytes += size
	}
	return info
}

// IngestionProblem explains why a table is not ingesting, or returns "".
func (rp *Reporter) IngestionProblem(st *state.State, tab *pb.Table, faults streamErrors) string {
	if s := clusterstate.Stopped(tab.Name, st.TablePartitions(tab.Id)); s != "" {
		return s
	}
	if p := clusterstate.PauseOf(tab); p != nil {
		return clusterstate.Paused(tab.Name, p)
	}
	return faults[tab.Name]
}

// streamErrors maps a table name to a server's error in reading its stream or persisting its
// segments.
type streamErrors map[string]string

// StreamErrorsOf collects the ingestion errors that live servers report, by table name.
func StreamErrorsOf(observed map[string]members.Observation) streamErrors {
	out := streamErrors{}
	// Iterate in descending order, so that the stream error from the server with the lowest ID is
	// the one that remains.
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(observed))) {
		if !observed[id].Alive {
			continue
		}
		for part, fault := range observed[id].Heartbeat.GetHealth() {
			if table, ok := strings.CutPrefix(part, "stream "); ok && fault != "" && fault != "ok" {
				out[table] = id + " cannot read the stream: " + fault
			} else if table, ok := strings.CutPrefix(part, "copies "); ok && out[table] == "" {
				out[table] = id + " cannot keep a durable copy of a segment: " + fault
			}
		}
	}
	return out
}
