// Package balance decides when segments move: immediately when a server is lost, otherwise through
// rebalance and drain jobs. Package assign decides where they go. The package does no I/O: it takes
// the state, server health and time and returns commands, so tests can simulate whole clusters.
package balance

import (
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Limits configures and throttles segment moves.
type Limits struct {
	// Auto enables automatic rebalancing. A table config may override it.
	Auto bool
	// Delay is how long the set of servers must be stable before automatic rebalancing starts.
	Delay time.Duration
	// Moves limits concurrent incoming segments per server, and Bytes the bytes in flight in the
	// cluster. Zero means unlimited.
	Moves int
	Bytes int64
	// Timeout is how long a new replica may take to start serving.
	Timeout time.Duration
}

// These limits keep one pass short in a large cluster. The next pass continues the work.
const (
	segmentsPerPass       = 50_000
	assignmentsPerCommand = 1000
	openAutoJobs          = 16
)

// retryInterval is how often under-replicated tables are retried if no server has changed.
const retryInterval = 30 * time.Second

// recheckPeriod is how often the other tables are checked for missing replicas. A disk fills and empties without
// changing its server's status.
const recheckPeriod = 5 * time.Minute

// agePeriod is how often the balancer checks for segments that belong on other servers because they
// were sealed or have aged into another tier; see assign.Rules.DependsOnAge.
const agePeriod = time.Minute

// Balancer schedules segment moves on the leader. It remembers which tables it has checked, in
// order to skip unchanged ones. A new leader starts with an empty Balancer. It is not safe for
// concurrent use.
type Balancer struct {
	limits  Limits
	tables  map[uint32]*tableState
	movers  map[string]*mover
	waiting map[string]time.Time  // start time of each move in progress, by moveKey
	loading map[replica]time.Time // when a job first found each replica that does not serve yet

	servers uint64    // hash of the servers' attributes in the last pass, to detect changes
	changed time.Time // when the set of servers or their attributes last changed
}

// replica identifies a server's copy of a segment.
type replica struct{ segment, server string }

// tableState caches a table's rules and the results of its last checks.
type tableState struct {
	rules   *assign.Rules
	version uint32 // table version from which rules was built
	parts   int
	// checked is true once the table has been checked for missing replicas. short is true if that
	// check could not place all of them.
	checked, short bool
	health         uint64 // hash of the servers' status at the last check for missing replicas
	tried          time.Time
	// balanced is true if autoRebalance has examined the table since the set of servers last
	// changed, and so can skip it.
	balanced bool
	aged     time.Time
}

// NewBalancer returns an empty Balancer.
func NewBalancer() *Balancer {
	return &Balancer{tables: map[uint32]*tableState{}, movers: map[string]*mover{}, waiting: map[string]time.Time{}}
}

// Reconcile runs one pass and returns commands that finish moves, replace lost replicas, start
// automatic rebalance jobs and unregister removed instances.
func (bal *Balancer) Reconcile(st *state.State, h assign.Health, l Limits, now time.Time) []*pb.Command {
	c := assign.Survey(st, h)
	bal.limits = l
	bal.prune(st)
	var out []*pb.Command
	out = append(out, assignments("moved", bal.finishMoves(st, c, now))...)
	out = append(out, bal.repair(st, c, now, segmentsPerPass)...)
	out = append(out, bal.autoRebalance(st, c, now)...)
	for in := range st.Instances() {
		if in.Removed && st.Held(0, in.Id) == (state.Held{}) && h.Alive != nil && !h.Alive(in.Id) {
			out = append(out, &pb.Command{Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: in.Id}}})
		}
	}
	return out
}

// assignments splits list into commands of bounded size.
func assignments(reason string, list []*pb.Assignment) (out []*pb.Command) {
	for part := range slices.Chunk(list, assignmentsPerCommand) {
		out = append(out, &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: part, Reason: reason}}})
	}
	return out
}

// prune drops the state of deleted tables and finished jobs.
func (bal *Balancer) prune(st *state.State) {
	for id := range bal.tables {
		if st.Table(id) == nil {
			delete(bal.tables, id)
		}
	}
	for id := range bal.movers {
		if !state.JobOpen(st.Job(id)) {
			delete(bal.movers, id)
		}
	}
}

