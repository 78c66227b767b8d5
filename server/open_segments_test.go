package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
	"github.com/alluviumdb/alluvium/server/consume"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/streams"
)

// newWithSegments returns a cluster whose server holds n durable segments of 10 rows each.
func newWithSegments(t *testing.T, n int) *cluster {
	c := newController(t, 1)
	c.start()
	c.makeTable(1, 10, "")
	for i := range n {
		c.add(0, 10*i, 10)
		c.awaitDurableRows(10 * (i + 1))
	}
	return c
}

func (c *cluster) awaitOpen(most int) {
	c.t.Helper()
	eventually(c.t, "few open segments", func() bool { return len(c.srv.segments.Opened()) <= most })
}

func TestQueryOverMoreSegmentsThanMappings(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newWithSegments(t, 12)
		// Segments may use 75 of the 100 mappings. The new files exceed that, so they are closed although
		// they are not idle, and a query cannot even map them for its own duration.
		c.mappingsUsed.Store(87)
		c.awaitOpen(0)
		c.awaitEvents(120)
		if n := c.srv.cache.Stats().MemoryBytes; n != 0 {
			t.Errorf("the block cache keeps %d bytes that no query can find", n)
		}
		c.mappingsUsed.Store(80) // a query maps them, but they do not stay open
		c.awaitEvents(120)
		if n := len(c.srv.segments.Opened()); n != 0 {
			t.Errorf("%d segments stayed open without room", n)
		}
		c.mappingsUsed.Store(0)
		c.awaitEvents(120)
		if n := len(c.srv.segments.Opened()); n != 12 {
			t.Errorf("%d segments stayed open, want all 12", n)
		}
		c.mappingsUsed.Store(60)
		time.Sleep(segstore.IdleTime / 2)
		if n := len(c.srv.segments.Opened()); n != 12 {
			t.Errorf("%d segments are open, although none is idle yet", n)
		}
		time.Sleep(segstore.IdleTime)
		c.awaitOpen(0)
	})
}

func TestUpsertSegmentsAreClosed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startKeyed(t, 1, 2, keyedFull)[0]
		record := func(user string, n, at int) string { return fmt.Sprintf(`{"user":%q,"n":%d,"at":%d}`, user, n, at) }
		for i := range 4 {
			c.stream.Add(0, record(fmt.Sprint("a", i), 1, 10), record(fmt.Sprint("b", i), 1, 10))
			c.awaitDurable(i + 1)
		}
		c.mappingsUsed.Store(95) // no segment stays open, and queries cannot map them
		c.awaitOpen(0)
		c.awaitTotal(8, 8)
		c.restart() // the index is rebuilt from closed segments
		c.awaitTotal(8, 8)
		c.stream.Add(0, record("a0", 10, 11), record("a1", 100, 9), record("b2", 1000, 11))
		c.awaitDurable(5)
		c.awaitTotal(8, 1016)
		c.awaitOpen(0)
		eventually(t, "the superseded rows are counted", func() bool {
			var rows uint64
			for _, r := range c.srv.allReports() {
				rows += r.SupersededRows
			}
			return rows == 3
		})
	})
}

// unmappableFS fails to map files while broken is set.
type unmappableFS struct {
	vfs.FS
	broken atomic.Bool
}

func (f *unmappableFS) Map(name string) (*vfs.Mapping, error) {
	if f.broken.Load() {
		return nil, vfstest.ErrInjected
	}
	return f.FS.Map(name)
}

// A partial upsert must wait for a previous version that it cannot read, instead of starting a new row.
func TestPartialUpsertWaitsForClosedSegment(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c, disk := startKeyed(t, 1, 2, keyedSums)[0], &unmappableFS{FS: vfs.OS}
		c.fs = disk
		c.restart()
		add := func(user string, n int) { c.stream.Add(0, fmt.Sprintf(`{"user":%q,"n":%d,"at":1}`, user, n)) }
		for i := range 3 {
			add(fmt.Sprint("a", i), 1)
			add(fmt.Sprint("b", i), 1)
			c.awaitDurable(i + 1)
		}
		c.mappingsUsed.Store(95)
		c.awaitOpen(0)

		disk.broken.Store(true)
		add("a0", 10)
		eventually(t, "the consumer retries", func() bool {
			return slices.ContainsFunc(c.srv.consumers.All(), func(con *consume.Consumer) bool { return con.Describe().State == streams.ConsumerRetrying })
		})
		c.awaitTotal(6, 6)
		disk.broken.Store(false)
		c.awaitTotal(6, 16)

		// The index finds the file missing while it holds its lock, and the server downloads it again.
		oldest := slices.MinFunc(c.segments(pb.SegmentStatus_SEGMENT_DURABLE), func(a, b *pb.Segment) int { return cmp.Compare(a.Sequence, b.Sequence) })
		if err := os.Remove(c.srv.env.SegmentPath(oldest.TableId, oldest.Name)); err != nil {
			t.Fatal(err)
		}
		add("b0", 100)
		c.awaitDurable(4)
		c.awaitTotal(6, 116)
		c.restart()
		c.awaitTotal(6, 116)
	})
}

