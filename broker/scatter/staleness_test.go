package scatter

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Queries leave a replica that falls behind, without asking it first. Among lagging replicas they use
// the one that is ahead.
func TestLaggingReplicaIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a", "b")
		go g.sc.MonitorProgress(t.Context())
		lag := func(rows uint64, seconds int64) *pb.ProgressResponse {
			return &pb.ProgressResponse{Lagging: []*pb.PartitionProgress{{TableId: 1, Rows: rows, StalenessMillis: 1000 * seconds}}}
		}
		f := func(name string, worse, better *pb.ProgressResponse) {
			t.Helper()
			for _, pair := range [][2]*server{{g.servers["a"], g.servers["b"]}, {g.servers["b"], g.servers["a"]}} {
				pair[0].progress.Store(worse)
				pair[1].progress.Store(better)
				time.Sleep(progressInterval + progressWait)
				before := pair[0].calls.Load()
				if g.must("s1"); pair[0].calls.Load() != before {
					t.Errorf("%s: the query went to the worse replica", name)
				}
			}
		}
		f("one is current", lag(10, 2), nil)
		f("one has more rows", lag(10, 5), lag(11, 6))
		f("one has heard from the stream much later", lag(10, 60), lag(10, 5))
	})
}

func TestStaleResults(t *testing.T) {
	f := func(stream, state, limit time.Duration, wantWarning, wantError string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, "a")
			g.place("s1", "a")
			g.servers["a"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				f.OnStart([]plan.ReadPosition{{Staleness: stream}})
				return answer(f, emit)
			}
			r := g.sc.NewRunner(leaf.Options{MaxStaleness: limit, CatchUp: func() (time.Duration, error) { return state, nil }})
			err := r.RunLeaf(&fn.Context{Context: t.Context()}, &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1}, func(*column.Batch) error {
				if got := strings.Join(r.Stale(), "; "); got != wantWarning || wantError != "" {
					t.Errorf("got a row with the warning %q, want %q and the error %q", got, wantWarning, wantError)
				}
				return nil
			})
			if (err != nil) != (wantError != "") || err != nil && (err.Error() != wantError || sqlerr.Code(err) != sqlerr.ObjectNotInState) {
				t.Errorf("got the error %v, want %q", err, wantError)
			}
		})
	}
	const s = time.Second
	const behind, unreachable = `table "t" may be up to 3s behind its stream`, "the controllers are unreachable, so the result may lack the commits of the last 3s"
	f(2*s, 0, 0, "", "")
	f(3*s, 0, 0, behind, "")
	f(3*s, 0, 5*s, behind, "")
	f(3*s, 0, 2*s, "", "max_staleness is 2s, but "+behind)
	f(0, 3*s, 0, unreachable, "")
	f(0, 3*s, 2*s, "", "max_staleness is 2s, but "+unreachable)
}

// Queries leave a replica that lags behind its commits if another one is current. Otherwise the table is backlogged.
func TestLaggingWritePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		change := func(c *pb.Change) {
			g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{c}}
			synctest.Wait()
		}
		change(&pb.Change{Entity: &pb.Change_Segment{Segment: &pb.Segment{
			TableId: 1, Name: "s", Partition: schema.WritePartition, Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: []string{"a", "b"},
		}}})
		m := &g.sc.progress
		report := func(server string, lagging ...*pb.PartitionProgress) {
			m.beginRequest(server)
			m.endRequest(server, progressReport{&pb.ProgressResponse{Lagging: lagging}, time.Now()}, nil)
		}
		check := func(what string, wantAvoided int, wantBacklogged bool) {
			t.Helper()
			if avoided := len(m.update(g.sc.view.State())[1]); avoided != wantAvoided || g.sc.Backlogged(1) != wantBacklogged {
				t.Errorf("%s: queries avoid %d replicas, and Backlogged is %t", what, avoided, g.sc.Backlogged(1))
			}
		}
		writes := &pb.PartitionProgress{TableId: 1, Partition: schema.WritePartition}
		report("a")
		report("b", writes)
		check("one replica lags", 1, false)
		report("a", writes)
		check("both lag", 0, true)
		report("b", &pb.PartitionProgress{TableId: 1, Partition: schema.WritePartition, Rows: 1})
		check("both lag, but one is ahead", 1, true)
		report("b", writes)
		time.Sleep(2 * progressTimeout)
		check("both are silent", 0, false)
		report("b", writes)
		check("one lags, and a silent one is further behind", 1, true)
		report("a")
		change(&pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: "a", Role: pb.Role_ROLE_SERVER, Starting: true}}})
		check("one lags and one is starting", 0, true)
		report("b", &pb.PartitionProgress{TableId: 1, Partition: 0})
		check("only a stream partition lags", 1, false)
	})
}

// A table is as stale as its least current partition, whichever server has last fed that partition.
func TestFeederStaleness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		def := &schema.Table{Config: &schema.TableConfig{Stream: &schema.StreamConfig{Writable: true}, Upsert: &schema.UpsertConfig{}}}
		st := &clusterview.State{Tables: map[uint32]*clusterview.Table{1: {Def: def}}, Instances: map[string]*pb.Instance{"a": {}, "b": {}}}
		var m progressMonitor
		f := func(server string, partition uint32, millis int64, want time.Duration) {
			t.Helper()
			fed := []*pb.PartitionProgress{{TableId: 1, Partition: partition, StalenessMillis: millis}}
			m.beginRequest(server)
			m.endRequest(server, progressReport{&pb.ProgressResponse{Fed: fed}, time.Now()}, nil)
			if m.update(st); m.feederStaleness(1) != want {
				t.Errorf("got %v, want %v", m.feederStaleness(1), want)
			}
		}
		f("a", 0, 100, 100*time.Millisecond)
		f("b", 1, 0, 100*time.Millisecond)
		time.Sleep(time.Minute)
		f("a", 0, 0, time.Minute) // server b no longer answers
		f("a", 1, 0, 0)
	})
}
