package members

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// SupersededRows returns pb.StatusResponse.superseded_rows, or nil if the leader does not respond.
func (t *Tracker) SupersededRows(ctx context.Context) map[uint32]uint64 {
	res, _ := t.SelectedStatus(ctx, &pb.ReportSelection{SupersededRows: true})
	return res.GetSupersededRows()
}

// UpdateSupersededRows applies the changes since the last request for the totals. Calling it regularly
// keeps such a request fast, and lets old cluster states and reports be garbage-collected.
func (t *Tracker) UpdateSupersededRows() {
	t.superseded.totals(t.Cluster.State(), t.Leases.All())
}

// supersededRows totals, by table, the rows that upserts or deduplication hide from queries and that the
// cluster state does not already record as deleted. Only servers know them, and they report them by segment.
type supersededRows struct {
	mu sync.Mutex // guards the fields below
	// state and observed are what the counts reflect. They are initially nil.
	state    *state.State
	observed map[string]Observation
	// The maps have no entries for counts of zero.
	bySegment map[string]tableRows
	byTable   map[uint32]uint64
}

type tableRows struct {
	table uint32
	rows  uint64
}

// totals returns the totals by table ID. It recounts only the segments whose record or reports differ from
// those of the previous call, and the segments of servers that have died or returned since.
func (s *supersededRows) totals(st *state.State, observed map[string]Observation) map[uint32]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == nil {
		s.state, s.bySegment, s.byTable = st, map[string]tableRows{}, map[uint32]uint64{}
	}
	oldState, oldObserved := s.state, s.observed
	s.state, s.observed = st, observed
	for old, now := range st.ChangedSegments(oldState) {
		s.recount(cmp.Or(now, old).Name)
	}
	for id, now := range observed {
		s.recountChanges(oldObserved[id], now)
	}
	for id, old := range oldObserved {
		if _, ok := observed[id]; !ok {
			s.recountChanges(old, Observation{})
		}
	}
	return maps.Clone(s.byTable)
}

// recountChanges recounts the segments that are affected by the difference between two observations of
// one server.
func (s *supersededRows) recountChanges(old, now Observation) {
	for name, change := range treemap.Diff(old.reports, now.reports) {
		if change.Old.GetSupersededRows() > 0 || change.New.GetSupersededRows() > 0 {
			s.recount(string(name))
		}
	}
	if old.Alive == now.Alive {
		return
	}
	for name, report := range treemap.All(now.reports) {
		if report.SupersededRows > 0 {
			s.recount(string(name))
		}
	}
}

func (s *supersededRows) recount(name string) {
	if old, ok := s.bySegment[name]; ok {
		delete(s.bySegment, name)
		if s.byTable[old.table] -= old.rows; s.byTable[old.table] == 0 {
			delete(s.byTable, old.table)
		}
	}
	seg := s.state.Segment(name)
	if rows := countSuperseded(seg, s.observed); rows > 0 {
		s.bySegment[seg.Name] = tableRows{seg.TableId, rows}
		s.byTable[seg.TableId] += rows
	}
}

// countSuperseded returns the share of seg, which may be nil, in its table's total.
func countSuperseded(seg *pb.Segment, observed map[string]Observation) (rows uint64) {
	for _, id := range seg.GetReplicas() {
		// Trust a dead server's count only for sealed (ONLINE) segments. The count for an
		// unsealed segment is provisional, and a dead server will never correct it.
		if r := observed[id].Report(seg.Name); observed[id].Alive || r.GetState() == "ONLINE" {
			rows = max(rows, r.GetSupersededRows())
		}
	}
	if rows == 0 || !clusterstate.Visible(seg) {
		return 0
	}
	return rows - min(clusterstate.DeletedRowCount(seg), rows)
}
