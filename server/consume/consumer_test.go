package consume

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/segment/journal"
	"github.com/alluviumdb/alluvium/segment/upsert"
	"github.com/alluviumdb/alluvium/server/feed"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// startReplica starts a consumer on server id and waits until it has read its stream of n records.
// Server "a" is reachable at addr. It must run in virtual time.
func startReplica(t *testing.T, id, addr string, n int) *Consumer {
	t.Helper()
	return startReplicaOf(t, id, addr, instancetest.Table(""), slices.Repeat([]string{`{"n":1}`}, n))
}

func startReplicaOf(t *testing.T, id, addr string, def *pb.Change, records []string) *Consumer {
	t.Helper()
	stream, n := servertest.NewStream(1), len(records)
	stream.Add(0, records...)
	start, err := stream.ParseOffset("0")
	if err != nil {
		t.Fatal(err)
	}
	seg := &pb.Segment{
		Name: "s", TableId: instancetest.TableID, SchemaVersion: 1, Status: pb.SegmentStatus_SEGMENT_CONSUMING,
		StartOffset: []byte(start), Replicas: []string{"a", "b"}, CreatedMicros: time.Now().UnixMicro(),
	}
	env := instancetest.NewEnv(t, id, def,
		&pb.Change{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: seg.TableId, Stream: "known", Opened: true}}},
		&pb.Change{Entity: &pb.Change_Segment{Segment: seg}},
		&pb.Change{Entity: &pb.Change_Instance{Instance: &pb.Instance{Id: "a", Role: pb.Role_ROLE_SERVER, GrpcAddr: addr}}})
	set, pool := segstore.NewSet(), peer.NewPool(env, api.DialOptions("", api.WithDialer(memnet.Dial)))
	t.Cleanup(pool.Close)
	set.Memory.Limit.Store(1 << 30)
	s := New(env, set, pool, pkindex.NewSet(env, set, nil), nil, feed.New(env, pool, nil), Config{Config: streams.Config{
		DiscoveryInterval: time.Hour, StuckAfter: time.Hour,
		OpenSource: func(context.Context, *schema.StreamConfig, ingest.RetryFunc) (ingest.Source, []string, error) {
			return stream, nil, nil
		},
	}})
	table := env.View.State().Tables[seg.TableId]
	s.EnsureTable(table)
	s.StartConsumer(table, seg)
	synctest.Wait()
	c := s.Consumer(seg.Name)
	if r := c.Describe(); r.Rows != uint64(n) {
		t.Fatalf("got the report %v, want %d rows", r, n)
	}
	return c
}

// journalServer serves the journal of a consumer to other replicas.
type journalServer struct {
	pb.UnimplementedServerServer
	c *Consumer
}

func (s journalServer) CopySegment(r *pb.CopySegmentRequest, out grpc.ServerStreamingServer[pb.CopySegmentChunk]) error {
	if err := s.c.FlushJournal(); err != nil {
		return err
	}
	dir := s.c.env.JournalDir(r.TableId, r.Segment)
	names, err := s.c.env.FS.List(dir)
	for _, name := range names {
		if journal.IsFile(name) {
			err = errors.Join(err, s.c.svc.peers.SendFile(filepath.Join(dir, name), name, out.Send))
		}
	}
	return err
}

// Queries may have seen more rows than a copied journal has, so the next consumer inherits the
// watermark.
func TestWatermarkSurvivesJournalCopy(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l, g := memnet.Listen(), grpc.NewServer()
		pb.RegisterServerServer(g, journalServer{c: startReplica(t, "a", "", 100)})
		go g.Serve(l)
		defer g.Stop()

		c := startReplica(t, "b", l.Addr().String(), 40) // the consumer's goroutine is now idle, waiting for records
		c.watermark = &watermark{seq: 200}
		if !c.copyJournalFromPeer(t.Context()) {
			t.Fatal("the journal was not copied")
		}
		if w, ok := c.rt.watermarks.Load(uint32(0)); !ok || w.(*watermark).seq != 200 {
			t.Errorf("the next consumer gets the watermark %v, want 200", w)
		}
	})
}

// A consumer that is canceled while it fetches rows from a peer, for example because its segment
// was reassigned, must not report the rows as lost.
func TestCanceledConsumerReportsNoGap(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startReplica(t, "a", "", 10)
		c.svc.StopConsumer(c.Name())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		c.stop(ctx, c.table, errors.New("rows are missing"))
		if status, ok := c.env.Health.Snapshot()[c.gapKey()]; ok {
			t.Errorf("health reports %q", status)
		}
	})
}

