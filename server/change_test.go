package server

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/servertest"
)

// call sends a request to the controller's HTTP API.
func (c *cluster) call(method, path string, body []byte) {
	c.t.Helper()
	if code := c.status(method, path, body); code >= 300 {
		c.t.Fatalf("%s %s: %d", method, path, code)
	}
}

// status returns the HTTP status of a request to the controller.
func (c *cluster) status(method, path string, body []byte) int {
	r := httptest.NewRequest(method, path, bytes.NewReader(body))
	r.SetBasicAuth("admin", "x")
	w := httptest.NewRecorder()
	c.ctl.Handler().ServeHTTP(w, r)
	return w.Code
}

// define gives the server a newer definition of the table with a changed config.
func (c *cluster) define(change func(*schema.TableConfig)) {
	c.t.Helper()
	st := c.srv.View().State().TableByName("events")
	def, cfg, stream := *st.Def, *st.Def.Config, *st.Def.Config.Stream
	c.version = max(c.version, def.Version) + 1
	def.Version = c.version
	def.Config, cfg.Stream = &cfg, &stream
	change(&cfg)
	t := *st
	t.Def = &def
	c.srv.consumers.EnsureTable(&t)
}

// A config change applies to the consuming segment without losing its rows.
func TestConfigChangeWhileConsuming(t *testing.T) {
	testutil.VirtualTime(t, testConfigChangeWhileConsuming)
}

func testConfigChangeWhileConsuming(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	c.define(func(cfg *schema.TableConfig) { cfg.Stream.FlushRows = 100 })
	c.awaitDurable(1)
	c.awaitEvents(150)
	c.add(0, 150, 100)
	c.awaitEvents(250)
	c.awaitDurable(2)
}

// A table that switches streams reads the new one from its start and keeps its rows.
func TestStreamChangeWhileConsuming(t *testing.T) {
	testutil.VirtualTime(t, testStreamChangeWhileConsuming)
}

func testStreamChangeWhileConsuming(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	old := c.stream
	c.stream = servertest.NewStream(1)
	c.add(0, 50, 70)
	c.define(func(cfg *schema.TableConfig) { cfg.Stream.Topic = "other" })
	c.awaitEvents(120)
	old.Add(0, `{"user":"x","n":1}`)
	time.Sleep(50 * time.Millisecond)
	c.awaitEvents(120)
}

// A partition that stopped because stream records had expired (a gap) resumes when the table's gap
// policy changes to resume.
func TestGapPolicyChange(t *testing.T) { testutil.VirtualTime(t, testGapPolicyChange) }

func testGapPolicyChange(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.loseRecords()
	key := "table events partition 0"
	eventually(t, "the partition stops", func() bool { h, _ := c.srv.Health(); return strings.HasPrefix(h[key], "stopped: ") })
	c.define(func(cfg *schema.TableConfig) { cfg.OnGap = schema.GapResume })
	eventually(t, "the rows after the gap", func() bool { n, _, err := c.total(); return err == nil && n == 150 })
	if h, _ := c.srv.Health(); h[key] != "" {
		t.Errorf("health still says %q", h[key])
	}
	// Skipping the expired stream records (the gap) ends an empty segment, which must be built and
	// uploaded like any other.
	c.awaitDurable(1)
}

const widerSchema = `{"schemaName":"events","dimensionFieldSpecs":[{"name":"user","dataType":"STRING"},{"name":"city","dataType":"STRING"}],
 "metricFieldSpecs":[{"name":"n","dataType":"LONG"}]}`

// Adding a column ends the consuming segment, and the next segment decodes the new column.
func TestSchemaChangeForcesTheNextSegment(t *testing.T) {
	testutil.VirtualTime(t, testSchemaChangeForcesTheNextSegment)
}

