package testengine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

var _ leaf.Exchanger = (*runner)(nil)

// Spread distributes segments over the given number of in-process servers, which exercises package
// scatter, fragment encoding and exchanges. The argument spill provides the servers' temporary
// files.
func (c *Cluster) Spread(servers int, spill *resource.Spill) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.servers, c.spill = servers, spill
}

// Exchanged returns how many plans with exchanges were run.
func (c *Cluster) Exchanged() int64 { return c.exchanged.Load() }

// Exchanging implements leaf.Exchanger. It disables exchanges if there is a hybrid table;
// package scatter tests those.
func (r *runner) Exchanging(tables []uint32) int {
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	for _, t := range r.c.tables {
		if _, hybrid := r.c.boundaries[t.Name]; hybrid {
			return 0
		}
	}
	return r.c.servers
}

// Finished implements leaf.Exchanger. The in-process runner could always finalize its groups
// without an exchange, but it returns false so that tests exercise exchanges.
func (r *runner) Finished(*fn.Context, *plan.Leaf) bool { return false }

// ExplainGather implements leaf.Exchanger.
func (r *runner) ExplainGather(*plan.Gather) []string {
	return []string{fmt.Sprintf("Servers: %d", r.Exchanging(nil))}
}

// ExchangesBuildSide implements rel.Leaves.
func (r *runner) ExchangesBuildSide(*fn.Context, *plan.Leaf, *plan.LeafJoin) bool { return r.spread() }

// BuildsHashTables implements rel.Leaves.
func (r *runner) BuildsHashTables() bool { return false }

// OnBuildSideStats implements rel.Leaves. It does nothing.
func (r *runner) OnBuildSideStats(func(plan.Node, rel.Stats)) {}

// Near implements rel.Leaves.
func (r *runner) Near(*plan.Leaf) bool { return false }

// spread reports whether the query's table scans (plan leaves) run on several simulated servers.
func (r *runner) spread() bool { return !r.opt.NoExchange && r.Exchanging(nil) > 1 }

// RunGather implements rel.Leaves.
func (r *runner) RunGather(ctx *fn.Context, g *rel.Gathering, emit func(*column.Batch) error) error {
	r.c.exchanged.Add(1)
	return r.onServers(ctx, slices.Collect(maps.Values(g.Leaves)), func(on leaf.Runner) error {
		return on.RunGather(ctx, g, emit)
	})
}

// exchangesBuildSides reports whether a leaf receives a build side from other servers.
func exchangesBuildSides(l *plan.Leaf) bool {
	return slices.ContainsFunc(l.Joins, func(j plan.LeafJoin) bool { return j.From != nil })
}

// runSpread runs a plan leaf on the simulated servers, through package scatter.
func (r *runner) runSpread(ctx *fn.Context, node *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	if exchangesBuildSides(node) {
		r.c.exchanged.Add(1)
	}
	return r.onServers(ctx, []*plan.Leaf{node}, func(on leaf.Runner) error {
		if pushdown == nil {
			return on.RunLeaf(ctx, node, func(b *column.Batch) error { return emit(b, false) })
		}
		return on.RunGroups(ctx, node, pushdown, emit)
	})
}

// onServers calls f with a scatter runner over temporary servers that hold the leaves' segments.
func (r *runner) onServers(ctx *fn.Context, leaves []*plan.Leaf, f func(leaf.Runner) error) error {
	fleet, changes := r.fleet(leaves)
	defer fleet.release()
	inner, cancel := context.WithCancel(ctx.Context)
	view, done := clusterview.New("broker", slog.New(slog.DiscardHandler)), make(chan struct{})
	go func() {
		defer close(done)
		view.Run(inner, staticController{changes: changes})
	}()
	defer func() { cancel(); <-done }()
	if _, err := view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index > 0 }); err != nil {
		return err
	}
	sc := scatter.New(view, fleet, nil)
	defer sc.Close()
	sc.Eager()
	return f(sc.NewRunner(r.opt))
}

// staticController serves one fixed cluster state.
type staticController struct {
	api.Controller
	changes []*pb.Change
}

