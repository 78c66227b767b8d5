package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
)

const testOfflineTable = `{"tableName":"events","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts","replication":"1"},
 "tableIndexConfig":{"invertedIndexColumns":["user"]}}`

// loader is a test fixture for batch loads: a controller with a deep store, a fake server and an
// OFFLINE table.
type loader struct {
	*testNode
	t     *testing.T
	deep  objstore.Store
	store *relocatableStore // the wrapper around the deep store that the controller uses
	dir   string
	now   atomic.Int64 // fake clock in Unix µs, shared with the controller
}

const loadServer = "Server_a_1"

// relocatableStore simulates a relocated deep store: the URIs of its objects change once moved is set.
type relocatableStore struct {
	objstore.Store
	moved atomic.Bool
}

// URI implements objstore.Store.
func (s *relocatableStore) URI(key string) string {
	if s.moved.Load() {
		return s.Store.URI(key)
	}
	return "s3://old-bucket/prefix/" + key
}

// TestMovedStoreKeepsLoads changes the deep store's URI right after a batch load, and checks that
// the loaded file is not deleted as an orphan.
func TestMovedStoreKeepsLoads(t *testing.T) { testutil.VirtualTime(t, testMovedStoreKeepsLoads) }

func testMovedStoreKeepsLoads(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	l.stage(load.ID, "a", 1)
	l.serve("ONLINE", "a")
	l.commit(load.ID, 1, 200, nil)
	l.store.moved.Store(true)
	if err := l.reconcileLoads(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := l.objects(); len(left) != 1 {
		t.Errorf("remaining objects: %v, want one", left)
	}
}

// An object that cannot be deleted, for example under a legal hold, must not stop the leader's other cleanup.
func TestUndeletableLeftoverStopsNothingElse(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t, func(c *Config) {
			c.Now = time.Now
			c.DeepStore = objstore.WithHooks(c.DeepStore, objstore.Hooks{Before: func(_ context.Context, op objstore.Op, key string) error {
				if op == objstore.OpDelete && strings.HasSuffix(key, "held.seg") {
					return errors.New("access denied")
				}
				return nil
			}})
		})
		var last string
		for _, name := range []string{"held.seg", "free.seg"} {
			load := l.begin(name, "append")
			last = loads.KeyPrefix("events", load.ID) + name
			if err := l.deep.Put(t.Context(), last, strings.NewReader("x"), 1); err != nil {
				t.Fatal(err)
			}
			l.stage(load.ID, "staged", 1)
			if _, err := l.loads.Abort(t.Context(), &pb.AbortLoad{Load: load.ID, Reason: "by test"}); err != nil {
				t.Fatal(err)
			}
		}
		for range 10 {
			if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, AppliedIndex: l.State().Index}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(loads.Period)
		}
		if _, err := l.deep.Head(t.Context(), last); err == nil {
			t.Error("the leftover of the later load remains")
		}
		for seg := range l.State().Deleted() {
			t.Errorf("the tombstone of segment %s remains", seg.Name)
		}
	})
}