func testSchemaChangeForcesTheNextSegment(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 50)
	c.stream.Add(0, `{"user":"a","city":"before","n":50}`)
	c.awaitEvents(51)
	c.call("PUT", "/schemas/events", []byte(widerSchema))
	eventually(t, "the next segment", func() bool {
		open := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)
		return len(open) == 1 && open[0].Sequence == 1 && open[0].SchemaVersion == 2
	})
	c.stream.Add(0, `{"user":"a","city":"after","n":51}`)
	c.awaitEvents(52)
	c.awaitDurable(1)
	check := func() {
		t.Helper()
		if got := c.cities(); got != "after:1" {
			t.Errorf("cities %s", got)
		}
	}
	check()
	// Delete the first segment's file, so that it is rebuilt from the stream. The rebuild must
	// still use the old schema.
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	c.srv.Close()
	mustRemove(t, c.srv.env.SegmentPath(seg.TableId, seg.Name), filepath.Join(c.dir, "deep"))
	c.start()
	c.awaitEvents(52)
	check()
	eventually(t, "no fault", func() bool { h, ready := c.srv.Health(); return ready && h["segments"] == "ok" })
}

func TestOutdatedSegmentTakesNoRecords(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 50)
		c.awaitEvents(50)
		c.link.down.Store(true)
		c.call("PUT", "/schemas/events", []byte(widerSchema))
		eventually(t, "a proposal to end the segment", func() bool { return c.link.proposed.Load() != nil })
		c.stream.Add(0, `{"user":"a","city":"after","n":50}`)
		// Give the consumer a chance to wrongly append the record to the outdated segment.
		time.Sleep(instance.ProposeTimeout)
		c.link.down.Store(false)
		c.awaitEvents(51)
		if got := c.cities(); got != "after:1" {
			t.Errorf("got cities %q, want after:1", got)
		}
	})
}

func mustRemove(t testing.TB, paths ...string) {
	t.Helper()
	for _, p := range paths {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
}

// cities lists the non-NULL values of column city with their counts.
func (c *cluster) cities() string {
	c.t.Helper()
	tab := c.srv.View().State().TableByName("events")
	f := tab.Def.Schema.Fields[tab.Def.Schema.Index("city")]
	leaf := &plan.Leaf{Table: tab.Def, Cols: []plan.LeafCol{{ID: f.ID, Name: f.Name, Type: f.Type}}, Limit: -1,
		Output: []plan.Expr{&plan.ColRef{Index: 0, Name: f.Name, Typ: f.Type}}}
	counts := map[string]int{}
	var names []string
	for name := range tab.Segments {
		names = append(names, name)
	}
	_, err := c.srv.Execute(context.Background(), "cities", &plan.Fragment{Leaf: leaf, Segments: names, Consuming: names}, func(b *column.Batch) error {
		for i := range b.N {
			if !b.Cols[0].IsNull(i) {
				counts[string(b.Cols[0].Bytes(i))]++
			}
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	var out []string
	for v, n := range counts {
		out = append(out, fmt.Sprintf("%s:%d", v, n))
	}
	return strings.Join(out, " ")
}

// Concurrent queries must be able to share one plan.Leaf, as they do when they use the same plan.
func TestConcurrentQueriesShareALeaf(t *testing.T) {
	testutil.VirtualTime(t, testConcurrentQueriesShareALeaf)
}

func testConcurrentQueriesShareALeaf(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	tab := c.srv.View().State().TableByName("events")
	leaf := &plan.Leaf{Table: &schema.Table{ID: tab.Def.ID, Name: "events"}, Limit: -1}
	var names []string
	for name := range tab.Segments {
		names = append(names, name)
	}
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			f := &plan.Fragment{Leaf: leaf, Segments: names, Consuming: names}
			if _, err := c.srv.Execute(context.Background(), fmt.Sprint(i), f, func(*column.Batch) error { return nil }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if leaf.Table == tab.Def {
		t.Error("the shared leaf was changed")
	}
}

// A lost file is rebuilt from the stream byte for byte, since the controller accepts no other
// checksum.
func TestRebuildGivesTheSameBytes(t *testing.T) {
	testutil.VirtualTime(t, testRebuildGivesTheSameBytes)
}

func testRebuildGivesTheSameBytes(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.deep.down.Store(true)
	c.add(0, 0, 250)
	eventually(t, "committed segments", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 2 })
	c.srv.Close()
	mustRemove(t, c.srv.env.SegmentDir())
	c.start()
	c.awaitEvents(250)
	c.deep.down.Store(false)
	c.awaitDurable(2)
	for _, seg := range c.segments(pb.SegmentStatus_SEGMENT_DURABLE) {
		if len(seg.Conflicts) > 0 {
			t.Errorf("segment %s: %v", seg.Name, seg.Conflicts)
		}
	}
}

// objects returns the files in the deep store, except for the markers of clusters.
func (c *cluster) objects() (names []string) {
	filepath.WalkDir(filepath.Join(c.dir, "deep"), func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case !d.IsDir():
			names = append(names, path)
		case d.Name() == "clusters" || d.Name() == "state": // written by the controller
			return fs.SkipDir
		}
		return nil
	})
	return names
}

func TestDeletedTableLeavesNothing(t *testing.T) {
	t.Parallel()
	f := func(name string, whileDown bool) {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newCluster(t, 1, 100, "")
				c.add(0, 0, 250)
				c.awaitEvents(250)
				c.awaitDurable(2)
				if whileDown {
					// The files of a table that can be undropped would wait for the server's sweep of orphans.
					c.call("POST", "/cluster/configs", []byte(`{"alluvium.restore.window":"0"}`))
					c.srv.Close()
				}
				c.call("DELETE", "/tables/events", nil)
				if whileDown {
					c.start()
				}
				eventually(t, "an empty data directory", func() bool {
					files, _ := filepath.Glob(filepath.Join(c.srv.env.SegmentDir(), "*", "*"))
					return len(files) == 0
				})
				eventually(t, "no consumer", func() bool { return len(c.srv.consumers.All()) == 0 && len(c.srv.segments.All()) == 0 })
				if held := c.srv.segments.Memory.Held.Load(); held != 0 {
					t.Errorf("%d bytes are still counted", held)
				}
			})
		})
	}
	f("while the server runs", false)
	f("while the server is down", true)
}