// The cached index of a temporal table outlives the mappings that it was built from.
func TestTemporalSegmentsAreClosed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := &crashing{cluster: newController(t, 1)}
		c.start()
		servers := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
		t.Cleanup(func() { servers.Close() })
		conn := connectTo(t, c.ctl, servers)
		if _, err := conn.Exec(t.Context(), "SET read_consistency = linearizable"); err != nil {
			t.Fatal(err)
		}
		for _, seed := range []uint64{1, 2} { // a FORWARD table, and one whose files are sorted by time
			tab := temporaltest.NewTable(t, conn, fmt.Sprint("h", seed), seed, nil)
			for _, used := range []int64{0, 80, 95} { // queries keep files open, map them briefly, or cannot map them
				tab.Step(t)
				tab.Check(t, uint64(len(tab.Commits)))
				c.seal(tab.Name)
				c.mappingsUsed.Store(95)
				eventually(t, "every row is in a closed segment", func() bool {
					return !slices.ContainsFunc(c.srv.segments.All(), func(h *segstore.Handle) bool {
						rows, consuming := h.ConsumingRows()
						return rows > 0 || !consuming && !h.Durable.Load()
					}) && len(c.srv.segments.Opened()) == 0
				})
				c.mappingsUsed.Store(used)
				tab.Check(t, uint64(len(tab.Commits)))
			}
			tab.CheckAll(t)
		}
	})
}

func TestSegmentsThatDoNotStayOpenAreCharged(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newWithSegments(t, 3)
		c.mappingsUsed.Store(95)
		c.awaitOpen(0)
		h := c.srv.segments.Get(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Name)
		if _, err := c.srv.segments.Open(t.Context(), h, resource.NewAccount(100)); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("without room: %v", err)
		}
		c.mappingsUsed.Store(0)
		memory := resource.NewAccount(0)
		seg, err := c.srv.segments.Open(t.Context(), h, memory)
		if err != nil || memory.Used() != 0 {
			t.Fatalf("with room: %d bytes charged, %v", memory.Used(), err)
		}
		seg.Release()
	})
}

func TestClosedFileIsLost(t *testing.T) {
	for name, mappings := range map[string]int64{"mapped": 0, "unmapped": 95} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newWithSegments(t, 3)
				c.mappingsUsed.Store(95)
				c.awaitOpen(0)
				c.mappingsUsed.Store(mappings)
				segs := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
				for i, lose := range []func(string) error{os.Remove, func(path string) error { return os.Truncate(path, 100) }} {
					c.srv.segments.Get(segs[i].Name).Close()
					if err := lose(c.srv.env.SegmentPath(segs[i].TableId, segs[i].Name)); err != nil {
						t.Fatal(err)
					}
					var missing *segstore.MissingError
					if _, _, err := c.total(); !errors.As(err, &missing) || missing.Segments[0] != segs[i].Name {
						t.Errorf("the query failed with %v", err)
					}
					c.awaitEvents(30)
				}
			})
		})
	}
}

func TestUnmappedFileIsCorrupt(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newWithSegments(t, 1)
		seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		c.mappingsUsed.Store(95)
		c.awaitOpen(0)
		path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		trailer, err := format.ReadTrailer(data[len(data)-format.TrailerBytes:], uint64(len(data)))
		for i := uint64(format.HeaderBytes); i < trailer.FooterOffset; i++ {
			data[i] ^= 1
		}
		if err := errors.Join(err, os.WriteFile(path, data, 0o644)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := c.total(); sqlerr.Code(err) != sqlerr.DataCorrupted {
			t.Errorf("the query failed with %v", err)
		}
		eventually(t, "the file is replaced", func() bool { return c.srv.sealed.CheckFile(seg) == nil })
		c.awaitEvents(10)
	})
}

func TestDurableSegmentsSettle(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newWithSegments(t, 12)
		for range 2 {
			eventually(t, "only the consuming segment is unsettled, and all are reported", func() bool {
				return len(c.srv.env.Unsettled.List().Segments) == 1 && len(c.srv.allReports()) == 13
			})
			c.restart()
		}
		// A settled segment that is taken out of service is noticed long before the next full pass.
		eventually(t, "settled", func() bool { return len(c.srv.env.Unsettled.List().Segments) == 1 })
		name := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Name
		c.srv.env.StartTask(name, func(context.Context) error { c.srv.segments.Remove(name); return nil })
		time.Sleep(2 * reconcileInterval)
		if c.srv.segments.Get(name) == nil {
			t.Error("the segment was not loaded again")
		}

		c.call("DELETE", "/tables/events", nil)
		eventually(t, "nothing is left of the table", func() bool {
			segments, _ := filepath.Glob(filepath.Join(c.srv.env.SegmentDir(), "*"))
			journals, _ := filepath.Glob(filepath.Join(c.srv.env.ConsumingDir(), "*"))
			return len(segments)+len(journals)+len(c.srv.allReports())+len(c.srv.env.Unsettled.List().Segments) == 0 &&
				c.srv.segments.FileBytes() == 0
		})
	})
}

func TestFullPassAdvancesInSteps(t *testing.T) {
	table := &clusterview.Table{}
	for i := range fullPassStep + 1 {
		table = table.With(&pb.Segment{Name: fmt.Sprint(i)})
	}
	st, start := &clusterview.State{Tables: map[uint32]*clusterview.Table{1: table}}, time.Now()
	var p reconcileProgress
	for _, step := range []struct {
		at   time.Duration
		want int
	}{
		{0, fullPassStep}, {time.Second, 1}, {2 * time.Second, 0},
		{fullPassInterval, fullPassStep}, {3 * fullPassInterval, 1}, // a slow pass ends before the next one starts
		{3 * fullPassInterval, fullPassStep},
	} {
		if got := len(p.advanceFullPass(st, start.Add(step.at))); got != step.want {
			t.Errorf("after %v: got %d segments, want %d", step.at, got, step.want)
		}
	}
}
