package scatter

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

type execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error)

// exchangers makes the fake servers execute exchange stages. It returns each server's exchange.Hub
// by instance ID.
func (g *rig) exchangers() map[string]*exchange.Hub {
	hubs := map[string]*exchange.Hub{}
	for name, s := range g.servers {
		hub := &exchange.Hub{}
		hubs[name] = hub
		s.execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			fctx := f.Context()
			fctx.Context = ctx
			ways := func(to plan.Receiver, port int) (exchange.Outlet, error) {
				return hubs[to.Instance].DialLocal(fctx, to.Stage, port, "server "+name)
			}
			if f.Stage != nil {
				return hub.Run(fctx, f, nil, ways, emit)
			}
			if f.Inputs != nil {
				if err := hub.ReceiveBuildSides(fctx, f, slices.Clone(f.Leaf.Joins), nil, emit); err != nil {
					return stats.Leaf{}, err
				}
			}
			to, err := exchange.NewSink(fctx, f.Sends, ways, emit)
			if err != nil {
				return stats.Leaf{}, err
			}
			st, err := answer(f, to.Put)
			return st, to.End(err)
		}
	}
	return hubs
}

// gather runs a plan that shuffles the segment names between servers through two exchanges.
func (g *rig) gather(ctx context.Context, o leaf.Options, change ...func(*plan.Redistribute)) (string, leaf.Stats, error) {
	name := &plan.ColRef{Typ: schema.Text}
	out := []plan.OutCol{{Name: "name", Type: schema.Text}}
	leaf := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1, Out: out}
	inner := &plan.Redistribute{Input: leaf, Keys: []plan.Expr{name}, Out: out}
	n := &plan.Gather{Input: &plan.Sort{
		Input: &plan.Redistribute{Input: &plan.Distinct{Input: inner}, Keys: []plan.Expr{name}, Out: out},
		Keys:  []plan.SortKey{{Expr: name}},
		Limit: -1,
	}}
	for _, f := range change {
		f(inner)
	}
	o.QueryID = "q"
	r := g.sc.NewRunner(o)
	var got []string
	err := r.RunGather(&fn.Context{Context: ctx}, &rel.Gathering{Node: n, Resolved: plan.Resolved{Leaves: map[*plan.Leaf]*plan.Leaf{leaf: leaf}}},
		func(b *column.Batch) error {
			for i := range b.N {
				got = append(got, string(b.Cols[0].Bytes(i)))
			}
			return nil
		})
	slices.Sort(got)
	return strings.Join(got, " "), r.Stats(), err
}

func TestGather(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		hubs := g.exchangers()
		got, st, err := g.gather(t.Context(), leaf.Options{})
		if err != nil || got != all || st.TotalDocs != 10 || st.ServersResponded != 2 {
			t.Errorf("got %q, %v, %+v", got, err, st)
		}
		for name, h := range hubs {
			if h.Running() > 0 {
				t.Errorf("server %s runs %d stages", name, h.Running())
			}
		}
	})
}

func TestGatherWaitsForFragmentSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.exchangers()
		release, _ := g.sc.fragmentSlots.Acquire(t.Context(), "", maxFragmentsPerUser-2) // the plan has three fragments
		time.AfterFunc(time.Minute, release)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := g.gather(ctx, leaf.Options{}); sqlerr.Code(err) != sqlerr.QueryCanceled || strings.Contains(err.Error(), "server") {
			t.Errorf("got %v, want a timeout that blames no server", err)
		}
		if got, _, err := g.gather(t.Context(), leaf.Options{}); err != nil || got != all {
			t.Errorf("after the wait: got %q, %v", got, err)
		}
	})
}

// The client of a cursor may run another statement before it reads further rows.
func TestGatherHoldsNoSlotsWhileItEmits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, all := twoReplicas(t)
		g.exchangers()
		g.sc.fragmentSlots.PerKey = 1
		l := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1, Out: []plan.OutCol{{Type: schema.Text}}}
		n := &plan.Gather{Input: &plan.Distinct{Input: &plan.Redistribute{Input: l, Keys: plan.ColumnRefs(l), Out: l.Out}}}
		outer := &rel.Gathering{Node: n, Resolved: plan.Resolved{Leaves: map[*plan.Leaf]*plan.Leaf{l: l}}}
		var got string
		err := g.sc.NewRunner(leaf.Options{}).RunGather(&fn.Context{Context: t.Context()}, outer, func(*column.Batch) (err error) {
			got, _, err = g.gather(t.Context(), leaf.Options{})
			return err
		})
		if err != nil || got != all {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// A replica that scans nothing runs stages if the exchange is large enough. A server of other tables never does.
func TestGatherAddsIdleServers(t *testing.T) {
	for receivers, want := range map[int]int{0: 1, 2: 2, 4: 3} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, "a", "b", "c", "other")
			g.place("s", "a", "b", "c")
			g.exchangers()
			used := make(chan string, len(g.servers))
			for name, s := range g.servers {
				run, record := s.execute, sync.OnceFunc(func() { used <- name })
				s.execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
					record()
					return run(ctx, f, emit)
				}
			}
			got, _, err := g.gather(t.Context(), leaf.Options{}, func(r *plan.Redistribute) { r.Receivers = receivers })
			if err != nil || got != "s" || len(used) != want {
				t.Errorf("%d receivers: got %q and %v from %d servers, want %d servers", receivers, got, err, len(used), want)
			}
		})
	}
}

