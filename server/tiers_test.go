package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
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
	c := &tiered{cluster: newController(t, 1)}
	c.store = &tieredStore{Store: c.deep.Store}
	c.deep.Store = c.store
	c.start()
	c.makeTable(1, 200, "")
	c.add(0, 0, 1000)
	c.awaitDurableRows(1000)
	c.putTiers(coldTiers(coldAge, time.Hour))
	return c
}

func (c *tiered) putTiers(tiers string) {
	c.t.Helper()
	c.call("PUT", "/tables/events", []byte(strings.Replace(string(eventTable(1, 200, "")), `"tenants"`, `"tierConfigs":[`+tiers+`],"tenants"`, 1)))
}

// awaitTier waits until all durable segments are read remotely and have no local file or, if remote
// is false, until all have a local file.
func (c *tiered) awaitTier(remote bool) {
	c.t.Helper()
	eventually(c.t, fmt.Sprint("remote: ", remote), func() bool {
		segs := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		for _, seg := range segs {
			h := c.srv.segments.Get(seg.Name)
			if _, err := os.Stat(c.srv.env.SegmentPath(seg.TableId, seg.Name)); h == nil || (h.RemoteForm() != nil) != remote || (err != nil) != remote {
				return false
			}
		}
		return len(segs) > 0
	})
}

func (c *tiered) object() string {
	return strings.TrimPrefix(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Uri, "file://")
}

// TestTiersMoveUnderQueries moves segments to the deep store and takes them back while queries
// run, none of which fails.
func TestTiersMoveUnderQueries(t *testing.T) {
	testutil.SlowUnlessRace(t)
	testutil.VirtualTime(t, testTiersMoveUnderQueries)
}

func testTiersMoveUnderQueries(t *testing.T) {
	c := newTiered(t)
	c.putTiers(coldTiers(coldAge, 3*coldAge))
	// Slow reads make queries and moves overlap in virtual time.
	const interval = 50 * time.Millisecond
	slow := func(context.Context) error { time.Sleep(2 * interval); return nil }
	c.store.before.Store(&slow)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(interval) {
			if n, sum, err := c.total(); err != nil || n != 1000 || sum != 1000*999/2 {
				t.Errorf("count %d, sum %d, %v", n, sum, err)
				return
			}
		}
	})
	c.awaitTier(false)
	// Corrupt a deep-store object. The server must repair it before deleting its local copy of the
	// segment.
	if err := os.WriteFile(c.object(), []byte("rotten"), 0o644); err != nil {
		t.Fatal(err)
	}
	time.Sleep(coldAge)
	c.awaitTier(true)
	c.store.classes.Range(func(key, _ any) bool { t.Errorf("%s has a class too early", key); return true })
	time.Sleep(2 * coldAge)
	eventually(t, "storage classes", func() bool {
		n := 0
		c.store.classes.Range(func(_, class any) bool { n += strings.Count(class.(string), "GLACIER_IR"); return true })
		return n == len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE))
	})
	c.putTiers("")
	c.awaitTier(false)
	eventually(t, "an empty cache", func() bool { st := c.srv.cache.Stats(); return st.DiskBytes+st.MemoryBytes == 0 })
}

func TestTierTakenBackMovesNothing(t *testing.T) {
	testutil.VirtualTime(t, testTierTakenBackMovesNothing)
}

func testTierTakenBackMovesNothing(t *testing.T) {
	c := newTiered(t)
	segs := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
	tiers := func() int { return len(c.srv.env.View.State().Tables[segs[0].TableId].Def.Config.Placement.Tiers) }
	busy := func(want bool) func() bool {
		return func() bool {
			return !slices.ContainsFunc(segs, func(seg *pb.Segment) bool { return c.srv.env.Tasks.Busy(seg.Name) != want })
		}
	}
	for range cap(c.srv.sealed.TierSlots) {
		c.srv.sealed.TierSlots <- struct{}{}
	}
	eventually(t, "the tiers", func() bool { return tiers() > 0 })
	time.Sleep(coldAge)
	eventually(t, "tier moves are waiting", busy(true))
	c.putTiers("")
	eventually(t, "no tiers", func() bool { return tiers() == 0 })
	<-c.srv.sealed.TierSlots
	eventually(t, "the end of the moves", busy(false))
	if n := c.store.ranges.Load(); n != 0 {
		t.Errorf("%d footers were read", n)
	}
}

func TestRemoteReadWithoutAnswerShowsInHealth(t *testing.T) {
	testutil.VirtualTime(t, testRemoteReadWithoutAnswerShowsInHealth)
}

