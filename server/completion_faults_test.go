package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// steps fails the n-th controller call of the segment completion protocol and all later calls, as
// if the server had died.
type steps struct {
	n     int64
	after bool // the n-th call is applied, but its response is lost
}

func (s *steps) cut() (before, after bool) {
	s.n--
	return s.n < 0 || s.n == 0 && !s.after, s.n == 0
}

// TestCrashAtEveryCompletionStep kills the server before and after each controller call of segment completion
// (end, publish, mark durable). It then restarts the server and checks the row count.
func TestCrashAtEveryCompletionStep(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, after := range []bool{false, true} {
		t.Run(fmt.Sprintf("after %v", after), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 1, 100, "")
				rows := 0
				for n := int64(1); n <= 9; n++ {
					st := &steps{n: n, after: after}
					lock := make(chan struct{}, 1)
					cut := func() (bool, bool) {
						lock <- struct{}{}
						defer func() { <-lock }()
						return st.cut()
					}
					c.link.cut.Store(&cut)
					c.restart()
					eventually(t, "the controller link fails", func() bool {
						c.add(0, rows, 20)
						rows += 20
						lock <- struct{}{}
						defer func() { <-lock }()
						return st.n <= 0
					})
					time.Sleep(10 * time.Millisecond)
					c.srv.Close()
				}
				c.link.cut.Store(nil)
				c.start()
				c.awaitEvents(rows)
				c.awaitDurableRows(rows - 99)
				c.awaitEvents(rows)
				c.checkContiguous()
			})
		})
	}
}

// checkContiguous checks that each partition's segments have no gaps in offsets or row numbers.
func (c *cluster) checkContiguous() {
	c.t.Helper()
	for _, tab := range c.srv.View().State().Tables {
		var last *pb.Segment
		for _, seg := range tab.Sorted() {
			if last != nil && last.Partition == seg.Partition {
				if string(last.EndOffset) != string(seg.StartOffset) || last.FirstSeq+last.Rows != seg.FirstSeq {
					c.t.Errorf("%s ends at offset %s, row %d; %s begins at %s, row %d", last.Name, last.EndOffsetText,
						last.FirstSeq+last.Rows, seg.Name, seg.StartOffsetText, seg.FirstSeq)
				}
			}
			last = seg
		}
	}
}

// A rebuilt file that conflicts with the committed one is reported and retried with backoff.
func TestDifferentBuildIsVisible(t *testing.T) { testutil.VirtualTime(t, testDifferentBuildIsVisible) }

func testDifferentBuildIsVisible(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.deep.down.Store(true)
	c.add(0, 0, 130)
	c.awaitEvents(130)
	eventually(t, "a committed segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 1 })
	seg := c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)[0]
	c.srv.Close()
	// Lose the file and change a record in the stream.
	mustRemove(t, c.srv.env.SegmentDir())
	c.stream.Replace(0, 5, `{"user":"other","n":5000}`)
	c.start()
	var calls atomic.Int32
	cut := func() (bool, bool) { calls.Add(1); return false, false }
	c.link.cut.Store(&cut)
	eventually(t, "the conflict is visible", func() bool {
		h, _ := c.srv.Health()
		for _, r := range c.srv.allReports() {
			if r.Name == seg.Name && strings.Contains(r.Error, "committed with checksum") {
				return strings.Contains(h["segments"], seg.Name)
			}
		}
		return false
	})
	for range 30 {
		time.Sleep(10 * time.Millisecond)
		if count, sum, err := c.total(); err == nil {
			t.Fatalf("the differing rows are served: count %d, sum %d", count, sum)
		}
	}
	c.srv.Close()
	if n := calls.Load(); n > 20 {
		t.Errorf("%d calls", n)
	}
	if now := c.srv.View().State().Segment(seg.TableId, seg.Name); len(now.Conflicts) != 1 || now.Crc != seg.Crc {
		t.Errorf("segment %v", now)
	}
	if len(c.objects()) > 0 {
		t.Errorf("uploaded %v", c.objects())
	}
}

// A table is dropped after the server has built a segment and before it publishes it.
func TestDropDuringSealIsNoFailure(t *testing.T) {
	for name, viewLags := range map[string]bool{"current view": false, "lagging view": true} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testDropDuringSeal(t, viewLags) })
		})
	}
}

