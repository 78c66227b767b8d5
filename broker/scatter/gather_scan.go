package scatter

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// scan is a table scan that servers execute for a gatherRun. A plan leaf becomes one scan, or two
// for a hybrid table or a partition-wise aggregation.
type scan struct {
	of    *plan.Leaf
	run   *leafRun
	parts []routing.Assignment
	// pushdown lets servers finalize groups. It is nil unless all rows of each group are on one
	// server.
	pushdown *plan.GroupPushdown
	to       *target // where the servers send the rows; nil if they go to the broker
	// receivers[i] is the index of the only exchange receiver that gets the rows of parts[i]. If
	// receivers is nil, the rows of any assignment can go to any receiver.
	receivers []int
	// inputs lists the join build sides that this scan receives from other servers. A sender
	// addresses a build side by its index in this list (plan.Send.Port). id identifies the scan,
	// and inputsOf derives the address of each receiving fragment from it.
	inputs []plan.Input
	id     string
	rows   int64
}

// target is the destination to which servers send the rows of a scan or stage. It is either an input
// of an exchange stage (stage and by), or the build side of a join that other scans execute (scans
// and port).
type target struct {
	stage     *stage
	by        *plan.Redistribute
	finalized bool // the rows go to by.FinalPort

	scans []*scan
	port  int
	once  sync.Once
	sides *plan.Send // caches the result of send if the target is a join's build side
}

// leaf assigns the segments of a plan leaf (a table scan) to servers and adds the resulting scans
// to r. It recurses into the leaves and stages that produce the build sides of the leaf's joins.
func (r *gatherRun) leaf(ctx *fn.Context, resolved plan.Resolved, of *plan.Leaf, pushdown *plan.GroupPushdown, to *target) error {
	if of.Senders.Leaves != nil {
		resolved = of.Senders
	}
	parts, err := r.r.splitHybrid(of)
	if err != nil {
		return err
	}
	var scans, reading []*scan
	for _, part := range parts {
		if len(parts) > 1 {
			pushdown = nil
		}
		some, err := r.scan(ctx, part, pushdown)
		if err != nil {
			return err
		}
		scans = append(scans, some...)
	}
	for _, s := range scans {
		s.of, s.to, s.id = of, to, fmt.Sprintf("%s.s%d", r.id, len(r.scans))
		if to != nil && s.pushdown != nil {
			s.to = &target{stage: to.stage, by: to.by, finalized: true}
		}
		r.scans = append(r.scans, s)
		if len(s.parts) == 0 {
			continue
		}
		reading = append(reading, s)
		for _, asg := range s.parts {
			r.servers = merge(r.servers, []string{asg.Instance})
		}
	}
	if len(reading) == 0 {
		return nil // the probe side has no segments to scan, so skip the joins' build sides
	}
	port := 0
	for i := range of.Joins {
		from := of.Joins[i].From
		if from == nil {
			continue
		}
		in := plan.Input{Join: i}
		for _, c := range from.Columns() {
			in.Types = append(in.Types, c.Type)
		}
		for _, s := range reading {
			s.inputs = append(s.inputs, in)
		}
		switch probe := (&target{scans: reading, port: port}); from := from.(type) {
		case *plan.Leaf:
			err = r.leaf(ctx, resolved, from, nil, probe)
		case *plan.Redistribute:
			err = r.stage(ctx, resolved, from.Source(), probe)
		}
		if err != nil {
			return err
		}
		port++
	}
	return nil
}

// scan routes a leaf on one physical table. With partition-wise aggregation, it returns a second
// scan for the groups that span servers.
func (r *gatherRun) scan(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown) ([]*scan, error) {
	run := &leafRun{r: r.r, leaf: leaf, pushdown: pushdown, avoid: r.avoid}
	route, err := run.route(ctx, r.st)
	if err != nil {
		return nil, err
	}
	if len(route.Unserved) > 0 {
		return nil, unserved(route.Unserved)
	}
	run.tally.pruned, run.tally.stats.TotalDocs = route.Pruned, route.PrunedDocs
	r.resumer.routed(route.Parts)
	s := &scan{run: run, parts: route.Parts}
	if pushdown == nil || len(route.Parts) < 2 {
		s.pushdown = pushdown
		return []*scan{s}, nil
	}
	a := run.groupPartitioning(ctx, route)
	if a == nil {
		return []*scan{s}, nil
	}
	s.pushdown = pushdown
	rest, parts, err := run.splitShared(ctx, a)
	if err != nil || len(parts) == 0 {
		return []*scan{s}, err
	}
	return []*scan{s, {run: rest, parts: parts}}, nil
}

// depth returns the largest number of exchanges between a sender to t and the root. t is nil for the broker.
func (t *target) depth() int {
	switch {
	case t == nil:
		return 0
	case t.stage != nil:
		return t.stage.depth() + 1
	}
	return t.scans[0].to.depth() + 1
}

