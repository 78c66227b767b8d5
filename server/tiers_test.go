package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// tieredStore is a deep store that knows storage classes, and whose ranged reads can be stopped.
type tieredStore struct {
	objstore.Store
	classes sync.Map // storage class by object key
	ranges  atomic.Int64
	// before, unless nil, is called by each ranged read and may fail it.
	before atomic.Pointer[func(context.Context) error]
}

func (s *tieredStore) Rewrite(_ context.Context, key string, opts ...objstore.PutOption) error {
	var storage objstore.Storage
	for _, set := range opts {
		set(&storage)
	}
	s.classes.Store(key, storage.Class)
	return nil
}

func (s *tieredStore) GetRange(ctx context.Context, key string, off int64, p []byte) error {
	s.ranges.Add(1)
	if before := s.before.Load(); before != nil {
		if err := (*before)(ctx); err != nil {
			return err
		}
	}
	return s.Store.GetRange(ctx, key, off, p)
}

// tiered is a test cluster with five durable segments, which move to a remote storage tier at age
// coldAge.
type tiered struct {
	*cluster
	store *tieredStore
}

const coldAge = 20 * time.Second

// coldTiers returns two remote tiers with the given minimum ages. The second has a storage class.
func coldTiers(cold, colder time.Duration) string {
	return fmt.Sprintf(`{"name":"cold","segmentSelectorType":"time","segmentAge":"%dms","tierBackend":"s3"},
 {"name":"colder","segmentSelectorType":"time","segmentAge":"%dms","tierBackend":"s3","tierBackendProperties":{"storageClass":"glacier_ir"}}`,
		cold.Milliseconds(), colder.Milliseconds())
}

func newTiered(t *testing.T) *tiered {
	tc := &tiered{cluster: newController(t, 1)}
	tc.store = &tieredStore{Store: tc.deep.Store}
	tc.deep.Store = tc.store
	tc.start()
	tc.makeTable(1, 200, "")
	tc.add(0, 0, 1000)
	tc.awaitDurableRows(1000)
	tc.putTiers(coldTiers(coldAge, time.Hour))
	return tc
}

func (tc *tiered) putTiers(tiers string) {
	tc.t.Helper()
	tc.call("PUT", "/tables/events", []byte(strings.Replace(string(eventTable(1, 200, "")), `"tenants"`, `"tierConfigs":[`+tiers+`],"tenants"`, 1)))
}

// awaitTier waits until all durable segments are read remotely and have no local file or, if remote
// is false, until all have a local file.
func (tc *tiered) awaitTier(remote bool) {
	tc.t.Helper()
	eventually(tc.t, fmt.Sprint("remote: ", remote), func() bool {
		segs := tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		var want segstore.RemoteTotals
		for _, seg := range segs {
			if remote {
				want.Segments++
				want.Bytes += int64(seg.Bytes)
			}
			h := tc.srv.segments.Get(seg.Name)
			if _, err := os.Stat(tc.srv.env.SegmentPath(seg.TableId, seg.Name)); h == nil || (h.RemoteObject() != nil) != remote || (err != nil) != remote {
				return false
			}
		}
		return len(segs) > 0 && tc.srv.segments.RemoteTotals(segs[0].TableId) == want
	})
}

func (tc *tiered) object() string {
	return strings.TrimPrefix(tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Uri, "file://")
}

// TestTiersMoveUnderQueries moves segments to the deep store and takes them back while queries
// run, none of which fails.
func TestTiersMoveUnderQueries(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, testTiersMoveUnderQueries)
}

func testTiersMoveUnderQueries(t *testing.T) {
	tc := newTiered(t)
	tc.putTiers(coldTiers(coldAge, 3*coldAge))
	// Slow reads make queries and moves overlap in virtual time.
	const interval = 50 * time.Millisecond
	slow := func(context.Context) error { time.Sleep(2 * interval); return nil }
	tc.store.before.Store(&slow)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(interval) {
			if n, sum, err := tc.total(); err != nil || n != 1000 || sum != 1000*999/2 {
				t.Errorf("count %d, sum %d, %v", n, sum, err)
				return
			}
		}
	})
	tc.awaitTier(false)
	// Corrupt a deep-store object. The server must repair it before deleting its local copy of the
	// segment.
	if err := os.WriteFile(tc.object(), []byte("rotten"), 0o644); err != nil {
		t.Fatal(err)
	}
	time.Sleep(coldAge)
	tc.awaitTier(true)
	tc.store.classes.Range(func(key, _ any) bool { t.Errorf("%s has a class too early", key); return true })
	time.Sleep(2 * coldAge)
	eventually(t, "storage classes", func() bool {
		n := 0
		tc.store.classes.Range(func(_, class any) bool { n += strings.Count(class.(string), "GLACIER_IR"); return true })
		return n == len(tc.segments(pb.SegmentStatus_SEGMENT_DURABLE))
	})
	tc.putTiers("")
	tc.awaitTier(false)
	eventually(t, "an empty cache", func() bool { st := tc.srv.cache.Stats(); return st.DiskBytes+st.MemoryBytes == 0 })
}