func (c staticController) Watch(ctx context.Context, _ *pb.WatchRequest, g func(*pb.WatchEvent) error) error {
	if err := g(&pb.WatchEvent{Index: 1, Snapshot: true, SnapshotEnd: true, Changes: c.changes}); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// fleet maps instance IDs to servers.
type fleet map[string]*node

// node is a server with some of the segments.
type node struct {
	scatter.Server // left nil, because tests never call the write methods

	r      *runner
	fleet  fleet
	name   string
	stages exchange.Hub
	tables map[uint32]*schema.Table
	segs   map[string]segment.Segment
}

func (f fleet) Server(_ *clusterview.State, instance string) (scatter.Server, error) {
	return f[instance], nil
}

// Ping implements scatter.Servers.
func (fleet) Ping(context.Context, *clusterview.State, string) error { return peers.ErrNoPing }

func (f fleet) release() {
	for _, n := range f {
		for _, seg := range n.segs {
			seg.Release()
		}
	}
}

// fleet assigns the segments of the leaves' tables to servers round-robin.
func (r *runner) fleet(leaves []*plan.Leaf) (fleet, []*pb.Change) {
	f, names := fleet{}, []string{}
	var changes []*pb.Change
	for i := range max(r.Exchanging(nil), 1) {
		name := fmt.Sprint("server", i)
		names = append(names, name)
		f[name] = &node{r: r, fleet: f, name: name, tables: map[uint32]*schema.Table{}, segs: map[string]segment.Segment{}}
		changes = append(changes, &pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: name, Role: pb.Role_ROLE_SERVER}}})
	}
	known := map[uint32]bool{}
	for i := 0; i < len(leaves); i++ {
		t := leaves[i].Table
		for _, j := range leaves[i].Joins {
			if from, ok := j.From.(*plan.Leaf); ok {
				leaves = append(leaves, from)
			}
		}
		leaves = slices.AppendSeq(leaves, maps.Values(leaves[i].Senders.Leaves))
		if known[t.ID] {
			continue
		}
		known[t.ID] = true
		changes = append(changes, &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{Id: t.ID, Name: t.Name}}})
		segs, _ := r.c.snapshot(t.ID)
		for i, seg := range segs {
			if !seg.Retain() {
				continue
			}
			m := seg.Metadata()
			n := f[names[i%len(names)]]
			n.tables[t.ID], n.segs[m.Name] = t, seg
			changes = append(changes, &pb.Change{Entity: &pb.Change_Segment{Segment: &pb.Segment{
				TableId: t.ID, Name: m.Name, Status: pb.SegmentStatus_SEGMENT_COMMITTED, Replicas: []string{n.name},
				Rows: uint64(m.NumDocs), ColumnStats: segment.EncodeStats(m, nil)}}})
		}
	}
	return f, changes
}

// Execute implements scatter.Server.
func (n *node) Execute(ctx context.Context, _ string, sent *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	raw, err := fragcodec.Encode(sent)
	if err != nil {
		return stats.Leaf{}, err
	}
	f, err := fragcodec.Decode(raw)
	if err != nil {
		return stats.Leaf{}, fmt.Errorf("a fragment cannot be read: %w", err)
	}
	fctx := f.Context()
	fctx.Context, fctx.Memory = ctx, resource.NewAccount(f.MemoryLimit)
	ways := func(to plan.Receiver, port int) (exchange.Outlet, error) { return n.openSender(fctx, to, port) }
	if f.Stage != nil {
		return n.stages.Run(fctx, f, n.r.c.spill, ways, emit)
	}
	var segs []segment.Segment
	for _, name := range f.Segments {
		segs = append(segs, n.segs[name])
	}
	f.Leaf.Table = n.tables[f.Leaf.Table.ID]
	for i := range f.Leaf.Joins {
		f.Leaf.Joins[i].Table = sent.Leaf.Joins[i].Table
	}
	if f.Inputs != nil {
		if err := n.stages.ReceiveBuildSides(fctx, f, f.Leaf.Joins, n.r.c.spill, emit); err != nil {
			return stats.Leaf{}, err
		}
	}
	to, err := exchange.NewSink(fctx, f.Sends, ways, emit)
	if err != nil {
		return stats.Leaf{}, err
	}
	opt := exec.Options{MemoryLimit: f.MemoryLimit, Trace: f.Trace, Settings: f.Settings, Pushdown: f.Pushdown}
	opt.Codes, opt.ReuseBatches = to.RequestCodes(f.Leaf), to.Copies()
	st, err := n.r.c.exec.RunLeaf(fctx, f.Leaf, segs, opt, to.Put)
	n.r.mu.Lock()
	n.r.traceLeaf(sent.Leaf, &st)
	n.r.mu.Unlock()
	return st, to.End(err)
}

// SystemTable implements scatter.Server.
func (n *node) SystemTable(context.Context, string, ...string) (*column.Batch, error) {
	return nil, errors.New("no system tables")
}

// openSender returns a sender of batches to the exchange stage identified by to. Batches for
// another server are serialized, as they would be on the network.
func (n *node) openSender(ctx *fn.Context, to plan.Receiver, port int) (exchange.Outlet, error) {
	if to.Instance == n.name {
		return n.stages.DialLocal(ctx, to.Stage, port, n.name)
	}
	in, err := n.fleet[to.Instance].stages.Inlet(ctx, to.Stage, port, n.name)
	if errors.Is(err, exchange.ErrReceiverDone) {
		return n.stages.DialLocal(ctx, "none", port, n.name)
	}
	return wire{in}, err
}

type wire struct{ in *exchange.Inlet }

func (w wire) Put(r exchange.Rows) error {
	raw, err := batchcodec.Encode(r.Batch)
	if err != nil {
		return err
	}
	return w.in.Put(exchange.Rows{Encoded: raw, DictionaryOf: r.DictionaryOf})
}

// Copies implements exchange.Copier.
func (wire) Copies() {}

func (w wire) End(err error) error {
	w.in.End(err)
	return nil
}
