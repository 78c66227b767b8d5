package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// newReplicas returns servers that each replicate the whole table and have their own link to the
// controller.
func newReplicas(t testing.TB, servers, partitions, rows int, more string) []*cluster {
	t.Helper()
	return startServers(t, servers, partitions, func(c *cluster) { c.makeTable(servers, rows, more) })
}

// startServers starts several servers like newReplicas, but lets the caller create the table.
func startServers(t testing.TB, servers, partitions int, makeTable func(*cluster), tunings ...func(*Server)) []*cluster {
	t.Helper()
	first := newController(t, partitions)
	out := make([]*cluster, servers)
	for i := range out {
		c := *first
		c.id, c.data = fmt.Sprintf("Server_test_%d", i+1), filepath.Join(c.dir, fmt.Sprintf("server%d", i+1))
		c.link, c.disk = &link{Controller: c.ctl}, &killableDisk{FS: c.disk.FS}
		c.replica = &replicaStream{Stream: c.stream}
		c.open = func() ingest.Source { return c.replica }
		c.tune = func(s *Server) {
			s.sealed.UploadTurn = time.Second
			for _, tune := range tunings {
				tune(s)
			}
		}
		c.start()
		out[i] = &c
	}
	eventually(t, "the servers are known", func() bool {
		for _, c := range out {
			if c.ctl.State().Instance(c.id) == nil {
				return false
			}
		}
		return true
	})
	makeTable(first)
	return out
}

// serve lets other servers reach this one.
func (c *cluster) serve(l net.Listener, s *Server) {
	g := grpc.NewServer(api.ServerOptions(testSecret)...)
	s.RegisterGRPC(g)
	done := make(chan struct{})
	go func() { defer close(done); g.Serve(l) }()
	c.disconnect = func() { g.Stop(); <-done }
	c.t.Cleanup(c.disconnect)
}

// replicaStream is one server's view of a shared stream.
type replicaStream struct {
	*servertest.Stream
	held  atomic.Bool // blocks fetches
	alter atomic.Pointer[func(*ingest.RawBatch)]
}

func (s *replicaStream) Open(ctx context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := s.Stream.Open(ctx, part, at)
	return &replicaReader{Reader: r, s: s}, err
}

type replicaReader struct {
	ingest.Reader
	s     *replicaStream
	heard atomic.Int64 // Unix ns of the last unblocked fetch
}

// LastResponse implements ingest.Reader. While fetches are blocked, the stream appears
// unresponsive.
func (r *replicaReader) LastResponse() time.Time {
	if at := r.heard.Load(); at > 0 {
		return time.Unix(0, at)
	}
	return time.Time{}
}

func (r *replicaReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	for r.s.held.Load() {
		if !retry.Sleep(ctx, 5*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
	r.heard.Store(time.Now().UnixNano())
	b, err := r.Reader.Fetch(ctx)
	if alter := r.s.alter.Load(); alter != nil && err == nil {
		(*alter)(b)
	}
	return b, err
}

// awaitSameFiles waits until every server has the committed file of every ended segment.
func awaitSameFiles(t *testing.T, servers []*cluster) {
	t.Helper()
	testutil.Eventually(t, func() error {
		for _, c := range servers {
			tab := c.srv.View().State().TableByName("events")
			if tab == nil {
				return fmt.Errorf("%s does not know the table", c.id)
			}
			for _, seg := range tab.Sorted() {
				if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
					continue
				}
				if err := c.srv.sealed.CheckFile(seg); err != nil || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
					return errors.Join(fmt.Errorf("%s lacks the durable file of %s (%s)", c.id, seg.Name, seg.Status), err)
				}
			}
		}
		return nil
	})
}

