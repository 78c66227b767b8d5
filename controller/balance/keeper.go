// Package balance decides when segments move: at once when a server is lost, and
// otherwise as jobs that operators or the cluster itself begin. It is a pure
// function of the state, of who is alive and of the time, so that whole clusters
// are simulated in tests; where segments go is the business of assign. It knows no
// log and no network.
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

// Limits bound what is done at once.
type Limits struct {
	// Auto tells whether segments move by themselves when servers come and go; a
	// table may say otherwise.
	Auto bool
	// Delay is how long after the last change of servers that begins, so that several
	// that come together are planned for together.
	Delay time.Duration
	// Moves is how many segments a server receives at once, Bytes how much all
	// servers receive; 0 means no bound.
	Moves int
	Bytes int64
	// Timeout is how long a new copy may take until it serves.
	Timeout time.Duration
}

// Bounds of one look, so that it takes a moment also in a cluster of a million
// segments: the rest is looked at next time.
const (
	segmentsPerLook = 50_000
	assignmentsOnce = 1000
	openAutoJobs    = 16
)

// retryPause is how long tables that lack copies rest until they are tried again
// although nothing has changed.
const retryPause = 30 * time.Second

// agePeriod is how often tables are looked at whose segments change their servers by
// age or when they are sealed.
const agePeriod = time.Minute

// Keeper is a leader's memory of what it has looked at. What has not changed since
// is not looked at again. All that it knows follows from the state: a new leader
// begins with an empty one. It is not safe for concurrent use.
type Keeper struct {
	limits  Limits
	tables  map[uint32]*watched
	movers  map[string]*mover
	waiting map[string]time.Time // units on the move by assign.Unit.Key, since when

	servers uint64    // what placement depends on, as of the last look
	changed time.Time // when that was last seen to change
}

// watched is what is remembered of a table.
type watched struct {
	rules   *assign.Rules
	version uint32 // of the table and its instance partitions, that rules are of
	parts   int
	// fresh is unset until missing copies were looked for; short tells that some
	// could not be made.
	fresh, short bool
	health       uint64 // the state of all servers then
	tried        time.Time
	// settled is the value of Keeper.servers when it was last checked whether
	// segments lie as they should.
	settled uint64
	aged    time.Time
}

// NewKeeper returns a keeper that has seen nothing.
func NewKeeper() *Keeper {
	return &Keeper{tables: map[uint32]*watched{}, movers: map[string]*mover{}, waiting: map[string]time.Time{}}
}

// Look returns what is to be done now that needs no job: copies for those lost,
// the end of moves whose new copies serve, and new jobs of the cluster's own.
func (k *Keeper) Look(st *state.State, h assign.Health, l Limits, now time.Time) []*pb.Command {
	c := assign.Survey(st, h)
	k.limits = l
	k.forget(st)
	var out []*pb.Command
	out = append(out, assignments("moved", k.settle(st, c, now))...)
	out = append(out, k.repair(st, c, now)...)
	out = append(out, k.tidy(st, c, now)...)
	for in := range st.Instances() {
		if in.Removed && st.Held(0, in.Id) == (state.Held{}) && h.Alive != nil && !h.Alive(in.Id) {
			out = append(out, &pb.Command{Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: in.Id}}})
		}
	}
	return out
}

// assignments makes commands of bounded size.
func assignments(reason string, list []*pb.Assignment) []*pb.Command {
	var out []*pb.Command
	for part := range slices.Chunk(list, assignmentsOnce) {
		out = append(out, &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: part, Reason: reason}}})
	}
	return out
}

// forget drops what is remembered of tables and jobs that are gone.
func (k *Keeper) forget(st *state.State) {
	for id := range k.tables {
		if st.Table(id) == nil {
			delete(k.tables, id)
		}
	}
	for id := range k.movers {
		if !state.JobOpen(st.Job(id)) {
			delete(k.movers, id)
		}
	}
}

// settle ends moves whose new copies serve, and takes back those that last too long.
func (k *Keeper) settle(st *state.State, c *assign.Cluster, now time.Time) []*pb.Assignment {
	var out []*pb.Assignment
	still, seen := map[string]time.Time{}, map[string]bool{}
	for seg := range st.Unsettled() {
		u := c.Unit(k.rulesOf(st, seg), seg)
		key := u.Key()
		if seen[key] {
			continue
		}
		seen[key] = true
		if a := u.Settle(); a != nil {
			out = append(out, a...)
			continue
		}
		since, known := k.waiting[key]
		if !known {
			since = now
		}
		if k.limits.Timeout > 0 && now.Sub(since) > k.limits.Timeout {
			if a := u.GiveUp(); a != nil {
				k.gaveUp(a)
				out = append(out, a...)
				continue
			}
		}
		still[key] = since
	}
	k.waiting = still
	return out
}