func TestNextSegmentIsNotConsumedWhileATaskRebuildsIt(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startReplica(t, "a", "", 10)
		c.svc.StopConsumer(c.Name())
		next := proto.CloneOf(c.seg)
		next.Name, next.Sequence, next.StartOffset = "next", 1, []byte(c.next)
		c.env.Tasks.Begin(next.Name)
		if c.startNext(next, nil); c.svc.Consumer(next.Name) != nil {
			t.Fatal("a consumer shares the segment with a task")
		}
		c.env.Tasks.End(next.Name, nil)
		if c.startNext(next, nil); c.svc.Consumer(next.Name) == nil || c.env.Tasks.Busy(next.Name) {
			t.Fatal("without a task, the segment must have a consumer and admit later tasks")
		}
	})
}

func TestSegmentEndsBeforeItsBuildOutgrowsMemory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startReplica(t, "a", "", 1000)
		c.svc.StopConsumer(c.Name())
		for columns, want := range map[int64]string{5: "memory", 20: ""} {
			c.env.Memory = resource.NewPool(columns * c.live.LargestColumnBytes())
			if got := c.flushReason(); got != want {
				t.Errorf("with memory for %d columns, the reason is %q, want %q", columns, got, want)
			}
		}
	})
}

func TestBatchThatInheritsALongValueIsSplit(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		def := instancetest.Table(`,"upsertConfig":{"mode":"PARTIAL"}`)
		def.GetTable().Schema = clusterstate.MustParseSchema(`{"schemaName":"t","primaryKeyColumns":["n"],
			"dimensionFieldSpecs":[{"name":"n","dataType":"LONG"},{"name":"s","dataType":"STRING","maxLength":2000000}]}`)
		records := slices.Repeat([]string{`{"n":1}`}, 100)
		records[0] = `{"n":1,"s":"` + strings.Repeat("x", 2_000_000) + `"}`
		c := startReplicaOf(t, "a", "", def, records)
		if last := c.out.Rows.Cols[1]; len(last.Data) > 64<<20 || len(last.Bytes(last.N-1)) != 2_000_000 {
			t.Errorf("the last batch has %d bytes in %d rows", len(last.Data), last.N)
		}
		// The consumer is idle now. One attempt must not keep its slots until a part fits.
		b := &ingest.RawBatch{Records: slices.Repeat([]ingest.Record{{Value: []byte(records[1])}}, 100), Offset: func(int) ingest.Offset { return c.next }}
		if n, err := (segmentSink{c}).Append(t.Context(), b); n != 0 || err != nil {
			t.Errorf("the first attempt appended %d records: %v", n, err)
		}
	})
}

func TestMergingTableTakesNoBlockSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{blockSlots: make(chan struct{}, 1), mergeSlots: make(chan struct{})}
		c := &Consumer{svc: s, owner: "ann"}
		c.merger, c.seg = &upsert.Merger{}, &pb.Segment{Partition: clusterstate.WritePartitions(0, 1)[0].Id}
		at := ingest.Offset(clusterstate.WriteOffset(0))
		go c.appendWithinLimit(t.Context(), &ingest.RawBatch{Records: []ingest.Record{{}}, Next: at, Offset: func(int) ingest.Offset { return at }})
		if synctest.Wait(); len(s.blockSlots) > 0 {
			t.Error("the table holds the slot of the other tables")
		}
	})
}

func TestMergingTableLeavesSlotForOthers(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		s := startReplica(t, "a", "", 0).svc
		var running sync.Map // the tables that have got a slot
		acquire := func(owner, table string) {
			c := &Consumer{svc: s, owner: owner}
			c.merger, c.table = &upsert.Merger{}, &schema.Table{Name: table}
			if release, err := c.acquireBlockSlot(t.Context()); err == nil {
				running.Store(table, release)
			}
		}
		for range 2 * cap(s.mergeSlots) {
			go acquire("", "busy")
		}
		synctest.Wait()
		go acquire("", "other")
		synctest.Wait()
		if _, ok := running.Load("other"); !ok {
			t.Error("one table has taken all slots")
		}
	})
}