func testRemoteReadWithoutAnswerShowsInHealth(t *testing.T) {
	c := newTiered(t)
	r, err := c.srv.sealed.OpenRemote(t.Context(), c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0])
	if err != nil {
		t.Fatal(err)
	}
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	c.store.before.Store(&hang)
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	eventually(t, "the deep store in the health", func() bool {
		err := r.Object().Read(ctx, 0, make([]byte, 1))
		health, _ := c.srv.Health()
		return err != nil && health["deep store"] == err.Error()
	})
}

func TestRemoteSegmentsOverARestart(t *testing.T) {
	testutil.VirtualTime(t, testRemoteSegmentsOverARestart)
}

func testRemoteSegmentsOverARestart(t *testing.T) {
	c := newTiered(t)
	time.Sleep(coldAge)
	c.awaitTier(true)
	c.awaitEvents(1000)
	c.srv.Close() // stop first, so that pending prefetches are not counted below
	away := func(context.Context) error { return errors.New("connection refused") }
	c.store.before.Store(&away)
	before := c.store.ranges.Load()
	c.start()
	c.awaitTier(true)
	c.awaitEvents(1000)
	rows := c.srv.sealed.RemoteRows()
	if n := c.store.ranges.Load() - before; n != 0 || rows.N != 1 || rows.Cols[8].Int64s[0] == 0 {
		t.Errorf("%d requests for data in the disk cache; %d tables", n, rows.N)
	}
	c.call("DELETE", "/tables/events", nil)
	eventually(t, "no files in the cache", func() bool {
		left, _ := filepath.Glob(filepath.Join(c.data, "block-cache", "*"))
		return len(left) == 0
	})
}

// Segments stay remote and queryable while the disk is too full for their files, also across a
// restart.
func TestFilesWaitForDiskSpace(t *testing.T) { testutil.VirtualTime(t, testFilesWaitForDiskSpace) }

func testFilesWaitForDiskSpace(t *testing.T) {
	c := newTiered(t)
	time.Sleep(coldAge)
	c.awaitTier(true)
	c.diskUsed.Store(97)
	c.putTiers("")
	for range 2 {
		eventually(t, "the reason why there are no files", func() bool {
			health, ready := c.srv.Health()
			return ready && strings.Contains(health["segments"], "not enough disk space to store the segment")
		})
		c.awaitTier(true)
		c.awaitEvents(1000)
		c.restart()
	}
	c.diskUsed.Store(50)
	c.awaitTier(false)
	c.awaitEvents(1000)
}

func TestRemoteFailures(t *testing.T) { testutil.VirtualTime(t, testRemoteFailures) }

func testRemoteFailures(t *testing.T) {
	c := newTiered(t)
	c.deep.failReads.Store(true)
	time.Sleep(coldAge)
	eventually(t, "the reason why files stay", func() bool {
		health, ready := c.srv.Health()
		return ready && strings.Contains(health["segments"], "cannot remove the local segment file")
	})
	c.awaitEvents(1000)
	c.deep.failReads.Store(false)
	c.awaitTier(true)
	for _, h := range c.srv.segments.All() { // empty the cache, so that queries read the deep store
		if r := h.RemoteForm(); r != nil {
			c.srv.cache.Evict(r.Object())
		}
	}
	fails := func(code, text string) {
		t.Helper()
		if _, _, err := c.total(); sqlerr.Code(err) != code || !strings.Contains(err.Error(), text) {
			t.Errorf("%v (%s), want %s with %q", err, sqlerr.Code(err), code, text)
		}
	}
	set := func(before func(context.Context) error) { c.store.before.Store(&before) }

	set(func(context.Context) error { return errors.New("connection refused") })
	fails(sqlerr.IOError, "could not read from the deep store: segment events__0__")
	set(func(ctx context.Context) error { c.srv.Cancel("test"); <-ctx.Done(); return ctx.Err() })
	fails(sqlerr.QueryCanceled, "user request")
	c.store.before.Store(nil)

	good, err := os.ReadFile(c.object())
	if err != nil {
		t.Fatal(err)
	}
	write := func(b []byte) {
		if err := os.WriteFile(c.object(), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(make([]byte, len(good)))
	fails(sqlerr.DataCorrupted, "damaged object")
	os.Remove(c.object())
	fails(sqlerr.IOError, "object not found")
	write(good)
	c.awaitEvents(1000)
	if st := c.srv.cache.Stats(); st.HeldBytes != 0 {
		t.Errorf("%+v", st)
	}
}