// finishMoves completes the moves whose new replicas are serving queries, and aborts the moves that
// have timed out.
func (bal *Balancer) finishMoves(st *state.State, c *assign.Cluster, now time.Time) []*pb.Assignment {
	var out []*pb.Assignment
	still, seen := map[string]time.Time{}, map[string]bool{}
	for seg := range st.Moving() {
		rules := bal.rulesOf(st, seg)
		key := assign.UnitKey(rules, seg)
		if seen[key] {
			continue
		}
		seen[key] = true
		u := c.Unit(rules, seg)
		if a := u.FinishMove(); a != nil {
			out = append(out, a...)
			continue
		}
		since, known := bal.waiting[moveKey(rules, seg)]
		if !known {
			since = now
		}
		if bal.limits.Timeout > 0 && now.Sub(since) > bal.limits.Timeout {
			if a := u.AbortMove(); a != nil {
				bal.markTimedOut(u.Segments())
				out = append(out, a...)
				continue
			}
		}
		still[moveKey(rules, seg)] = since
	}
	bal.waiting = still
	return out
}

// moveKey identifies the move of a segment. It includes the replicas, so that a server that replaces a lost one during
// the move gets the full timeout.
func moveKey(rules *assign.Rules, seg *pb.Segment) string {
	return fmt.Sprint(assign.UnitKey(rules, seg), seg.Replicas)
}

// rulesOf returns the placement rules of a segment's table, or nil if the table's config cannot be
// parsed.
func (bal *Balancer) rulesOf(st *state.State, seg *pb.Segment) *assign.Rules {
	if w := bal.tableStateOf(st.Table(seg.TableId)); w != nil {
		return w.rules
	}
	return nil
}

// tableStateOf returns a table's state with up-to-date rules, or nil if its config cannot be
// parsed.
func (bal *Balancer) tableStateOf(tab *pb.Table) *tableState {
	w := bal.tables[tab.Id]
	if w == nil {
		w = &tableState{}
		bal.tables[tab.Id] = w
	}
	if w.rules == nil || w.version != tab.Version || w.parts != hashInstancePartitions(tab) {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			return nil
		}
		*w = tableState{rules: rules, version: tab.Version, parts: hashInstancePartitions(tab)}
	}
	return w
}

// hashInstancePartitions returns a hash of a table's assignment of servers to replica groups, for
// change detection.
func hashInstancePartitions(tab *pb.Table) int {
	if len(tab.InstancePartitions) == 0 {
		return 0
	}
	h := fnv.New32a()
	for _, p := range tab.InstancePartitions {
		fmt.Fprint(h, p.Class, p.Fixed)
		for _, g := range p.Groups {
			fmt.Fprint(h, g.Instances)
		}
	}
	return int(h.Sum32())
}