// Replicas build identical files despite different batches, lost responses and restarts.
func TestReplicasBuildIdenticalSegments(t *testing.T) {
	testutil.SlowUnlessRace(t)
	// This test uses real time instead of virtual time, so that it interrupts the servers in the
	// middle of their work.
	t.Parallel()
	r := newReplicas(t, 3, 2, 100, "")
	r[0].stream.RandomizeBatches(50)
	rng, rows := rand.New(rand.NewPCG(3, 3)), 0
	for i := range 60 {
		n := 1 + rng.IntN(60)
		r[0].add(uint32(i%2), rows, n)
		rows += n
		c := r[rng.IntN(len(r))]
		switch rng.IntN(8) {
		case 0:
			c.link.lose.Store(1)
		case 1:
			c.replica.held.Store(true)
		case 2:
			c.restart()
		case 3:
			c.kill()
			c.start()
		default:
			c.replica.held.Store(false)
		}
		time.Sleep(5 * time.Millisecond)
	}
	for _, c := range r {
		c.replica.held.Store(false)
	}
	for _, c := range r {
		c.awaitEvents(rows)
	}
	awaitSameFiles(t, r)
	r[0].checkContiguous()
	for _, seg := range r[0].segments(pb.SegmentStatus_SEGMENT_DURABLE) {
		if len(seg.Conflicts) > 0 {
			t.Errorf("%s: %v", seg.Name, seg.Conflicts)
		}
	}
}

// Normally only one replica uploads a segment.
func TestOneReplicaUploads(t *testing.T) { testutil.VirtualTime(t, testOneReplicaUploads) }

func testOneReplicaUploads(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	r[0].add(0, 0, 450)
	r[0].awaitDurable(4)
	awaitSameFiles(t, r)
	if n := r[0].deep.puts.Load(); n != 4 {
		t.Errorf("%d uploads of 4 segments", n)
	}
}

// Both replicas report failed uploads, and both recover once either one succeeds.
func TestHealthAfterAnOutage(t *testing.T) { testutil.VirtualTime(t, testHealthAfterAnOutage) }

func testHealthAfterAnOutage(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	r[0].deep.down.Store(true)
	r[0].add(0, 0, 150)
	r[0].awaitCopyHealth("deep store is away")
	r[1].awaitCopyHealth("deep store is away")
	eventually(t, "the table's problem", func() bool {
		health, _ := r[0].ctl.Health()
		return strings.Contains(health["table events"], "cannot keep a durable copy of a segment")
	})
	r[0].deep.down.Store(false)
	r[0].awaitCopyHealth("")
	r[1].awaitCopyHealth("")
}

// Once a lost object is restored, every replica clears its scrub error.
func TestObjectPutBack(t *testing.T) { testutil.VirtualTime(t, testObjectPutBack) }

func testObjectPutBack(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	r[0].add(0, 0, 150)
	r[0].awaitDurable(1)
	awaitSameFiles(t, r)
	object := strings.TrimPrefix(r[0].segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Uri, "file://")
	r[0].deep.down.Store(true)
	if err := os.Rename(object, filepath.Join(r[0].dir, "aside")); err != nil {
		t.Fatal(err)
	}
	for _, c := range r {
		c.scrub = 20 * time.Millisecond
		c.restart()
		c.awaitCopyHealth("the segment file is missing")
	}
	if err := os.Rename(filepath.Join(r[0].dir, "aside"), object); err != nil {
		t.Fatal(err)
	}
	r[0].awaitCopyHealth("")
	r[1].awaitCopyHealth("")
}

// awaitCopyHealth waits until the health entry for the table's segment copies contains the text
// words. If words is empty, it waits until segments and the deep store are healthy.
func (c *cluster) awaitCopyHealth(words string) {
	c.t.Helper()
	eventually(c.t, c.id+" tells "+words, func() bool {
		health, _ := c.srv.Health()
		if words == "" {
			return health["segments"] == "ok" && cmp.Or(health["deep store"], "ok") == "ok"
		}
		return strings.Contains(health["copies events"], words)
	})
}

// A lagging replica consumes up to the segment's agreed end offset, or downloads the committed file
// if catching up takes too long.
func TestReplicaBehind(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprintf("too late %v", late), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				r := newReplicas(t, 2, 1, 100, "")
				a, b := r[0], r[1]
				if late {
					b.srv.Close()
					b.tune = func(s *Server) { s.consumers.CatchUpTime = time.Millisecond }
					b.start()
				}
				a.add(0, 0, 40)
				b.awaitEvents(40)
				b.replica.held.Store(true)
				a.add(0, 40, 210)
				a.awaitEvents(250)
				if late {
					eventually(t, "the committed file is downloaded", func() bool {
						return slices.ContainsFunc(b.srv.segments.All(), func(h *segstore.Handle) bool { return h.HasFile() })
					})
				}
				b.replica.held.Store(false)
				b.awaitEvents(250)
				awaitSameFiles(t, r)
			})
		})
	}
}