// rulesOf returns the rules of a segment's table, nil when they cannot be read.
func (k *Keeper) rulesOf(st *state.State, seg *pb.Segment) *assign.Rules {
	if w := k.of(st.Table(seg.TableId)); w != nil {
		return w.rules
	}
	return nil
}

// of returns what is known of a table, with its rules as they are now; nil when
// its documents cannot be read.
func (k *Keeper) of(tab *pb.Table) *watched {
	w := k.tables[tab.Id]
	if w == nil {
		w = &watched{}
		k.tables[tab.Id] = w
	}
	if w.rules == nil || w.version != tab.Version || w.parts != partsSum(tab) {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			return nil
		}
		*w = watched{rules: rules, version: tab.Version, parts: partsSum(tab)}
	}
	return w
}

// partsSum changes when the instance partitions of a table do.
func partsSum(tab *pb.Table) int {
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

// repair makes copies for those that were on lost servers, and those that no server
// could take before.
func (k *Keeper) repair(st *state.State, c *assign.Cluster, now time.Time) (cmds []*pb.Command) {
	var out []*pb.Assignment
	health, gone, bare := c.Signature(true), c.Gone(), map[uint32]bool{}
	for seg := range st.Unsettled() {
		if len(seg.Replicas) == 0 {
			bare[seg.TableId] = true
		}
	}
	var urgent, unseen []*pb.Table
	for tab := range st.Tables() {
		w := k.of(tab)
		if w == nil {
			continue
		}
		lost := bare[tab.Id] || w.short
		for _, id := range gone {
			lost = lost || st.Held(tab.Id, id) != (state.Held{})
		}
		if lost && (w.health != health || now.Sub(w.tried) >= retryPause) {
			urgent = append(urgent, tab)
		} else if !w.fresh {
			unseen = append(unseen, tab)
		}
	}
	budget := segmentsPerLook
	for _, tab := range append(urgent, unseen...) {
		if budget < 0 {
			break
		}
		w := k.of(tab)
		if cmd := divide(c, tab, w.rules); cmd != nil {
			cmds = append(cmds, cmd)
			continue // its segments are looked at when the servers are divided
		}
		p := c.Table(w.rules, assign.Scope{Lost: true}, now.UnixMicro())
		w.fresh, w.short, w.health, w.tried = true, p.Short > 0, health, now
		budget -= p.Segments
		for i := range p.Moves {
			out = append(out, c.Begin(w.rules, &p.Moves[i])...)
		}
	}
	return append(cmds, assignments("server lost", out)...)
}

// tidy begins jobs for tables whose segments do not lie as they should since
// servers, tags or the table changed, or because they have come of age.
func (k *Keeper) tidy(st *state.State, c *assign.Cluster, now time.Time) []*pb.Command {
	if sig := c.Signature(false); sig != k.servers {
		k.servers, k.changed = sig, now
	}
	if now.Sub(k.changed) < k.limits.Delay || c.Unsure() {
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
	budget := segmentsPerLook
	for tab := range st.Tables() {
		w := k.of(tab)
		if w == nil || busy[tab.Id] || budget < 0 || open >= openAutoJobs {
			continue
		}
		aged := w.rules.Ages() && now.Sub(w.aged) >= agePeriod
		if w.settled == k.servers && !aged {
			continue
		}
		if cmd := divide(c, tab, w.rules); cmd != nil {
			out = append(out, cmd)
			continue // its segments are looked at when the servers are divided
		}
		w.settled, w.aged = k.servers, now
		if on := w.rules.Rebalance; on == "off" || on == "" && !k.limits.Auto {
			continue
		}
		p := c.Table(w.rules, assign.Scope{Even: true, Consuming: true}, now.UnixMicro())
		budget -= p.Segments
		if len(p.Moves) > 0 {
			out = append(out, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: Rebalance(tab, &Params{Reason: "servers, tags, table config or segment ages changed"}, "")}}})
			open++
		}
	}
	return out
}

// divide returns the command that notes how the servers of a table are divided into
// replica groups, nil when that is as it was, or impossible now.
func divide(c *assign.Cluster, tab *pb.Table, r *assign.Rules) *pb.Command {
	parts := r.Divided(c)
	if len(parts) == 0 {
		return nil
	}
	return &pb.Command{Body: &pb.Command_DivideInstances{DivideInstances: &pb.DivideInstances{TableId: tab.Id, Partitions: parts}}}
}
