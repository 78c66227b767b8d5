package server

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// metadata returns the metadata of a segment, which is empty if it has been dropped.
func (c *cluster) metadata(h *segstore.Handle) *segment.Metadata {
	seg, err := c.srv.segments.Open(c.t.Context(), h, nil)
	if err != nil {
		return &segment.Metadata{}
	}
	defer seg.Release()
	return seg.Metadata()
}

// indexed returns the number of sealed segments, and how many of them have exactly the named
// indexes on the column "user".
func (c *cluster) indexed(names ...string) (sealed, with int) {
	slices.Sort(names)
	for _, h := range c.srv.segments.All() {
		if !h.HasFile() {
			continue
		}
		sealed++
		for _, col := range c.metadata(h).Columns {
			got := slices.Clone(col.Indexes)
			slices.Sort(got)
			if col.Name == "user" && slices.Equal(got, names) {
				with++
			}
		}
	}
	return sealed, with
}

func (c *cluster) allIndexed(want int, names ...string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d segments with %v", want, names), func() bool {
		sealed, with := c.indexed(names...)
		return sealed == want && with == want
	})
}

// putIndexes changes the table's config through the controller.
func (c *cluster) putIndexes(rows int, indexes string) {
	c.t.Helper()
	doc := strings.Replace(string(eventTable(1, rows, "")), `"invertedIndexColumns":["user"]`, indexes, 1)
	c.call("PUT", "/tables/events", []byte(doc))
}

const (
	noIndexes   = `"invertedIndexColumns":[]`
	moreIndexes = `"invertedIndexColumns":["user"],"bloomFilterColumns":["user"],"rangeIndexColumns":["n"]`
)

// TestIndexesOfALiveTable drops and adds indexes under concurrent queries. Results and committed
// files do not change.
func TestIndexesOfALiveTable(t *testing.T) {
	testutil.SlowUnlessRace(t)
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := newCluster(t, 1, 200, "")
	c.add(0, 0, 1000)
	c.awaitDurable(5)
	c.allIndexed(5, "inverted")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if n, sum, err := c.total(); err != nil || n != 1000 || sum != 1000*999/2 {
				t.Errorf("count %d, sum %d, %v", n, sum, err)
				return
			}
		}
	})
	c.putIndexes(200, noIndexes)
	c.allIndexed(5)
	c.putIndexes(200, moreIndexes)
	c.allIndexed(5, "inverted", "bloom")
	close(stop)
	wg.Wait()
	for _, seg := range c.segments(pb.SegmentStatus_SEGMENT_DURABLE) {
		if err := c.srv.sealed.CheckFile(seg); err != nil {
			t.Errorf("committed file of %s: %v", seg.Name, err)
		}
		if sum := c.metadata(c.srv.segments.Get(seg.Name)).RowSum; sum != seg.RowSum {
			t.Errorf("segment %s has the row sum %x, want %x", seg.Name, sum, seg.RowSum)
		}
	}
	c.putIndexes(200, `"invertedIndexColumns":["user"]`)
	c.allIndexed(5, "inverted")
	if left, _ := filepath.Glob(filepath.Join(c.srv.env.SegmentDir(), "*", "*.derived")); len(left) > 0 {
		t.Errorf("unneeded derived files remain: %v", left)
	}
	c.add(0, 1000, 200)
	c.awaitDurable(6)
	c.awaitEvents(1200)
}

// A segment that is too large to reindex reports that once. It still answers queries, and the server stays healthy.
func TestReindexBeyondMemory(t *testing.T) { testutil.VirtualTime(t, testReindexBeyondMemory) }

func testReindexBeyondMemory(t *testing.T) {
	const rows = 20_000
	c := newCluster(t, 1, rows, "")
	c.add(0, 0, rows)
	c.awaitDurable(1)
	c.memory = resource.NewPool(128 << 10)
	c.restart()
	f := func(indexes string, wantFailures float64, wantError bool) {
		t.Helper()
		c.putIndexes(rows, indexes)
		time.Sleep(10 * time.Minute)
		c.awaitEvents(rows)
		name := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Name
		report := c.srv.segmentReport(c.srv.View().State(), name, c.srv.segments.Get(name), nil)
		health, ready := c.srv.Health()
		registry := prometheus.NewRegistry()
		registry.MustRegister(c.srv.env.Metrics.StepErrors.WithLabelValues(metrics.StepReindex))
		counted, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		failures := counted[0].Metric[0].Counter.GetValue()
		if !ready || health["segments"] != "ok" || failures != wantFailures || strings.Contains(report.Error, "too large") != wantError {
			t.Errorf("ready %t, health %q, %v failures, error %q", ready, health["segments"], failures, report.Error)
		}
	}
	f(noIndexes, 1, true)
	f(moreIndexes, 2, true)
	f(`"invertedIndexColumns":["user"]`, 2, false)
}