// send returns the instructions for sending rows to the target.
func (t *target) send(ctx *fn.Context) *plan.Send {
	if s, by := t.stage, t.by; s != nil {
		send := &plan.Send{Port: by.Port, Keys: by.Keys, To: s.at, Split: s.split, Heavy: by.Heavy, SampleKeys: by.SampleKeys}
		if t.finalized {
			send.Port = by.FinalPort
		}
		if by.IsBroadcast() {
			send.Filters = make([]*plan.RangeFilter, len(s.at))
		}
		if by.Mode == plan.Single {
			send.To = s.at[s.single : s.single+1]
		}
		for _, n := range plan.Operators(s.root) {
			if slices.Contains(n.Inputs(), plan.Node(by)) {
				send.Compared = plan.ComparedStrings(n)
			}
		}
		return send
	}
	t.once.Do(func() {
		t.sides = &plan.Send{Port: t.port}
		for _, s := range t.scans {
			join := &s.run.leaf.Joins[s.inputs[t.port].Join]
			var spans [][][]plan.Interval
			for i := range s.parts {
				t.sides.To = append(t.sides.To, plan.Receiver{Instance: s.parts[i].Instance, Stage: s.inputsOf(i)})
				spans = append(spans, s.run.spansOfKeys(ctx, &s.parts[i], join))
			}
			t.sides.Filters = append(t.sides.Filters, buildFilters(join, spans)...)
		}
	})
	return t.sides
}

// inputsOf returns the receiver ID to which other servers send the join build sides for the request
// s.parts[part].
func (s *scan) inputsOf(part int) string { return fmt.Sprintf("%s.%d", s.id, part) }

// buildFilters returns, for each server, the key ranges of the build rows that can match in its
// segments, or nil if it needs all rows. spans has the result of spansOfKeys for each server. Of several
// keys, a server gets the one of whose values it has the smallest share.
func buildFilters(j *plan.LeafJoin, spans [][][]plan.Interval) []*plan.RangeFilter {
	filters, shares := make([]*plan.RangeFilter, len(spans)), make([]float64, len(spans))
	for k, col := range j.BuildKeys {
		if !isIntegerType(j.From.Columns()[col].Type) {
			continue
		}
		var bounded []int // the servers whose ranges of this key are known
		all := plan.Interval{Min: math.MaxInt64, Max: math.MinInt64}
		for i, keys := range spans {
			if keys != nil && len(keys[k]) > 0 {
				bounded = append(bounded, i)
				all.Min, all.Max = min(all.Min, keys[k][0].Min), max(all.Max, keys[k][len(keys[k])-1].Max)
			}
		}
		for _, i := range bounded {
			if share := countValues(spans[i][k]...) / countValues(all); filters[i] == nil || share < shares[i] {
				filters[i], shares[i] = &plan.RangeFilter{Col: col, In: spans[i][k]}, share
			}
		}
	}
	return filters
}

// countValues returns the number of integers in disjoint intervals.
func countValues(in ...plan.Interval) (n float64) {
	for _, r := range in {
		n += float64(r.Max) - float64(r.Min) + 1
	}
	return n
}

// runScan runs a scan on one server's assigned segments. If the server receives build sides, it
// signals its readiness with an empty first batch.
func (r *gatherRun) runScan(s *scan, part int, ready func()) {
	asg := &s.parts[part]
	f := s.run.fragment(r.ctx, r.st, asg, s.pushdown)
	var shared int
	f.ReadWatermarks, shared = s.run.marks(r.st, asg)
	if s.to != nil {
		send := *s.send(r.ctx, part)
		send.Servers, f.Sends = len(r.servers), []*plan.Send{&send}
	}
	f.OnStart = func(positions []plan.ReadPosition) {
		if err := s.run.recordStart(positions); err != nil {
			r.fail(asg.Instance, err, false)
		}
	}
	waits := len(s.inputs) > 0
	if waits {
		f.Inputs = &plan.Inputs{ID: s.inputsOf(part), BuildSides: slices.Clone(s.inputs)}
		for port := range s.inputs {
			f.Inputs.BuildSides[port].Senders = r.senders(part, func(t *target) bool { return t.port == port && slices.Contains(t.scans, s) })
		}
	}
	r.mu.Lock()
	r.scanning = append(r.scanning, asg.Instance)
	r.mu.Unlock()
	cost, err := r.execute(asg.Instance, f, func(b *column.Batch) error {
		if waits {
			waits = false
			ready()
			return nil
		}
		return r.put(b, s.pushdown != nil)
	})
	if err != nil {
		return
	}
	r.mu.Lock()
	i := slices.Index(r.scanning, asg.Instance)
	r.scanning = slices.Delete(r.scanning, i, i+1)
	for _, o := range cost.Operators {
		s.rows += o.Rows
	}
	r.mu.Unlock()
	a := reply{instance: asg.Instance, stats: cost, marks: f.ReadWatermarks, shared: shared}
	if r.r.opt.Trace {
		a.choice = s.run.choice(r.st, asg, "")
		if s.receivers != nil && (s.to.by == nil || s.to.by.Mode != plan.Local) {
			a.choice += "; buckets sent to " + f.Sends[0].To[0].Instance
		}
	}
	s.run.recordReply(&a)
}