// A replica that built different bytes reports a conflict and downloads the committed file.
func TestReplicaThatDiffers(t *testing.T) { testutil.VirtualTime(t, testReplicaThatDiffers) }

func testReplicaThatDiffers(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	b.srv.Close()
	b.tune = func(s *Server) { s.consumers.CatchUpTime = time.Hour }
	b.start()
	b.replica.held.Store(true)
	other := func(batch *ingest.RawBatch) {
		batch.Records = slices.Clone(batch.Records)
		for i := range batch.Records {
			batch.Records[i].Value = []byte(strings.Replace(string(batch.Records[i].Value), "u3", "u4", 1))
		}
	}
	b.replica.alter.Store(&other)
	eventually(t, "the other one consumes as well", func() bool { return len(b.srv.consumers.All()) > 0 })
	a.add(0, 0, 150)
	a.awaitDurable(1)
	b.replica.held.Store(false)
	awaitSameFiles(t, r)
	eventually(t, "the conflict is recorded", func() bool {
		c := a.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Conflicts
		return len(c) == 1 && strings.HasPrefix(c[0], b.id)
	})
	b.awaitEvents(150)
}

// A wiped server gets files and journals from a peer when neither the deep store nor the stream has
// the rows.
func TestCopiesComeFromPeers(t *testing.T) { testutil.VirtualTime(t, testCopiesComeFromPeers) }

func testCopiesComeFromPeers(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	a.deep.down.Store(true)
	a.add(0, 0, 250)
	a.awaitEvents(250)
	eventually(t, "committed segments", func() bool { return len(a.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 2 })
	b.srv.Close()
	mustRemove(t, b.data)
	a.stream.Trim(0, 250)
	a.deep.failReads.Store(true)
	b.start()
	b.awaitEvents(250)
	a.add(0, 250, 100)
	b.awaitEvents(350)
	a.deep.failReads.Store(false)
	a.deep.down.Store(false)
	awaitSameFiles(t, r)
}

// A peer's journal is used only if it is ahead of the local one.
func TestShorterPeerJournalIsIgnored(t *testing.T) {
	testutil.VirtualTime(t, testShorterPeerJournalIsIgnored)
}

func testShorterPeerJournalIsIgnored(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 40)
	a.awaitEvents(40)
	a.replica.held.Store(true)
	time.Sleep(1100 * time.Millisecond) // let the current fetch time out
	a.add(0, 40, 20)
	b.awaitEvents(60)
	b.srv.Close()
	a.add(0, 60, 40)
	a.stream.Trim(0, 80)
	b.start()
	eventually(t, "the partition stops", func() bool {
		for _, c := range b.srv.consumers.All() {
			if c.Describe().State == streams.ConsumerStoppedGap {
				return true
			}
		}
		return false
	})
	b.awaitEvents(60)
}

// If both a server's segment file and the deep-store object are lost, they are restored from
// another server.
func TestScrubHealsFromPeers(t *testing.T) { testutil.VirtualTime(t, testScrubHealsFromPeers) }

func testScrubHealsFromPeers(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 1500)
	awaitSameFiles(t, r)
	a.awaitDurable(1)
	seg := a.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	mustRemove(t, strings.TrimPrefix(seg.Uri, "file://"))
	b.srv.Close()
	mustRemove(t, b.srv.env.SegmentPath(seg.TableId, seg.Name))
	b.scrub = 20 * time.Millisecond
	b.start()
	b.awaitEvents(1500)
	eventually(t, "the object is restored", func() bool { return len(a.objects()) == 1 })
	awaitSameFiles(t, r)
}

// During a deep-store outage, a segment is copied directly between servers. The source keeps its
// copy until the target has the segment.
func TestMoveWithoutDeepStore(t *testing.T) { testutil.VirtualTime(t, testMoveWithoutDeepStore) }