// TestIndexesAfterCrash restarts the server with derived files (local segment copies with rebuilt
// indexes) that are intact, truncated, unfinished or outdated.
func TestIndexesAfterCrash(t *testing.T) { testutil.VirtualTime(t, testIndexesAfterCrash) }

func testIndexesAfterCrash(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 400)
	c.awaitDurable(4)
	c.putIndexes(100, moreIndexes)
	c.allIndexed(4, "inverted", "bloom")
	files, err := filepath.Glob(filepath.Join(c.srv.env.SegmentDir(), "*", "*.derived"))
	if err != nil || len(files) != 4 {
		t.Fatalf("derived files %v, %v", files, err)
	}
	c.restart()
	c.allIndexed(4, "inverted", "bloom")
	c.awaitEvents(400)
	for i, damage := range []func(string) error{
		func(f string) error { return os.Truncate(f, 100) },
		func(f string) error { return os.Rename(f, f+".tmp") },
		os.Remove,
	} {
		if err := damage(files[i]); err != nil {
			t.Fatal(err)
		}
	}
	c.restart()
	c.allIndexed(4, "inverted", "bloom")
	c.awaitEvents(400)
	c.putIndexes(100, noIndexes)
	c.restart()
	c.allIndexed(4)
	c.awaitEvents(400)
	mustRemove(t, c.srv.env.SegmentDir())
	c.restart()
	c.allIndexed(4)
	c.awaitEvents(400)
}

// Unsupported config changes are rejected.
func TestUnsupportedChangesAreRejected(t *testing.T) {
	testutil.VirtualTime(t, testUnsupportedChangesAreRejected)
}

func testUnsupportedChangesAreRejected(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.awaitEvents(0)
	before := c.ctl.State().TableByName("events").Version
	if got := c.status("PUT", "/tables/events", eventTable(1, 100, `,"alluvium.max.record.bytes":"100"`)); got != 422 {
		t.Errorf("changing the record size limit: status %d", got)
	}
	if got := c.status("PUT", "/tables/events", []byte(strings.Replace(string(eventTable(1, 100, "")), `["user"]`, `["nope"]`, 1))); got != 400 {
		t.Errorf("index on an unknown column: status %d", got)
	}
	if after := c.ctl.State().TableByName("events").Version; after != before {
		t.Errorf("version %d became %d", before, after)
	}
}

// TestStarTreeOfALiveTable adds a star-tree to sealed segments. The controllers
// learn from heartbeats when all of them have it.
func TestStarTreeOfALiveTable(t *testing.T) { testutil.VirtualTime(t, testStarTreeOfALiveTable) }

func testStarTreeOfALiveTable(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 300)
	c.awaitDurable(3)
	eventually(t, "no reload needed", func() bool { return !c.needReload() })
	c.putIndexes(100, `"invertedIndexColumns":["user"],"starTreeIndexConfigs":[{"dimensionsSplitOrder":["user"],"functionColumnPairs":["SUM__n","COUNT__*"]}]`)
	eventually(t, "a star-tree in 3 segments", func() bool { return c.starTrees() == 3 && !c.needReload() })
	c.awaitEvents(300)
	c.restart()
	eventually(t, "a star-tree in 3 segments", func() bool { return c.starTrees() == 3 && !c.needReload() })
}

// starTrees counts the segments that serve with a star-tree.
func (c *cluster) starTrees() (n int) {
	for _, h := range c.srv.segments.All() {
		if seg, err := c.srv.segments.Open(c.t.Context(), h, nil); err == nil {
			if file, ok := seg.(*immutable.Segment); ok && len(file.StarTrees()) == 1 {
				n++
			}
			seg.Release()
		}
	}
	return n
}

func (c *cluster) needReload() bool {
	c.t.Helper()
	r := httptest.NewRequest("GET", "/segments/events/needReload", nil)
	r.SetBasicAuth("admin", "x")
	w := httptest.NewRecorder()
	c.ctl.Handler().ServeHTTP(w, r)
	if w.Code != 200 {
		c.t.Fatalf("needReload: %d %s", w.Code, w.Body)
	}
	return strings.Contains(w.Body.String(), "true")
}
