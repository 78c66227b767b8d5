package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/server/consume"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Rows that were visible but not journaled before a kill are reread before the partition is served.
func TestMonotonicReadsAfterKill(t *testing.T) {
	testutil.VirtualTime(t, testMonotonicReadsAfterKill)
}

func testMonotonicReadsAfterKill(t *testing.T) {
	c := newCluster(t, 2, 1000, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	c.flushJournals()
	c.add(0, 150, 50)
	c.awaitEvents(200)
	c.kill()
	c.stream.Fail(errors.New("stream is away"))
	c.start()
	behind := func() error {
		_, _, err := c.total()
		return err
	}
	eventually(t, "the lagging partition is reported", func() bool {
		err := behind()
		return err != nil && strings.Contains(err.Error(), `partition 0 of table "events"`)
	})
	if h, ready := c.srv.Health(); ready || !strings.Contains(h["segments"], "1 not yet") {
		t.Errorf("ready: %t, %v", ready, h)
	}
	c.stream.Fail(nil)
	eventually(t, "an answer", func() bool { return behind() == nil })
	c.awaitEvents(200)
	eventually(t, "readiness", func() bool { _, ready := c.srv.Health(); return ready })
}

// TestCountsOnlyGrow queries continuously through seals, lost responses, restarts and kills.
func TestCountsOnlyGrow(t *testing.T) {
	testutil.SlowUnlessRace(t)
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := newCluster(t, 1, 100, "")
	last := int64(0)
	ask := func() {
		n, _, err := c.total()
		if err != nil {
			return // a query may fail, but must never return a lower count
		}
		if n < last {
			t.Fatalf("%d rows after %d", n, last)
		}
		last = n
	}
	rows := 0
	for round := range 12 {
		if round%3 == 1 {
			c.link.lose.Store(1)
		}
		for range 20 {
			c.add(0, rows, 13)
			rows += 13
			ask()
			time.Sleep(time.Millisecond)
			ask()
		}
		switch round % 4 {
		case 1:
			c.flushJournals()
		case 2:
			c.kill()
			c.start()
		case 3:
			c.restart()
		}
	}
	c.awaitEvents(rows)
	c.awaitDurable(len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)))
}

// A broker with a stale cluster state may name a consuming segment that has since ended. The server
// must also read that segment's successors, so that the query misses no rows.
func TestOldStateMissesNoRows(t *testing.T) { testutil.VirtualTime(t, testOldStateMissesNoRows) }

func testOldStateMissesNoRows(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 20)
	c.awaitEvents(20)
	old := c.srv.View().State()
	c.add(0, 20, 330)
	c.awaitEvents(350)
	c.awaitDurable(3)
	check := func() {
		t.Helper()
		if n, _, err := c.totalOf(old); n != 350 || err != nil {
			t.Errorf("%d rows with a stale state, %v", n, err)
		}
	}
	check()
	c.restart()
	c.awaitEvents(350)
	check()
}

// A replacement replica serves only after it has the rows that the lost server had served.
func TestMonotonicReadsAfterFailover(t *testing.T) {
	testutil.VirtualTime(t, testMonotonicReadsAfterFailover)
}

func testMonotonicReadsAfterFailover(t *testing.T) {
	a := newCluster(t, 1, 1000, "")
	a.add(0, 0, 150)
	a.awaitEvents(150)
	b := a.second()
	shown := a.srv.consumers.All()[0].Describe().ReadWatermark
	if shown < 150 {
		t.Fatalf("%d rows reported as shown", shown)
	}
	a.srv.Close()
	a.stream.Fail(errors.New("stream is away"))
	a.moveShown(b.id, shown, all)
	eventually(t, "the partition is behind", func() bool {
		_, _, err := b.total()
		return err != nil && strings.Contains(err.Error(), "partition 0")
	})
	a.stream.Fail(nil)
	b.awaitEvents(150)
}

// If another replica has already served more rows, a query waits until this replica has consumed
// them too, or has reached the end of the stream.
func TestQueriesWaitForWatermark(t *testing.T) { testutil.VirtualTime(t, testQueriesWaitForWatermark) }