func TestEmptySegmentsWaitForBuilds(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startReplica(t, "a", "", 0)
		m := &c.svc.segments.Memory
		earlier := c.svc.segments.NewHandle(c.env.View.State().Tables[c.seg.TableId], c.seg, segstore.StateBuilding)
		c.owner = "ann"
		earlier.AccountTo(c.owner, 2*m.Limit.Load())
		earlier.Seal(c.live.Snapshot(), "")
		end := proto.CloneOf(c.seg)
		end.Status, end.EndOffset = pb.SegmentStatus_SEGMENT_ENDED, end.StartOffset
		c.NotifyEnded(end)
		if time.Sleep(time.Second); c.h.IsSealed() {
			t.Fatal("the segment was sealed above the memory limit")
		}
		earlier.Drop()
		if time.Sleep(time.Second); m.Pending.Load() < c.live.OverheadBytes() {
			t.Errorf("%d bytes wait for a build, want at least %d", m.Pending.Load(), c.live.OverheadBytes())
		}
	})
}

func TestWriteBlocksCountAsMemory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		stream := startReplica(t, "a", "", 1000)
		writes := &Consumer{appender: appender{seg: &pb.Segment{Partition: clusterstate.WritePartition}, live: stream.live}}
		if stream.svc.sealLargestOf([]*Consumer{stream, writes}); !writes.forced.Load() {
			t.Errorf("write blocks take %d bytes, and the same rows from a stream %d", writes.heldBytes(), stream.heldBytes())
		}
	})
}

func TestRenameDeletesTheOldMetrics(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startReplica(t, "a", "", 1)
		table, def := c.env.View.State().Tables[c.seg.TableId], *c.rt.Def()
		def.Name, def.Version = "former", 0
		c.rt.SetDef(&def)
		c.env.Metrics.Rows.WithLabelValues(def.Name).Inc()
		if c.svc.EnsureTable(table); c.env.Metrics.Rows.DeleteLabelValues(def.Name) {
			t.Error("the former name still has a series")
		}
	})
}

// Any number of partitions can wait for the memory to decode, so they must check the limit afterwards. An empty
// segment is no exception while sealing another one can free memory.
func TestLimitIsCheckedAfterWaitingToDecode(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		full, c := startReplica(t, "a", "", 10), startReplica(t, "b", "", 0)
		c.svc.mu.Lock()
		c.svc.consumers["full"] = full
		c.svc.mu.Unlock()
		defer func() {
			c.svc.mu.Lock()
			defer c.svc.mu.Unlock()
			delete(c.svc.consumers, "full")
		}()
		c.env.StreamRows = resource.NewDecodePool(1)
		other := c.env.StreamRows.NewLease()
		other.GrowNow(2)
		stream := c.src.(*streams.Conn).Source.(*servertest.Stream)
		stream.Add(0, `{"n":1,"padding":"`+strings.Repeat("x", 1<<20)+`"}`)
		synctest.Wait()

		m := &c.svc.segments.Memory
		held := c.svc.segments.NewHandle(c.env.View.State().Tables[c.seg.TableId], c.seg, segstore.StateConsuming)
		held.AccountTo(c.owner, 2*m.Limit.Load())
		other.Release()
		if time.Sleep(time.Second); c.live.Rows() != 0 {
			t.Fatal("a row was appended above the limit")
		}
		if !other.TryGrow(1) || !other.GrowNow(2) {
			t.Error("the paused consumer holds memory for decoding")
		}
		other.Release()
		held.Drop()
		if time.Sleep(time.Second); c.live.Rows() != 1 {
			t.Errorf("got %d rows after the pause", c.live.Rows())
		}
	})
}

func TestStalledFinisherIsReplaced(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		running := startReplica(t, "a", "", 10)
		svc := &Service{segments: running.svc.segments, consumers: map[string]*Consumer{}}
		catchUp := func(name string) *Consumer {
			c := &Consumer{svc: svc}
			c.seg, c.live, c.completion.goal = &pb.Segment{Name: name}, running.live, new(pb.Segment)
			svc.consumers[name] = c
			return c
		}
		stalled, other := catchUp("stalled"), catchUp("other")
		if stalled.canWaitForMemory() || !other.canWaitForMemory() {
			t.Fatal("exactly the first consumer must continue")
		}
		if time.Sleep(maxFinisherStall + time.Second); stalled.canWaitForMemory() || other.canWaitForMemory() || !stalled.canWaitForMemory() {
			t.Error("the other consumer has not taken over")
		}
	})
}