// The leader's other duties wait for the cleanup, so an outage must not cost it one timeout for each load.
func TestLeftoverCleanupStopsInOutage(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const timeout = time.Minute
		var down atomic.Bool
		l := newLoader(t, func(c *Config) {
			c.Now = time.Now
			c.DeepStore = objstore.WithHooks(c.DeepStore, objstore.Hooks{Before: func(ctx context.Context, op objstore.Op, _ string) error {
				if op == objstore.OpList && down.Load() {
					retry.Sleep(ctx, timeout)
					return errors.New("timed out")
				}
				return nil
			}})
		})
		time.Sleep(time.Second)
		down.Store(true)
		for i := range 5 {
			if _, err := l.loads.Abort(t.Context(), &pb.AbortLoad{Load: l.begin(fmt.Sprint(i), "append").ID, Reason: "by test"}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(loads.Period)
		began := time.Now()
		if err := l.loads.DeleteLeftovers(t.Context()); err == nil || time.Since(began) >= 2*timeout {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestLeftoverCleanupListsClustersOnce(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		type cleanup struct{}
		lists := 0
		l := newLoader(t, func(c *Config) {
			c.Now = time.Now
			c.DeepStore = objstore.WithHooks(c.DeepStore, objstore.Hooks{Before: func(ctx context.Context, op objstore.Op, key string) error {
				if op == objstore.OpList && ctx.Value(cleanup{}) != nil && key == "state/" {
					lists++
				}
				return nil
			}})
		})
		listsFor := func(n int) int {
			for i := range n {
				if _, err := l.loads.Abort(t.Context(), &pb.AbortLoad{Load: l.begin(fmt.Sprint(i), "append").ID, Reason: "by test"}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(loads.Period / 3) // the loads are archived, and the leader's own cleanup is not due yet
			lists = 0
			if err := l.loads.DeleteLeftovers(context.WithValue(t.Context(), cleanup{}, true)); err != nil {
				t.Fatal(err)
			}
			return lists
		}
		if one, five := listsFor(1), listsFor(5); one == 0 || five != one {
			t.Errorf("the cleanup lists the clusters %d times for one load, and %d times for five", one, five)
		}
	})
}

func newLoader(t *testing.T, options ...func(*Config)) *loader {
	l := &loader{t: t, dir: t.TempDir()}
	l.now.Store(time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC).UnixMicro())
	var err error
	if l.deep, err = objstore.Open(t.Context(), "file://"+l.dir, objstore.Options{}); err != nil {
		t.Fatal(err)
	}
	l.store = &relocatableStore{Store: l.deep}
	l.testNode = startSingleNode(t, func(c *Config) {
		c.DeepStore, c.DataDir = l.store, t.TempDir()
		c.Now = func() time.Time { return time.UnixMicro(l.now.Load()) }
		for _, set := range options {
			set(c)
		}
	})
	if _, err := l.EnsureTable(t.Context(), []byte(testSchema), []byte(testOfflineTable)); err != nil {
		t.Fatal(err)
	}
	register(t, l, serverInstance(loadServer, 1))
	return l
}

// segmentFile builds a segment of the table with rows at the given times.
func (l *loader) segmentFile(name string, change func(*schema.Table, *segment.Metadata), times ...int64) []byte {
	l.t.Helper()
	def, err := clusterstate.DecodeTable(l.State().TableOfType("events", "OFFLINE"))
	if err != nil {
		l.t.Fatal(err)
	}
	meta := &segment.Metadata{Name: name, Table: def.Name, TableID: def.ID}
	if change != nil {
		change(def, meta)
	}
	batch := &column.Batch{N: len(times)}
	for i := range def.Schema.Fields {
		v := column.New(def.Schema.Fields[i].Type, len(times))
		for _, at := range times {
			switch v.Kind() {
			case schema.KindBytes:
				v.AppendBytes([]byte("u"))
			case schema.KindInt32:
				v.Int32s = append(v.Int32s, 1)
				v.N++
			default:
				v.Int64s = append(v.Int64s, at)
				v.N++
			}
		}
		batch.Cols = append(batch.Cols, v)
	}
	fs := vfs.NewMem()
	if _, err := build.FromBatches(l.t.Context(), fs, "/x.seg", []*column.Batch{batch}, build.Config{Table: def, Meta: meta}); err != nil {
		l.t.Fatal(err)
	}
	raw, err := vfs.ReadFile(fs, "/x.seg")
	if err != nil {
		l.t.Fatal(err)
	}
	return raw
}

// numberedFile returns a segment file whose rows are NULL and have the given sequence numbers.
func (l *loader) numberedFile(name string, seqs ...int64) []byte {
	l.t.Helper()
	def, err := clusterstate.DecodeTable(l.State().TableOfType("events", "OFFLINE"))
	if err != nil {
		l.t.Fatal(err)
	}
	b, err := build.NewBuilder(build.Config{Table: def, Meta: &segment.Metadata{Name: name, Table: def.Name, TableID: def.ID}})
	if err != nil {
		l.t.Fatal(err)
	}
	b.Number(seqs)
	if err := b.Add(&column.Batch{N: len(seqs), Cols: make([]*column.Vector, len(def.Schema.Fields))}); err != nil {
		l.t.Fatal(err)
	}
	fs := vfs.NewMem()
	if _, err := b.Write(l.t.Context(), fs, "/x.seg"); err != nil {
		l.t.Fatal(err)
	}
	raw, err := vfs.ReadFile(fs, "/x.seg")
	if err != nil {
		l.t.Fatal(err)
	}
	return raw
}

// request sends a request, checks its status and decodes the response.
func (l *loader) request(method, path string, body []byte, status int, out any) string {
	l.t.Helper()
	got, text := l.call(l.t, method, "/v1/tables/events/loads"+path, string(body))
	if got != status {
		l.t.Fatalf("%s %s: %d, want %d: %s", method, path, got, status, text)
	}
	if out != nil {
		if err := json.Unmarshal([]byte(text), out); err != nil {
			l.t.Fatal(err)
		}
	}
	return text
}

func (l *loader) begin(key, mode string) rest.LoadInfo {
	l.t.Helper()
	var info rest.LoadInfo
	l.request("POST", "", fmt.Appendf(nil, `{"key":%q,"mode":%q}`, key, mode), 200, &info)
	return info
}

func (l *loader) stage(load uint64, name string, times ...int64) {
	l.t.Helper()
	l.request("PUT", fmt.Sprintf("/%d/segments/%s", load, name), l.segmentFile(name, nil, times...), 200, nil)
}

// serve makes the fake server report the named segments in the given state.
func (l *loader) serve(state string, names ...string) {
	l.t.Helper()
	r := &pb.HeartbeatRequest{InstanceId: loadServer}
	for _, n := range names {
		r.Segments = append(r.Segments, &pb.SegmentReport{Name: n, State: state, Error: map[bool]string{true: "disk is full"}[state == "ERROR"]})
	}
	if _, err := l.Heartbeat(l.t.Context(), r); err != nil {
		l.t.Fatal(err)
	}
}

func (l *loader) commit(load uint64, segments, status int, out any) string {
	l.t.Helper()
	return l.request("POST", fmt.Sprintf("/%d/commit?segments=%d&timeout=0s", load, segments), nil, status, out)
}

// visible counts the segments that queries see.
func (l *loader) visible() (n int) {
	for seg := range l.State().Segments() {
		if clusterstate.Visible(seg) {
			n++
		}
	}
	return n
}

// objects lists the files in the deep store.
func (l *loader) objects() (keys []string) {
	l.t.Helper()
	if err := l.deep.List(l.t.Context(), "", func(i objstore.Info) error {
		if !strings.HasPrefix(i.Key, "clusters/") && !strings.HasPrefix(i.Key, "state/") { // the cluster's marker and archive
			keys = append(keys, i.Key)
		}
		return nil
	}); err != nil {
		l.t.Fatal(err)
	}
	return keys
}

func TestLoadOverHTTP(t *testing.T) { testutil.VirtualTime(t, testLoadOverHTTP) }

func testLoadOverHTTP(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	l.stage(load.ID, "a", 1, 2)
	l.stage(load.ID, "b", 3)
	l.stage(load.ID, "a", 1, 2) // a retry is a no-op
	if again := l.begin("k", "append"); again.ID != load.ID || len(again.Staged) != 2 || again.Rows != 3 {
		t.Errorf("resumed load: %+v", again)
	}
	seg := l.State().Segment("a")
	if len(seg.Replicas) != 1 || seg.Rows != 2 || !seg.HasTime || seg.MaxTime != 2 || len(seg.ColumnStats) == 0 {
		t.Errorf("staged segment: %v", seg)
	}
	if text := l.commit(load.ID, 2, 503, nil); !strings.Contains(text, "segment a is not loaded on "+loadServer) {
		t.Errorf("commit before the servers have loaded the segments: %s", text)
	}
	l.serve("ERROR", "a", "b")
	if text := l.commit(load.ID, 2, 503, nil); !strings.Contains(text, "disk is full") {
		t.Errorf("commit although the server fails: %s", text)
	}
	if l.visible() != 0 {
		t.Fatal("segments are visible before the commit")
	}
	l.serve("ONLINE", "a", "b")
	if text := l.commit(load.ID, 1, 409, nil); !strings.Contains(text, "2 staged") {
		t.Errorf("commit with a wrong segment count: %s", text)
	}
	var done rest.LoadInfo
	l.commit(load.ID, 2, 200, &done)
	if done.Status != "COMMITTED" || done.Rows != 3 || l.visible() != 2 {
		t.Errorf("%+v, %d visible", done, l.visible())
	}
	l.commit(load.ID, 2, 200, nil)
	if left, _ := filepath.Glob(filepath.Join(l.uploadDir(), "*")); len(left) != 0 {
		t.Errorf("temporary files are left: %v", left)
	}
}

func TestStageErrors(t *testing.T) { testutil.VirtualTime(t, testStageErrors) }

func testStageErrors(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	good := l.segmentFile("a", nil, 1)
	f := func(what, path string, body []byte, status int, want string) {
		t.Helper()
		if text := l.request("PUT", path, body, status, nil); !strings.Contains(text, want) {
			t.Errorf("%s: %s, want %q", what, text, want)
		}
	}
	at := fmt.Sprintf("/%d/segments/", load.ID)
	f("no segment", at+"a", []byte("nonsense"), 400, "invalid file size of 8 bytes")
	f("the file is truncated", at+"a", good[:len(good)-3], 400, "the file is truncated")
	damaged := bytes.Clone(good)
	damaged[len(damaged)-80] ^= 1
	f("damaged footer", at+"a", damaged, 400, "footer checksum mismatch")
	f("other name", at+"b", good, 400, `does not match the name \"a\"`)
	f("wrong checksum", at+"a?crc=1", good, 400, "expected 00000001")
	f("bad checksum", at+"a?crc=xyz", good, 400, "hexadecimal")
	f("bad name", at+"a%2Fb", good, 400, "invalid character '/'")
	f("hidden name", at+".a", good, 400, "must not begin with a dot")
	f("no load", "/99999/segments/a", good, 404, "no load 99999")
	f("bad load", "/x/segments/a", good, 400, "a number")
	change := func(c func(*schema.Table, *segment.Metadata)) []byte { return l.segmentFile("a", c, 1) }
	f("other table", at+"a", change(func(_ *schema.Table, m *segment.Metadata) { m.Table = "orders" }), 400, `table \"orders\"`)
	f("streamed", at+"a", change(func(_ *schema.Table, m *segment.Metadata) { m.Streamed = true }), 400, "was built from a stream")
	f("first row number", at+"a", change(func(_ *schema.Table, m *segment.Metadata) { m.FirstSeq = 5 }), 400, "its own row numbers")
	f("repeated row numbers", at+"a", l.numberedFile("a", 7, 7), 400, "its own row numbers")
	f("unknown version", at+"a", change(func(d *schema.Table, _ *segment.Metadata) { d.Schema.Version = 7 }), 400, "no schema version 7")
	f("other type", at+"a", change(func(d *schema.Table, _ *segment.Metadata) {
		d.Schema.Fields[d.Schema.Index("price")].Type = schema.Int64
	}), 400, `column \"price\"`)
	f("unknown column", at+"a", change(func(d *schema.Table, _ *segment.Metadata) {
		d.Schema.Fields[d.Schema.Index("price")].ID = 77
	}), 400, "no column")
	if objects := l.objects(); len(objects) != 0 {
		t.Errorf("rejected files are in the deep store: %v", objects)
	}
	l.stage(load.ID, "a", 1)
	f("different content", at+"a", l.segmentFile("a", nil, 1, 2), 409, "different content")
	if objects := l.objects(); len(objects) != 1 {
		t.Errorf("objects: %v", objects)
	}
}

// ALTER TABLE has neither checked nor computed the rows of a file that was outside the table.
func TestStageFileOfOldSchema(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t)
		file := l.segmentFile("a", nil, 1)
		stage := func(load uint64, status int) {
			t.Helper()
			l.request("PUT", fmt.Sprintf("/%d/segments/a", load), file, status, nil)
			l.request("DELETE", fmt.Sprintf("/%d", load), nil, 200, nil)
		}
		alter := func(doc string) {
			t.Helper()
			if status, body := l.call(t, "PUT", "/schemas/events?force=true", doc); status != 200 {
				t.Fatalf("changing the schema: %d %s", status, body)
			}
		}
		early := l.begin("early", "append")
		alter(strings.TrimSuffix(testSchema, "]}") + `,{"name":"added","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]}`)
		stage(l.begin("after a new column", "append").ID, 200)
		alter(testSchema)
		stage(early.ID, 200)
		stage(l.begin("late", "append").ID, 409)
	})
}