func testMoveWithoutDeepStore(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	b.srv.Close()
	mustRemove(t, b.data)
	a.deep.down.Store(true)
	a.deep.failReads.Store(true)
	a.add(0, 0, 150)
	a.awaitEvents(150)
	eventually(t, "a committed segment", func() bool { return len(a.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 1 })
	a.stream.Trim(0, 150)
	a.serveController()
	a.place([]string{b.id}, 0, all)
	time.Sleep(100 * time.Millisecond)
	if a.srv.segments.Get(a.segments(pb.SegmentStatus_SEGMENT_COMMITTED)[0].Name) == nil {
		t.Fatal("the last copy was dropped")
	}
	b.start()
	b.awaitEvents(150)
}

// A server that has lost its journal can still be listed as serving. A departing replica must
// therefore check that server's row count before it drops its own copy.
func TestLeavingCopyWaitsForRows(t *testing.T) { testutil.VirtualTime(t, testLeavingCopyWaitsForRows) }

func testLeavingCopyWaitsForRows(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 50)
	a.awaitEvents(50)
	b.awaitEvents(50)
	b.srv.Close()
	mustRemove(t, b.srv.env.ConsumingDir())
	b.replica.held.Store(true)
	b.start()
	seg := a.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0]
	eventually(t, "the empty replica responds", func() bool {
		can, _ := b.srv.canServe(seg)
		return can && a.srv.View().State().Instances[b.id].GrpcAddr == b.srv.env.Instance.GrpcAddr
	})
	seg = proto.CloneOf(seg)
	seg.Serving = []string{b.id}
	h := a.srv.segments.Get(seg.Name)
	if err := a.srv.sealed.EnsureOtherCopy(t.Context(), nil, seg, h); err == nil || h.HandedOver.Load() {
		t.Fatalf("the only copy with rows was cleared for deletion: %v", err)
	}
	b.replica.held.Store(false)
	b.awaitEvents(50)
	if err := a.srv.sealed.EnsureOtherCopy(t.Context(), nil, seg, h); err != nil {
		t.Fatal(err)
	}
}

// A replica that dies before or after any completion step still ends with the same segments.
func TestReplicaDiesAtEveryStep(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testReplicaDiesAtEveryStep)
}

func testReplicaDiesAtEveryStep(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	a.stream.RandomizeBatches(50)
	rows := 0
	for n := int64(1); n <= 8; n++ {
		var calls atomic.Int64
		cut := func() (before, after bool) {
			at := calls.Add(1)
			return at > n || at == n && n%2 == 0, at == n
		}
		b.link.cut.Store(&cut)
		for range 12 {
			a.add(0, rows, 20)
			rows += 20
			time.Sleep(5 * time.Millisecond)
		}
		a.awaitEvents(rows)
		b.kill()
		b.link.cut.Store(nil)
		b.start()
	}
	a.awaitEvents(rows)
	b.awaitEvents(rows)
	awaitSameFiles(t, r)
	a.checkContiguous()
}

// Counts are monotonic across replicas.
func TestMonotonicReadsAcrossReplicas(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testMonotonicReadsAcrossReplicas)
}

func testMonotonicReadsAcrossReplicas(t *testing.T) {
	r := newReplicas(t, 2, 2, 100, "")
	r[0].stream.RandomizeBatches(50)
	shown := map[uint32]uint64{0: 0, 1: 0}
	for _, c := range r {
		c.shown = shown
		eventually(t, "both partitions are known", func() bool { // otherwise a query would name no segments
			t := c.srv.View().State().TableByName("events")
			return t != nil && len(t.Sorted()) >= 2
		})
	}
	rng, rows, last, answers, refusals := rand.New(rand.NewPCG(5, 5)), 0, int64(0), 0, 0
	for i := range 150 {
		n := 1 + rng.IntN(30)
		r[0].add(uint32(i%2), rows, n)
		rows += n
		switch c := r[rng.IntN(2)]; rng.IntN(12) {
		case 0:
			c.replica.held.Store(true)
		case 1:
			c.restart()
		default:
			c.replica.held.Store(false)
		}
		for _, c := range r {
			switch n, _, err := c.total(); {
			case err != nil:
				refusals++
			case n < last:
				t.Fatalf("%s returns %d rows, but an earlier query saw %d", c.id, n, last)
			default:
				last = n
				answers++
			}
		}
	}
	t.Logf("%d answers, %d refusals", answers, refusals)
	if answers < 20 {
		// The threshold is low because a lagging replica rejects a timing-dependent share of the
		// queries.
		t.Error("too few queries succeeded")
	}
	for _, c := range r {
		c.replica.held.Store(false)
		c.awaitEvents(rows)
	}
}
