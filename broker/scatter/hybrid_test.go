package scatter

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// hybridRig is a rig with a hybrid table. Server a holds segment r1 of the REALTIME table (ID 1),
// and server b holds segment o1 of the OFFLINE table (ID 2).
type hybridRig struct {
	*rig
	leaf *plan.Leaf

	mu    sync.Mutex // guards asked
	asked []string   // table and filter of each fragment
}

func newHybridRig(t *testing.T) *hybridRig {
	hr := &hybridRig{rig: newRig(t, "a", "b", "c")}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "at", Type: schema.Int64}}}
	part := func(id uint32, typ schema.TableType) *schema.Table {
		return &schema.Table{ID: id, Name: "t", Type: typ, Schema: s, Config: &schema.TableConfig{TimeColumn: "at"}}
	}
	hr.leaf = &plan.Leaf{Table: part(1, schema.Realtime), Offline: part(2, schema.Offline), Limit: -1}
	hr.change(segmentOf(1, "r1", "a"), segmentOf(2, "o1", "b"))
	for _, srv := range hr.servers {
		srv.execute = hr.note
	}
	return hr
}

func (hr *hybridRig) note(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	text := string(f.Leaf.Table.Type)
	if f.Leaf.Filter != nil {
		text += " " + plan.ExprString(f.Leaf.Filter)
	}
	hr.mu.Lock()
	hr.asked = append(hr.asked, text)
	hr.mu.Unlock()
	return answer(f, emit)
}

func (hr *hybridRig) change(changes ...*pb.Change) {
	hr.feed.events <- &pb.WatchEvent{Index: hr.index.Add(1), Changes: changes}
}

func segmentOf(table uint32, name string, replicas ...string) *pb.Change {
	return &pb.Change{Deleted: len(replicas) == 0, Entity: &pb.Change_Segment{Segment: &pb.Segment{
		TableId: table, Name: name, Status: pb.SegmentStatus_SEGMENT_DURABLE, Rows: 1, Replicas: replicas}}}
}

func boundaryAt(at int64) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{Id: 2, Name: "t", Type: "OFFLINE", Boundary: &pb.TimeBoundary{Time: at}}}}
}

// ask runs the leaf and returns the segments that were read.
func (hr *hybridRig) ask(ctx context.Context, r leaf.Runner) (string, error) {
	var got []string
	err := r.RunLeaf(&fn.Context{Context: ctx}, hr.leaf, func(b *column.Batch) error {
		got = append(got, string(b.Cols[0].Bytes(0))) // unsynchronized, so that -race detects concurrent calls
		return nil
	})
	slices.Sort(got)
	return strings.Join(got, " "), err
}

func TestHybridLeavesShareBoundary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hr := newHybridRig(t)
		f := func(r leaf.Runner, segments string, asked ...string) {
			t.Helper()
			synctest.Wait()
			hr.asked = nil
			got, err := hr.ask(t.Context(), r)
			slices.Sort(hr.asked)
			if err != nil || got != segments || !slices.Equal(hr.asked, asked) {
				t.Errorf("got %q, %v by %q, want %q by %q", got, err, hr.asked, segments, asked)
			}
		}
		f(hr.sc.NewRunner(leaf.Options{}), "r1", "REALTIME")
		hr.change(boundaryAt(50))
		synctest.Wait()
		r := hr.sc.NewRunner(leaf.Options{Trace: true})
		at50 := []string{"OFFLINE (at <= 50)", "REALTIME ((at > 50) OR (at IS NULL))"}
		f(r, "o1 r1", at50...)
		hr.change(boundaryAt(80))
		f(r, "o1 r1", at50...) // a second scan in the same query keeps the old boundary
		if st := r.Stats(); len(st.Leaves) != 1 || st.ServersQueried != 2 || len(r.Explain(hr.leaf)) != 2 {
			t.Errorf("stats %+v", st)
		}
		f(hr.sc.NewRunner(leaf.Options{}), "o1 r1", "OFFLINE (at <= 80)", "REALTIME ((at > 80) OR (at IS NULL))")
		hr.change(&pb.Change{Deleted: true, Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Name: "t"}}})
		// The plan still refers to the dropped REALTIME table, but only the OFFLINE table is read.
		f(hr.sc.NewRunner(leaf.Options{}), "o1", "OFFLINE")
	})
}

// If a hybrid table's time boundary moves during a query, a failed scan is retried only if no
// segment has been deleted from its table. Otherwise the result could lack rows, so the query
// fails.
func TestBoundaryMovesUnderAQuery(t *testing.T) {
	f := func(name, want string, meanwhile ...*pb.Change) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hr := newHybridRig(t)
				hr.change(boundaryAt(50), segmentOf(1, "r2", "a"))
				synctest.Wait()
				var once sync.Once
				hr.servers["a"].execute = func(ctx context.Context, fr *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
					fault := error(nil)
					once.Do(func() {
						go hr.change(meanwhile...)
						fault = lacks(fr.Segments)
					})
					if fault != nil {
						return stats.Leaf{}, fault
					}
					return answer(fr, emit)
				}
				got, err := hr.ask(t.Context(), hr.sc.NewRunner(leaf.Options{}))
				if err != nil {
					got = sqlerr.Code(err)
				}
				if got != want {
					t.Errorf("got %q, %v, want %q", got, err, want)
				}
			})
		})
	}
	f("moved", "o1 r1 r2", boundaryAt(80), segmentOf(1, "r1", "c"))
	f("gone", sqlerr.ObjectNotInState, boundaryAt(80), segmentOf(1, "r1"))
	f("expired", "o1 r2", segmentOf(1, "r1"))
}

func TestHalfThatFailsEndsTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hr := newHybridRig(t)
		hr.change(boundaryAt(50))
		synctest.Wait()
		hr.servers["a"].execute = func(ctx context.Context, _ *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			<-ctx.Done()
			return stats.Leaf{}, ctx.Err()
		}
		hr.servers["b"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			return stats.Leaf{}, sqlerr.New(sqlerr.DivisionByZero, "division by zero")
		}
		if _, err := hr.ask(t.Context(), hr.sc.NewRunner(leaf.Options{})); sqlerr.Code(err) != sqlerr.DivisionByZero {
			t.Errorf("error %v", err)
		}
	})
}