// ageFiles backdates all files under dir.
func ageFiles(t *testing.T, dir string) {
	t.Helper()
	then := time.Now().Add(-2 * time.Hour)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		return os.Chtimes(path, then, then)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSweepAtStart(t *testing.T) { testutil.VirtualTime(t, testSweepAtStart) }

func testSweepAtStart(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	c.srv.Close()
	dir := filepath.Dir(path)
	write := func(name string) string {
		t.Helper()
		p := filepath.Join(dir, name)
		if err := os.WriteFile(p, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		return p
	}
	gone := []string{write("a.seg"), write("b.seg.corrupt")}
	ageFiles(t, dir)
	gone = append(gone, write("c.seg.tmp"), write("d.seg.fetch"))
	kept := []string{path, write("young.seg"), write("notes.txt")}
	c.start()
	for _, p := range gone {
		eventually(t, filepath.Base(p)+" is removed", func() bool { _, err := os.Stat(p); return err != nil })
	}
	for _, p := range kept {
		if _, err := os.Stat(p); err != nil {
			t.Errorf("%s: %v", filepath.Base(p), err)
		}
	}
	c.awaitEvents(150)
}

// Connecting to the wrong cluster must not delete the local segments.
func TestOtherClusterIsRejected(t *testing.T) { testutil.VirtualTime(t, testOtherClusterIsRejected) }

func testOtherClusterIsRejected(t *testing.T) {
	a := newCluster(t, 1, 100, "")
	a.add(0, 0, 250)
	a.awaitEvents(250)
	a.awaitDurable(2)
	a.srv.Close()
	b := newCluster(t, 1, 100, "")
	b.srv.Close()
	data := b.data
	b.data = a.data
	b.start()
	eventually(t, "the other cluster is rejected", func() bool {
		h, ready := b.srv.Health()
		return !ready && strings.Contains(h["cluster"], "belongs to cluster")
	})
	b.srv.Close()
	b.data = data
	a.start()
	a.awaitEvents(250)
	if n := len(a.objects()); n != 2 {
		t.Errorf("%d objects are left in the deep store", n)
	}
}

// A corrupt cluster ID file does not prevent serving.
func TestDamagedClusterName(t *testing.T) { testutil.VirtualTime(t, testDamagedClusterName) }

func testDamagedClusterName(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	for _, name := range []string{clusterFile, clusterSumFile} {
		c.srv.Close()
		if err := os.WriteFile(filepath.Join(c.data, name), make([]byte, 20), 0o600); err != nil {
			t.Fatal(err)
		}
		c.start()
		c.awaitEvents(150)
	}
}

// A canceled fragment reports why it was canceled, even if the step that noticed returned only the context's error.
func TestCanceledFragmentReportsTheCause(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 50)
		c.awaitEvents(50)
		leaf, names := c.leaf()
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		_, err := c.srv.Execute(ctx, "q", &plan.Fragment{Leaf: leaf, Segments: names, Consuming: names}, func(*column.Batch) error {
			cancel(sqlerr.New(sqlerr.OutOfMemory, "evicted"))
			return ctx.Err()
		})
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("got %v", err)
		}
	})
}