func TestTierTakenBackMovesNothing(t *testing.T) {
	testutil.VirtualTime(t, testTierTakenBackMovesNothing)
}

func testTierTakenBackMovesNothing(t *testing.T) {
	tc := newTiered(t)
	segs := tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)
	tiers := func() int { return len(tc.srv.env.View.State().Tables[segs[0].TableId].Def.Config.Placement.Tiers) }
	busy := func(want bool) func() bool {
		return func() bool {
			return !slices.ContainsFunc(segs, func(seg *pb.Segment) bool { return tc.srv.env.Tasks.Busy(seg.Name) != want })
		}
	}
	for range cap(tc.srv.sealed.TierSlots) {
		tc.srv.sealed.TierSlots <- struct{}{}
	}
	eventually(t, "the tiers", func() bool { return tiers() > 0 })
	time.Sleep(coldAge)
	eventually(t, "tier moves are waiting", busy(true))
	tc.putTiers("")
	eventually(t, "no tiers", func() bool { return tiers() == 0 })
	<-tc.srv.sealed.TierSlots
	eventually(t, "the end of the moves", busy(false))
	if n := tc.store.ranges.Load(); n != 0 {
		t.Errorf("%d footers were read", n)
	}
}

// A server keeps the file of a deleted segment until the segment's task has ended, which can take hours.
func TestWipeWaitsForFilesOfBusySegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		tc := newTiered(t)
		seg := tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		for range cap(tc.srv.sealed.TierSlots) {
			tc.srv.sealed.TierSlots <- struct{}{}
		}
		eventually(t, "the tier move is waiting", func() bool { return tc.srv.env.Tasks.Busy(seg.Name) })
		tc.startMinion()
		tc.post("/v1/tables/events/purge", `{"where":"n = 0"}`, http.StatusOK)
		time.Sleep(90 * time.Second)
		eventually(t, "the segment is deleted", func() bool { return tc.ctl.State().Segment(seg.Name) == nil })
		tc.call("POST", "/v1/wipe", nil)
		wiped := func() bool { return clusterstate.RunningWipeJob(tc.ctl.State().Jobs()) == nil }
		checkFile := func() {
			t.Helper()
			if _, err := os.Stat(tc.srv.env.SegmentPath(seg.TableId, seg.Name)); err == nil && wiped() {
				t.Fatal("the wipe has finished, but the file with the purged row remains")
			}
		}
		time.Sleep(30 * time.Second)
		checkFile()
		<-tc.srv.sealed.TierSlots
		eventually(t, "the wipe is done", wiped)
		checkFile()
	})
}

func TestRemoteReadWithoutAnswerShowsInHealth(t *testing.T) {
	testutil.VirtualTime(t, testRemoteReadWithoutAnswerShowsInHealth)
}

func testRemoteReadWithoutAnswerShowsInHealth(t *testing.T) {
	tc := newTiered(t)
	r, err := tc.srv.sealed.OpenRemote(t.Context(), tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0])
	if err != nil {
		t.Fatal(err)
	}
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	tc.store.before.Store(&hang)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	eventually(t, "the deep store in the health", func() bool {
		err := r.Object().Read(ctx, 0, make([]byte, 1))
		health, _ := tc.srv.Health()
		return err != nil && health["deep store"] == err.Error()
	})
}

func TestRemoteSegmentsOverARestart(t *testing.T) {
	testutil.VirtualTime(t, testRemoteSegmentsOverARestart)
}

func testRemoteSegmentsOverARestart(t *testing.T) {
	tc := newTiered(t)
	time.Sleep(coldAge)
	tc.awaitTier(true)
	tc.awaitEvents(1000)
	tc.srv.Close() // stop first, so that pending prefetches are not counted below
	away := func(context.Context) error { return errors.New("connection refused") }
	tc.store.before.Store(&away)
	before := tc.store.ranges.Load()
	tc.start()
	tc.awaitTier(true)
	tc.awaitEvents(1000)
	rows := tc.srv.sealed.RemoteRows()
	if n := tc.store.ranges.Load() - before; n != 0 || rows.N != 1 || rows.Cols[8].Int64s[0] == 0 {
		t.Errorf("%d requests for data in the disk cache; %d tables", n, rows.N)
	}
	tc.call("DELETE", "/tables/events", nil)
	eventually(t, "no files in the cache", func() bool {
		left, _ := filepath.Glob(filepath.Join(tc.data, "block-cache", "*"))
		return len(left) == 0
	})
}