func testDropDuringSeal(t *testing.T, viewLags bool) {
	c := newController(t, 1)
	var logged strings.Builder
	c.tune = func(s *Server) {
		s.env.Log = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	}
	c.start()
	c.makeTable(1, 100, "")
	var calls atomic.Int32
	publishing, dropped := make(chan struct{}), make(chan struct{})
	pause := func() (before, after bool) {
		if calls.Add(1) == 2 {
			// Pause the second controller call, which publishes the segment. The first call ends
			// it.
			close(publishing)
			<-dropped
		}
		return false, false
	}
	c.link.cut.Store(&pause)
	c.add(0, 0, 100)
	<-publishing

	resumeView := c.link.lag.hold(t)
	if !viewLags {
		resumeView()
	}
	drop := &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "events"}}}
	if _, err := c.ctl.Propose(t.Context(), drop); err != nil {
		t.Error(err)
	}
	synctest.Wait()
	close(dropped)
	synctest.Wait()
	resumeView()
	eventually(t, "the server has dropped the segments", func() bool { return len(c.srv.segments.All()) == 0 })
	c.srv.Close()
	if logged.Len() > 0 {
		t.Errorf("the server has logged:\n%s", &logged)
	}
}

// A segment that cannot be opened is reported and retried with backoff.
func TestUnopenableSegmentIsVisible(t *testing.T) {
	testutil.VirtualTime(t, testUnopenableSegmentIsVisible)
}

func testUnopenableSegmentIsVisible(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	tab := c.srv.View().State().TableByName("events")
	seg := &pb.Segment{Name: "events__7__0__x", TableId: tab.Def.ID, Partition: 7, SchemaVersion: 99, Status: pb.SegmentStatus_SEGMENT_CONSUMING}
	for range 100 {
		c.srv.consumers.StartConsumer(tab, seg)
	}
	failures := c.srv.env.Tasks.Failures(func(string) bool { return true })
	if err := failures[seg.Name]; instance.StepOf(err) != metrics.StepOpen || !strings.Contains(err.Error(), "99") {
		t.Errorf("failure %v", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.srv.env.Metrics.StepErrors.WithLabelValues(metrics.StepOpen))
	if got, err := registry.Gather(); err != nil || got[0].Metric[0].Counter.GetValue() != 1 {
		t.Errorf("got %v, %v; want one failed attempt", got, err)
	}
	if c.srv.segments.Get(seg.Name) != nil || c.srv.consumers.Consumer(seg.Name) != nil {
		t.Error("the segment still has a handle or a consumer")
	}
}

// The controller rejects a segment task's request with ErrFenced if the server is no longer a
// replica. The server must not count that as a failure if the segment has in fact moved.
func TestMoveDuringSegmentTaskIsNotAFailure(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		servers := startServers(t, 2, 1, func(c *cluster) { c.makeTable(1, 100, "") })
		servers[0].serveController()
		var seg *pb.Segment
		eventually(t, "a server serves the segment", func() bool {
			for s := range servers[0].ctl.State().Segments() {
				seg = s
			}
			return len(seg.GetServing()) > 0
		})
		from, to := servers[0], servers[1]
		if seg.Replicas[0] != from.id {
			from, to = to, from
		}
		env := from.srv.env
		eventually(t, "the consumer has started", func() bool {
			return from.srv.consumers.Consumer(seg.Name) != nil && !env.Tasks.Busy(seg.Name)
		})
		failures := prometheus.NewRegistry()
		failures.MustRegister(env.Metrics.StepErrors.WithLabelValues(metrics.StepCommit))
		for _, moves := range []bool{false, true} {
			var rejection gate
			reject := rejection.hold(t)
			env.Tasks.Clear(seg.Name)
			env.StartSegmentTask("", seg, func(context.Context) error {
				rejection.RLock()
				return instance.StepFailed(metrics.StepCommit, api.ErrFenced)
			})
			if moves {
				from.place([]string{to.id}, 0, func(*pb.Segment) bool { return true })
			}
			reject()
			time.Sleep(instance.ViewLag + 2*time.Second)
			if got, err := failures.Gather(); err != nil || got[0].Metric[0].Counter.GetValue() != 1 {
				t.Fatalf("moved: %t, failures: %v, %v", moves, got, err)
			}
		}
	})
}