func testQueriesWaitForWatermark(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	ask := func(seen uint64) (stats.Leaf, error) { return c.queryWithWatermark(t, seen) }
	shows := func(seen, want uint64) {
		t.Helper()
		st, err := ask(seen)
		if err != nil || len(st.ReadWatermarks) != 1 || st.ReadWatermarks[0].Rows < want {
			t.Errorf("%d were seen: %+v, %v", seen, st.ReadWatermarks, err)
		}
	}
	shows(0, 150)
	shows(150, 150)
	go func() {
		time.Sleep(50 * time.Millisecond)
		c.add(0, 150, 100)
	}()
	shows(250, 250)
	shows(900, 250) // the stream ends at 250, so the query stops waiting
	c.stream.Fail(errors.New("stream is away"))
	if _, err := ask(900); err == nil || !strings.Contains(err.Error(), `partition 0 of table "events"`) {
		t.Errorf("without the stream: %v", err)
	}
}

// lateStream simulates batches that were buffered before the consumer fetched them.
type lateStream struct {
	*servertest.Stream
	came time.Time
}

func (s lateStream) Open(ctx context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := s.Stream.Open(ctx, part, at)
	return lateReader{r, s.came}, err
}

type lateReader struct {
	ingest.Reader
	came time.Time
}

func (r lateReader) LastResponse() time.Time { return r.came }

// A batch without lag shows that the consumer was at the end of the stream when the batch arrived,
// not when it was later processed.
func TestWatermarkWithBufferedBatch(t *testing.T) {
	testutil.VirtualTime(t, testWatermarkWithBufferedBatch)
}

func testWatermarkWithBufferedBatch(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.srv.Close()
	came := time.Now()
	c.open = func() ingest.Source { return lateStream{c.stream, came} }
	c.start()
	c.add(0, 0, 100)
	c.awaitEvents(100)
	go func() {
		time.Sleep(300 * time.Millisecond) // by then the query is waiting for the end of the stream
		c.add(0, 100, 20)
	}()
	if st, err := c.queryWithWatermark(t, 170); err == nil {
		t.Errorf("query succeeded below the watermark of 170 rows: %+v", st.ReadWatermarks)
	}
}

// A paused or stopped partition serves the rows that it has if no other replica serves it.
func TestWatermarkOfPausedPartition(t *testing.T) {
	testutil.VirtualTime(t, testWatermarkOfPausedPartition)
}

func testWatermarkOfPausedPartition(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	shows := func(want uint64) {
		t.Helper()
		if st, err := c.queryWithWatermark(t, 900); err != nil || len(st.ReadWatermarks) != 1 || st.ReadWatermarks[0].Rows != want {
			t.Errorf("%+v, %v; want %d rows", st.ReadWatermarks, err, want)
		}
	}
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.callJSON("POST", "/tables/events/pauseConsumption", "", &pauseStatus{})
	c.awaitPaused()
	shows(100)
	c.callJSON("POST", "/tables/events/resumeConsumption", "", &pauseStatus{})
	c.loseRecords()
	eventually(t, "the partition stops", func() bool {
		return slices.ContainsFunc(c.srv.consumers.All(), func(x *consume.Consumer) bool { return x.Describe().State == streams.ConsumerStoppedGap })
	})
	shows(100)
}

// queryWithWatermark queries partition 0 as a broker would whose earlier queries have already seen
// the given number of rows.
func (c *cluster) queryWithWatermark(t *testing.T, seen uint64) (stats.Leaf, error) {
	tab := c.srv.View().State().TableByName("events")
	col := tab.Def.Schema.Fields[tab.Def.Schema.Index("n")]
	f := &plan.Fragment{ReadWatermarks: []plan.SnapshotMark{{Partition: 0, Seq: seen}}, Leaf: &plan.Leaf{
		Table: tab.Def, Cols: []plan.LeafCol{{ID: col.ID, Name: "n", Type: col.Type}}, Output: []plan.Expr{&plan.ColRef{Name: "n", Typ: col.Type}}, Limit: 1}}
	for name, seg := range tab.Segments {
		f.Segments = append(f.Segments, name)
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			f.Consuming = append(f.Consuming, name)
		}
	}
	return c.srv.Execute(t.Context(), "q", f, func(*column.Batch) error { return nil })
}

// A broker has seen rows that no longer exist anywhere. Queries must not wait for them, although no record arrives.
func TestIdlePartitionThatLostItsRows(t *testing.T) {
	for name, partitions := range map[string]int{"the new stream is empty": 1, "the new stream lacks the partition": 0} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 1, 1000, "")
				c.add(0, 0, 150)
				c.awaitEvents(150)
				c.srv.Close()
				c.fs = vfs.NewMem()
				c.stream.Recreate(partitions)
				c.start()
				time.Sleep(2 * time.Minute)
				if _, err := c.queryWithWatermark(t, 150); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