// If a server dies or hangs during an exchange, its replicas take over. Without replicas, the error
// names the server.
func TestGatherWithoutAServer(t *testing.T) {
	dead := func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
		return stats.Leaf{}, errors.New("connection refused")
	}
	f := func(name string, stage, node execute, ping func(context.Context) error) {
		for _, replicas := range [][]string{{"a", "b"}, {"a"}} {
			t.Run(name+" of "+strings.Join(replicas, ""), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newRig(t, "a", "b")
					g.place("s1", replicas...)
					g.place("s2", replicas...)
					g.place("s3", "b")
					g.exchangers()
					well := g.servers["a"].execute
					g.servers["a"].setPing(ping)
					g.servers["a"].execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
						if next := map[bool]execute{true: stage, false: node}[f.Stage != nil]; next != nil {
							return next(ctx, f, emit)
						}
						return well(ctx, f, emit)
					}
					start := time.Now()
					got, _, err := g.gather(t.Context(), leaf.Options{})
					if len(replicas) == 2 && (err != nil || got != "s1 s2 s3") {
						t.Errorf("got %q, %v", got, err)
					}
					if len(replicas) == 1 && (err == nil || !strings.Contains(err.Error(), "server a")) {
						t.Errorf("got %q, %v", got, err)
					}
					if took := time.Since(start); took > 4*retryTimeout {
						t.Errorf("took %v", took)
					}
				})
			})
		}
	}
	f("dead", dead, dead, nil)
	f("dead leaf", nil, dead, nil)
	f("frozen", frozen, frozen, frozenPing)
	f("frozen leaf", nil, frozen, frozenPing)
}

// Servers that respond but cannot read their segments are each tried at most once.
func TestGatherAvoidsAllFailedServers(t *testing.T) {
	names := []string{"a", "b", "c"}
	for _, healthy := range names {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, names...)
			for _, segment := range []string{"s1", "s2", "s3", "s4"} {
				g.place(segment, names...)
			}
			g.exchangers()
			for name, s := range g.servers {
				if name != healthy {
					s.execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
						return stats.Leaf{}, sqlerr.New(sqlerr.IOError, "the disk has failed")
					}
				}
			}
			got, _, err := g.gather(t.Context(), leaf.Options{})
			if attempts := g.sc.gathers.Load(); err != nil || got != "s1 s2 s3 s4" || attempts > 3 {
				t.Errorf("only %s works: got %q, %v after %d attempts", healthy, got, err, attempts)
			}
		})
	}
}

// When a server fails, other servers report broken connections to it. The client must get the
// failed server's own error, which is the root cause.
func TestGatherReportsRootCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a")
		g.place("s2", "b")
		g.exchangers()
		for name, err := range map[string]error{
			"a": sqlerr.New(sqlerr.ConnectionFailure, "server a cannot send rows to server b"),
			"b": sqlerr.New(sqlerr.OutOfMemory, "out of memory"),
		} {
			well := g.servers[name].execute
			g.servers[name].execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				if f.Stage != nil {
					return well(ctx, f, emit)
				}
				if name == "b" {
					time.Sleep(100 * time.Millisecond)
				}
				return stats.Leaf{}, err
			}
		}
		if _, _, err := g.gather(t.Context(), leaf.Options{}); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		g.exchangers()
		g.servers["b"].execute = frozen
		var se *sqlerr.Error
		if _, _, err := g.gather(ctx, leaf.Options{}); !errors.As(err, &se) || se.Code != sqlerr.QueryCanceled || !strings.Contains(se.Detail, "b") {
			t.Errorf("got %v", err)
		}
	})
}

// TestGatherWithEmptyStage covers a stage that has no input and therefore finishes immediately,
// while its receiver is slow to start.
func TestGatherWithEmptyStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.seal("s1", "a", 1, 10)
		g.seal("s2", "b", 1, 10)
		hubs := g.exchangers()
		for _, s := range g.servers {
			well := s.execute
			s.execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				if f.Stage != nil && f.Sends == nil {
					time.Sleep(time.Second)
				}
				return well(ctx, f, emit)
			}
		}
		key := &plan.ColRef{Typ: schema.Text}
		out := []plan.OutCol{{Name: "name", Type: schema.Text}}
		table, cols := &schema.Table{ID: 1, Name: "t"}, []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}
		all := &plan.Leaf{Table: table, Cols: cols, Output: []plan.Expr{key}, Limit: -1, Out: out}
		none := *all
		none.Filter = &plan.Const{Value: column.BoolValue(false)}
		send := func(n plan.Node, port int) plan.Node {
			return &plan.Redistribute{Input: n, Keys: []plan.Expr{key}, Port: port, Out: out}
		}
		join := &plan.Join{
			Kind:      plan.JoinSemi,
			Left:      send(&plan.Distinct{Input: send(&none, 0)}, 0),
			Right:     send(all, 1),
			LeftKeys:  []plan.Expr{key},
			RightKeys: []plan.Expr{key},
			Out:       out,
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r := g.sc.NewRunner(leaf.Options{QueryID: "q"})
		err := r.RunGather(&fn.Context{Context: ctx}, &rel.Gathering{
			Node:     &plan.Gather{Input: join},
			Resolved: plan.Resolved{Leaves: map[*plan.Leaf]*plan.Leaf{all: all, &none: &none}},
		},
			func(*column.Batch) error { return errors.New("a row came") })
		if err != nil {
			t.Error(err)
		}
		for name, h := range hubs {
			if h.Running() > 0 {
				t.Errorf("server %s runs %d stages", name, h.Running())
			}
		}
	})
}