func TestDrain(t *testing.T) { testutil.VirtualTime(t, testDrain) }

func testDrain(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	c.srv.env.WaitForSegments = time.Hour
	long := make(chan error, 1)
	go func() { // waits for a segment that never arrives
		_, err := c.srv.Execute(t.Context(), "long", &plan.Fragment{Segments: []string{"x"}}, nil)
		long <- err
	}()
	synctest.Wait()
	ended := make(chan struct{})
	go func() { defer close(ended); c.srv.Drain(ctx) }()
	eventually(t, "the consumer stops", func() bool { return len(c.srv.consumers.All()) == 0 })
	c.add(0, 50, 50)
	time.Sleep(50 * time.Millisecond)
	if n, _, err := c.total(); n != 50 || err != nil {
		t.Errorf("%d rows, %v: rows must stay queryable and no more be read", n, err)
	}
	select {
	case <-ended:
		t.Error("drained while a query runs")
	default:
	}
	if c.srv.heartbeat().Draining != true {
		t.Error("the heartbeat does not say that the server drains")
	}
	if !c.srv.Cancel("long") || sqlerr.Code(<-long) != sqlerr.QueryCanceled {
		t.Error("the query was not cancelled")
	}
	<-ended
	c.restart()
	c.awaitEvents(100)
}

func TestSegmentDownload(t *testing.T) { testutil.VirtualTime(t, testSegmentDownload) }

func testSegmentDownload(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 150)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	open := c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)[0]
	get := func(path, from, token string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", path, nil)
		r.RemoteAddr = from
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		w := httptest.NewRecorder()
		c.srv.Handler().ServeHTTP(w, r)
		return w
	}
	path := fmt.Sprintf("/segments/%d/%s", seg.TableId, seg.Name)
	f := func(path, from, token string, want int) {
		t.Helper()
		if w := get(path, from, token); w.Code != want {
			t.Errorf("%s from %s: %d, want %d", path, from, w.Code, want)
		}
	}
	want, err := os.ReadFile(c.srv.env.SegmentPath(seg.TableId, seg.Name))
	if err != nil {
		t.Fatal(err)
	}
	if got := get(path, "10.0.0.1:9", testSecret).Body.Bytes(); !bytes.Equal(got, want) {
		t.Errorf("%d bytes instead of %d", len(got), len(want))
	}
	f(path, "10.0.0.1:9", "", http.StatusUnauthorized)
	f(path, "127.0.0.1:9", "wrong", http.StatusUnauthorized)
	f(fmt.Sprintf("/segments/%d/%s", open.TableId, open.Name), "127.0.0.1:9", testSecret, http.StatusNotFound)
	f(fmt.Sprintf("/segments/%d/%s", seg.TableId+1, seg.Name), "127.0.0.1:9", testSecret, http.StatusNotFound)
	for _, p := range []string{"/debug/segments", "/debug/consumers"} {
		f(p, "127.0.0.1:9", "", http.StatusUnauthorized)
		if w := get(p, "10.0.0.1:9", testSecret); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), open.Name) {
			t.Errorf("%s: %d %s", p, w.Code, w.Body)
		}
	}
}