// A restart reads no footers of remote segments, even without the disk cache.
func TestRestartDoesNotOpenRemoteSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		tc := newTiered(t)
		time.Sleep(coldAge)
		tc.awaitTier(true)
		tc.srv.Close()
		if err := os.RemoveAll(filepath.Join(tc.data, "block-cache")); err != nil {
			t.Fatal(err)
		}
		before := tc.store.ranges.Load()
		tc.start()
		tc.awaitTier(true)
		if n := tc.store.ranges.Load() - before; n != 0 {
			t.Errorf("the start made %d requests", n)
		}
		tc.awaitEvents(1000)
	})
}

// Segments stay remote and queryable while the disk is too full for their files, also across a
// restart.
func TestFilesWaitForDiskSpace(t *testing.T) { testutil.VirtualTime(t, testFilesWaitForDiskSpace) }

func testFilesWaitForDiskSpace(t *testing.T) {
	tc := newTiered(t)
	time.Sleep(coldAge)
	tc.awaitTier(true)
	tc.diskUsed.Store(97)
	tc.putTiers("")
	for range 2 {
		eventually(t, "the reason why there are no files", func() bool {
			health, ready := tc.srv.Health()
			return ready && strings.Contains(health["segments"], "not enough disk space to store the segment")
		})
		tc.awaitTier(true)
		tc.awaitEvents(1000)
		tc.restart()
	}
	tc.diskUsed.Store(50)
	tc.awaitTier(false)
	tc.awaitEvents(1000)
}

func TestIntactRemoteSegmentCannotBeAbandoned(t *testing.T) {
	for name, lose := range map[string]func(string) error{"missing": os.Remove, "damaged": func(path string) error { return os.Truncate(path, 100) }} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				tc := newTiered(t)
				time.Sleep(coldAge)
				tc.awaitTier(true)
				time.Sleep(10 * time.Second) // for the next heartbeat
				path := "/segments/events/" + tc.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Name + "?lost=true"
				if code := tc.status("DELETE", path, nil); code != 409 {
					t.Fatalf("status %d, want 409", code)
				}
				if err := lose(tc.object()); err != nil {
					t.Fatal(err)
				}
				tc.call("DELETE", path, nil)
			})
		})
	}
}

func TestRemoteFailures(t *testing.T) { testutil.VirtualTime(t, testRemoteFailures) }

func testRemoteFailures(t *testing.T) {
	tc := newTiered(t)
	tc.deep.failReads.Store(true)
	time.Sleep(coldAge)
	eventually(t, "the reason why files stay", func() bool {
		health, ready := tc.srv.Health()
		return ready && strings.Contains(health["segments"], "cannot remove the local segment file")
	})
	tc.awaitEvents(1000)
	tc.deep.failReads.Store(false)
	tc.awaitTier(true)
	for _, h := range tc.srv.segments.All() { // empty the cache, so that queries read the deep store
		if object := h.RemoteObject(); object != nil {
			tc.srv.cache.Evict(object)
		}
	}
	fails := func(code, text string) {
		t.Helper()
		if _, _, err := tc.total(); sqlerr.Code(err) != code || !strings.Contains(err.Error(), text) {
			t.Errorf("%v (%s), want %s with %q", err, sqlerr.Code(err), code, text)
		}
	}
	set := func(before func(context.Context) error) { tc.store.before.Store(&before) }

	set(func(context.Context) error { return errors.New("connection refused") })
	fails(sqlerr.IOError, "could not read from the deep store: segment events__0__")
	set(func(ctx context.Context) error { tc.srv.Cancel("test"); <-ctx.Done(); return ctx.Err() })
	fails(sqlerr.QueryCanceled, "user request")
	tc.store.before.Store(nil)

	good, err := os.ReadFile(tc.object())
	if err != nil {
		t.Fatal(err)
	}
	write := func(b []byte) {
		if err := os.WriteFile(tc.object(), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(make([]byte, len(good)))
	fails(sqlerr.DataCorrupted, "damaged object")
	os.Remove(tc.object())
	fails(sqlerr.IOError, "object not found")
	write(good)
	tc.awaitEvents(1000)
	if st := tc.srv.cache.Stats(); st.PinnedBytes != 0 {
		t.Errorf("%+v", st)
	}
}