func TestBeginLoadErrors(t *testing.T) { testutil.VirtualTime(t, testBeginLoadErrors) }

func testBeginLoadErrors(t *testing.T) {
	l := newLoader(t)
	f := func(body string, status int, want string) {
		t.Helper()
		if text := l.request("POST", "", []byte(body), status, nil); !strings.Contains(text, want) {
			t.Errorf("%s: %s, want %q", body, text, want)
		}
	}
	f(`{"key":"k","mode":"upsert"}`, 400, "append, replace or replace-range")
	f(`{"mode":"append"}`, 400, "no idempotency key")
	f(`{"key":"k","mode":"append","from":"2024-01-01","to":"2024-01-02"}`, 400, "are not allowed with other modes")
	f(`{"key":"k","mode":"replace-range","from":"2024-01-01"}`, 400, "both")
	f(`{"key":"k","mode":"replace-range","from":"2024-01-01","to":"soon"}`, 400, `\"soon\" must be a date or timestamp`)
	f(`{"key":"k","mode":"replace-range","from":"2024-01-02","to":"2024-01-02"}`, 400, "empty")
	f(`nonsense`, 400, "must be JSON")
	var info rest.LoadInfo
	l.request("POST", "", []byte(`{"key":"k","mode":"replace-range","from":"1970-01-01","to":"1970-01-02T00:00:01Z"}`), 200, &info)
	if *info.From != 0 || *info.To != 86401e6 {
		t.Errorf("range %d to %d", *info.From, *info.To)
	}
}