// repair adds replicas to under-replicated segments, table by table. To bound the work per pass, it
// stops after the table that takes the number of examined segments over budget.
func (bal *Balancer) repair(st *state.State, c *assign.Cluster, now time.Time, budget int) (cmds []*pb.Command) {
	var out []*pb.Assignment
	health, gone := c.Signature(true), c.LostServers()
	var urgent, unseen []*pb.Table
	for tab := range st.Tables() {
		w := bal.tableStateOf(tab)
		if w == nil {
			continue
		}
		unassigned := st.NumUnassigned(tab.Id) > 0
		lost := unassigned || w.short
		for _, id := range gone {
			lost = lost || st.Held(tab.Id, id) != (state.Held{})
		}
		// If the last check placed every replica, a segment without one is new, and need not wait for a retry.
		if unassigned && !w.short || lost && (w.health != health || now.Sub(w.tried) >= retryInterval) {
			urgent = append(urgent, tab)
		} else if !w.checked || w.health != health || now.Sub(w.tried) >= recheckPeriod {
			// Look for missing replicas, because a segment that was created while servers were
			// unresponsive or full can have too few.
			unseen = append(unseen, tab)
		}
	}
	// Handle the least recently checked tables first. Otherwise a flapping server could make every
	// pass spend its budget on the same tables.
	byLastCheck := func(a, b *pb.Table) int { return bal.tables[a.Id].tried.Compare(bal.tables[b.Id].tried) }
	slices.SortStableFunc(urgent, byLastCheck)
	slices.SortStableFunc(unseen, byLastCheck)
	for n, tab := range append(urgent, unseen...) {
		if budget < 0 {
			break
		}
		w := bal.tableStateOf(tab)
		// Reassign servers to replica groups only for tables that have lost replicas or were never
		// checked for missing replicas. For other tables, autoRebalance does so once the set of
		// servers is stable.
		if n < len(urgent) || !w.checked {
			if cmd := repartition(c, tab, w.rules); cmd != nil {
				cmds = append(cmds, cmd)
				// Moves depend on the new replica groups, so plan them in a later pass, after cmd
				// is applied.
				continue
			}
		}
		p := c.PlanTable(w.rules, assign.Scope{RepairOnly: true}, now.UnixMicro())
		w.checked, w.short, w.health, w.tried = true, p.Short > 0, health, now
		budget -= p.Segments
		for i := range p.Moves {
			out = append(out, c.Begin(w.rules, &p.Moves[i])...)
		}
	}
	return append(cmds, assignments("server lost", out)...)
}

// autoRebalance starts jobs for tables whose segments are misplaced or unbalanced after a change of
// servers, tags, table config or segment age.
func (bal *Balancer) autoRebalance(st *state.State, c *assign.Cluster, now time.Time) []*pb.Command {
	if sig := c.Signature(false); sig != bal.servers {
		bal.servers, bal.changed = sig, now
		for _, w := range bal.tables {
			w.balanced = false
		}
	}
	if now.Sub(bal.changed) < bal.limits.Delay || c.HasSuspectServers() {
		return nil
	}
	busy, open := map[uint32]bool{}, 0
	for j := range st.Jobs() {
		if state.JobOpen(j) && j.Kind == KindRebalance {
			busy[j.TableId] = true
			if j.Owner == "" {
				open++
			}
		}
	}
	var out []*pb.Command
	budget := segmentsPerPass
	for tab := range st.Tables() {
		w := bal.tableStateOf(tab)
		if w == nil || busy[tab.Id] || budget < 0 || open >= openAutoJobs {
			continue
		}
		aged := w.rules.DependsOnAge() && now.Sub(w.aged) >= max(agePeriod, state.ScanInterval(st.Stored(tab.Id).Segments))
		if w.balanced && !aged {
			continue
		}
		if anchor := c.Anchor(w.rules); anchor != 0 && (busy[anchor] || !bal.tables[anchor].balanced) {
			// This table is colocated with another table, the anchor, and copies its placement.
			// Wait until the anchor is balanced, so that this table's hash buckets do not move
			// twice.
			continue
		}
		if cmd := repartition(c, tab, w.rules); cmd != nil {
			out = append(out, cmd)
			// Moves depend on the new replica groups, so plan them in a later pass, after cmd is
			// applied.
			continue
		}
		w.balanced, w.aged = true, now
		if on := w.rules.Rebalance; on == "off" || on == "" && !bal.limits.Auto {
			continue
		}
		p := c.PlanTable(w.rules, assign.Scope{Balance: true, Consuming: true}, now.UnixMicro())
		budget -= p.Segments
		w.balanced = p.Later == 0
		if len(p.Moves) > 0 {
			busy[tab.Id] = true
			out = append(out, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{
				Job: Rebalance(tab, &Params{Reason: "servers, tags, table config or segment ages changed"}, ""),
			}}})
			open++
		}
	}
	return out
}

// repartition returns the command that updates a table's assignment of servers to replica groups,
// or nil if no update is needed or possible.
func repartition(c *assign.Cluster, tab *pb.Table, r *assign.Rules) *pb.Command {
	parts := r.ChangedPartitions(c)
	if len(parts) == 0 {
		return nil
	}
	return &pb.Command{Body: &pb.Command_SetInstancePartitions{SetInstancePartitions: &pb.SetInstancePartitions{TableId: tab.Id, Partitions: parts}}}
}