func TestReplacedSegmentsAreKeptAWhile(t *testing.T) {
	testutil.VirtualTime(t, testReplacedSegmentsAreKeptAWhile)
}

func testReplacedSegmentsAreKeptAWhile(t *testing.T) {
	l := newLoader(t)
	for _, name := range []string{"a", "b"} {
		load := l.begin(name, "replace")
		l.stage(load.ID, name, 1)
		l.serve("ONLINE", "a", "b")
		l.commit(load.ID, 1, 200, nil)
	}
	if l.visible() != 1 || l.State().Segment("a") == nil {
		t.Fatalf("%d visible; the replaced one: %v", l.visible(), l.State().Segment("a"))
	}
	f := func(after time.Duration, want bool) {
		t.Helper()
		l.now.Add(after.Microseconds())
		if err := l.reconcileLoads(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := l.State().Segment("a") != nil; got != want {
			t.Errorf("after %v the replaced segment is there: %v", after, got)
		}
	}
	f(settings.DefaultSnapshotRetention-time.Second, true)
	f(2*time.Second, false)
	if l.visible() != 1 {
		t.Error("the wrong segment was dropped")
	}
}

func TestAbandonedLoadsExpire(t *testing.T) { testutil.VirtualTime(t, testAbandonedLoadsExpire) }

func testAbandonedLoadsExpire(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	l.stage(load.ID, "a", 1)
	// Simulate a crash after a segment file is uploaded but before it is recorded in the Raft log.
	orphan := loads.KeyPrefix("events", load.ID) + "lost-00000000.seg"
	if err := l.deep.Put(t.Context(), orphan, strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	keep := func() {
		t.Helper()
		if err := l.reconcileLoads(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	l.now.Add((settings.DefaultLoadExpiry - time.Second).Microseconds())
	keep()
	if l.State().Load(load.ID).Status != pb.LoadStatus_LOAD_OPEN || len(l.objects()) != 2 {
		t.Fatal("the load expired too early")
	}
	l.now.Add((2 * time.Second).Microseconds())
	keep()
	var info rest.LoadInfo
	l.request("GET", fmt.Sprint("/", load.ID), nil, 200, &info)
	if info.Status != "ABORTED" || !strings.Contains(info.Reason, "24h") || l.State().Segment("a") != nil {
		t.Errorf("%+v", info)
	}
	l.now.Add(time.Second.Microseconds())
	eventually(t, "the end of the load is archived", func() bool {
		return l.archive.IsArchivedUntil(time.UnixMicro(l.State().Load(load.ID).FinishedMicros))
	})
	keep()
	if objects := l.objects(); len(objects) != 1 || !strings.Contains(objects[0], "/a-") {
		t.Errorf("remaining objects: %v, want only the file that the restore window retains", objects)
	}
	l.request("PUT", fmt.Sprintf("/%d/segments/a", load.ID), l.segmentFile("a", nil, 1), 409, nil)
}

func TestAbortLoad(t *testing.T) { testutil.VirtualTime(t, testAbortLoad) }

func testAbortLoad(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	l.stage(load.ID, "a", 1)
	var info rest.LoadInfo
	l.request("DELETE", fmt.Sprintf("/%d?reason=bad+file", load.ID), nil, 200, &info)
	if info.Status != "ABORTED" || info.Reason != "bad file" || l.State().NumSegments() != 0 {
		t.Errorf("%+v", info)
	}
	if text := l.commit(load.ID, 0, 409, nil); !strings.Contains(text, "bad file") {
		t.Errorf("commit of an aborted load: %s", text)
	}
	if next := l.begin("k", "append"); next.ID == load.ID {
		t.Error("an aborted load was resumed")
	}
}

// Resuming a load resets its expiry.
func TestResumeResetsLoadExpiry(t *testing.T) { testutil.VirtualTime(t, testResumeResetsLoadExpiry) }

func testResumeResetsLoadExpiry(t *testing.T) {
	l := newLoader(t)
	load := l.begin("k", "append")
	for range 2 {
		l.now.Add((settings.DefaultLoadExpiry - time.Second).Microseconds())
		if again := l.begin("k", "append"); again.ID != load.ID || again.Version != l.State().TableByName("events").Version {
			t.Fatalf("%+v, before %+v", again, load)
		}
		if err := l.reconcileLoads(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.State().Load(load.ID).Status; got != pb.LoadStatus_LOAD_OPEN {
		t.Errorf("status %v", got)
	}
}

// A load survives the death of the controller that started it.
func TestLoadSurvivesTheLeader(t *testing.T) { testutil.VirtualTime(t, testLoadSurvivesTheLeader) }

func testLoadSurvivesTheLeader(t *testing.T) {
	dir := t.TempDir()
	deep, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	nodes := startThreeVoters(t, func(c *Config) { c.DeepStore = deep })
	first := leader(t, nodes)
	if _, err := first.EnsureTable(t.Context(), []byte(testSchema), []byte(testOfflineTable)); err != nil {
		t.Fatal(err)
	}
	register(t, first, serverInstance(loadServer, 1))
	l := &loader{testNode: first, t: t, deep: deep}
	load := l.begin("k", "append")
	l.stage(load.ID, "a", 1)
	first.stop()
	l.testNode = leader(t, nodes)
	eventually(t, "the new leader leads", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := l.Heartbeat(ctx, &pb.HeartbeatRequest{InstanceId: loadServer})
		return err == nil
	})
	if again := l.begin("k", "append"); again.ID != load.ID || len(again.Staged) != 1 {
		t.Fatalf("load resumed on another controller: %+v", again)
	}
	l.stage(load.ID, "b", 2)
	l.serve("ONLINE", "a", "b")
	other := &loader{testNode: follower(t, nodes), t: t, deep: deep}
	other.request("POST", fmt.Sprintf("/%d/commit?segments=2&timeout=10s", load.ID), nil, http.StatusOK, nil)
	if other.visible() != 2 {
		t.Errorf("%d visible", other.visible())
	}
}

func TestUploadsAreCleared(t *testing.T) { testutil.VirtualTime(t, testUploadsAreCleared) }

func testUploadsAreCleared(t *testing.T) {
	dir := t.TempDir()
	left := filepath.Join(dir, "uploads", "segment-1")
	if err := os.MkdirAll(filepath.Dir(left), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(left, []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	startSingleNode(t, func(c *Config) { c.DataDir = dir })
	if _, err := os.Stat(left); !os.IsNotExist(err) {
		t.Errorf("%s is still there: %v", left, err)
	}
}

// Loaded segments have no offsets, so their gaps have the same key.
func TestLostLoadedSegmentsAreCounted(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t)
		load := l.begin("k", "append").ID
		l.stage(load, "a", 1, 2)
		l.stage(load, "b", 3, 4, 5)
		l.serve("ONLINE", "a", "b")
		l.commit(load, 2, 200, nil)
		lost := &pb.DeleteSegments{TableId: l.State().Segment("a").TableId, Segments: []string{"a", "b"}, Reason: "lost", Lost: true}
		if _, err := l.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: lost}}); err != nil {
			t.Fatal(err)
		}
		missing := int64(0)
		for g := range l.State().Gaps() {
			missing += g.Missing
		}
		if missing != 5 {
			t.Errorf("the gaps have %d missing rows, want 5", missing)
		}
	})
}
