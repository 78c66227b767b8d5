package server

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// awaitServedBy waits until exactly these servers serve every segment.
func (c *cluster) awaitServedBy(ids ...string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprint("every segment is served by ", ids), func() bool {
		t := c.srv.View().State().TableByName("events")
		if t == nil { // the server's cluster state does not have the table yet
			return false
		}
		for _, seg := range t.Segments {
			if !slices.Equal(slices.Sorted(slices.Values(seg.Serving)), ids) {
				return false
			}
		}
		return true
	})
}

// A replica is listed as serving only while it has the rows.
func TestServingStatusIsReported(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testServingStatusIsReported)
}

func testServingStatusIsReported(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	a.add(0, 0, 250)
	a.awaitEvents(250)
	a.awaitDurable(2)
	a.serveController()
	a.place([]string{a.id}, 0, all)
	a.awaitServedBy(a.id, b.id) // the controller restores the second replica
	b.awaitEvents(250)

	sealed := b.srv.segments.Get(a.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Name)
	serving := func() bool {
		return slices.Contains(a.srv.View().State().Segment(sealed.TableID, sealed.Name).Serving, b.id)
	}
	sealed.Behind.Store(true)
	b.srv.env.Unsettled.Mark(sealed.SegmentID())
	eventually(t, "the replica stops serving", func() bool { return !serving() })
	sealed.Behind.Store(false)
	eventually(t, "the replica serves again", serving)
}

// A server is registered as starting until it serves its previous segments.
func TestStartingEndsWhenAllIsServed(t *testing.T) {
	testutil.VirtualTime(t, testStartingEndsWhenAllIsServed)
}

func testStartingEndsWhenAllIsServed(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 250)
	c.awaitEvents(250)
	c.awaitDurable(2)
	starting := func() bool { return c.ctl.State().Instance(c.id).Starting }
	eventually(t, "the first startup has finished", func() bool { return !starting() })
	c.srv.Close()
	mustRemove(t, c.srv.env.SegmentDir())
	release := c.deep.slow.hold(t)
	c.start()
	eventually(t, "the server is starting", starting)
	time.Sleep(200 * time.Millisecond) // the consuming segment is ready by now
	if !starting() {
		t.Error("startup finished although segments are missing")
	}
	release()
	eventually(t, "startup has finished", func() bool { return !starting() })
	c.awaitEvents(250)
}

// A restarted server works off a backlog, and ends segments before it has caught up with the stream.
func TestStartingEndsAfterBacklog(t *testing.T) {
	testutil.VirtualTime(t, testStartingEndsAfterBacklog)
}

func testStartingEndsAfterBacklog(t *testing.T) {
	c := newCluster(t, 1, 5000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.srv.Close()
	c.add(0, 10, 22_000)
	c.start()
	c.awaitEvents(22_010)
	eventually(t, "startup has finished", func() bool { return !c.srv.env.Starting.Load() })
	c.awaitServedBy(c.id)
}

// Segments that end after the restart must not extend the wait for a consumer that does not catch up.
func TestStartingEndsWhileSegmentsAreSealed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 2, 100, "")
		c.add(0, 0, 100)
		c.awaitDurable(1)
		c.awaitServedBy(c.id)
		c.srv.Close()
		mustRemove(t, c.srv.env.SegmentDir())
		release := c.deep.slow.hold(t)
		c.start()
		time.Sleep(5 * time.Second)
		for _, seg := range c.segments(pb.SegmentStatus_SEGMENT_CONSUMING) {
			if h := c.srv.segments.Get(seg.Name); seg.Partition == 1 {
				h.Behind.Store(true)
				c.srv.env.Unsettled.Mark(h.SegmentID())
			}
		}
		release()
		for i := 1; i <= 6; i++ {
			time.Sleep(startGrace / 3)
			if starting := c.srv.env.Starting.Load(); i < 3 && !starting || i > 3 && starting {
				t.Fatalf("after %d seals, starting is %t", i-1, starting)
			}
			c.link.lose.Store(1) // the server sees the segment end before it has built the file
			c.add(0, 100*i, 100)
			c.awaitDurable(i + 1)
		}
	})
}

// A server does not load a table whose encryption key is unavailable, so its startup must not wait for that table.
func TestStartingEndsWithLockedTable(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1, func(_ *cluster, cfg *controller.Config) { cfg.KeyCheck = time.Hour })
		c.start()
		c.makeTable(1, 100, "")
		c.add(0, 0, 150)
		c.awaitDurable(1)
		time.Sleep(5 * time.Second) // the first check of the keys would unlock the table
		setLocked := func(locked bool) {
			lock := &pb.DisableTable{TableId: c.ctl.State().TableByName("events").Id, Disabled: locked, Key: "k"}
			if _, err := c.ctl.Propose(t.Context(), &pb.Command{Body: &pb.Command_DisableTable{DisableTable: lock}}); err != nil {
				t.Fatal(err)
			}
		}
		setLocked(true)
		c.restart()
		eventually(t, "the server is ready", c.isReady)
		c.awaitStarted()
		c.awaitServedBy()
		setLocked(false)
		c.awaitEvents(150)
		c.awaitServedBy(c.id)
	})
}

// awaitStarted waits until the server has finished starting.
func (c *cluster) awaitStarted() {
	c.t.Helper()
	time.Sleep(startGrace)
	eventually(c.t, "startup has finished", func() bool { return !c.srv.env.Starting.Load() })
}

// The key index stops at a segment that cannot be loaded, so startup must not wait for the later ones either.
func TestStartingEndsWithLostUpsertSegment(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := startKeyed(t, 1, 2, keyedFull)[0]
		for i := range 2 {
			c.stream.Add(0, `{"user":"a","n":1,"at":1}`, `{"user":"b","n":2,"at":1}`)
			c.awaitDurable(i + 1)
		}
		c.awaitServedBy(c.id)
		oldest := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		c.srv.Close()
		mustRemove(t, c.srv.env.SegmentPath(oldest.TableId, oldest.Name))
		c.deep.failReads.Store(true)
		c.start()
		c.awaitStarted()
		c.awaitServedBy()
		c.deep.failReads.Store(false)
		c.awaitTotal(2, 3)
		c.awaitServedBy(c.id)
	})
}

// When a server loads a segment, it warms up the recently queried columns by reading them. That
// detects corruption before any query runs.
func TestLoadedCopiesAreWarmed(t *testing.T) { testutil.VirtualTime(t, testLoadedCopiesAreWarmed) }

func testLoadedCopiesAreWarmed(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 150)
	c.awaitDurable(1)
	c.awaitEvents(150) // this query marks column n as recently queried
	c.srv.Close()
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	def := c.srv.View().State().TableByName("events").Def
	damageColumn(t, path, def.Schema.Fields[def.Schema.Index("n")].ID)
	c.start()
	eventually(t, "the corrupt file is quarantined", func() bool {
		_, err := os.Stat(path + ".corrupt")
		return err == nil
	})
	c.awaitEvents(150)
	c.awaitServedBy(c.id)
}

// damageColumn changes a byte of a column in a segment file.
func damageColumn(t *testing.T, path string, id uint32) {
	t.Helper()
	file, err := immutable.Open(vfs.OS, path, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	raw := bytes.Clone(file.Raw())
	for _, col := range file.Directory().Columns {
		if col.Meta.ID == id {
			raw[col.Buffers[0].Offset] ^= 1
		}
	}
	if err := os.WriteFile(path+".new", raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

// A draining server hands its partitions over, and serves them again after a restart.
func TestDrainHandsPartitionsOver(t *testing.T) {
	testutil.VirtualTime(t, testDrainHandsPartitionsOver)
}

func testDrainHandsPartitionsOver(t *testing.T) {
	r := newReplicas(t, 2, 1, 1000, "")
	a, b := r[0], r[1]
	a.add(0, 0, 50)
	b.awaitEvents(50)
	a.awaitServedBy(a.id, b.id)
	b.srv.Drain(t.Context())
	a.awaitServedBy(a.id)
	a.add(0, 50, 50)
	a.awaitEvents(100)
	b.restart()
	a.awaitServedBy(a.id, b.id)
	b.awaitEvents(100)
}

// A draining server waits until the segments that no other server has are uploaded to the deep
// store.
func TestDrainUploadsLastCopies(t *testing.T) { testutil.VirtualTime(t, testDrainUploadsLastCopies) }

func testDrainUploadsLastCopies(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	release := c.deep.slow.hold(t)
	c.add(0, 0, 150)
	c.awaitEvents(150)
	eventually(t, "a committed segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 1 })
	go func() {
		time.Sleep(50 * time.Millisecond)
		release()
	}()
	c.srv.Drain(t.Context())
	if n := len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)); n != 1 {
		t.Errorf("%d durable segments after the drain", n)
	}
}

// A server that is new to a table asks a peer which columns were recently queried, so that it can
// warm them up.
func TestNewServerLearnsColumns(t *testing.T) { testutil.VirtualTime(t, testNewServerLearnsColumns) }

func testNewServerLearnsColumns(t *testing.T) {
	r := newReplicas(t, 2, 1, 100, "")
	a, b := r[0], r[1]
	a.add(0, 0, 150)
	awaitSameFiles(t, r)
	a.awaitEvents(150) // this query marks column n as recently queried
	b.srv.Close()
	mustRemove(t, b.data)
	b.start()
	table := a.srv.View().State().TableByName("events").Def.ID
	eventually(t, "the columns are known", func() bool {
		return slices.Equal(b.srv.sealed.Hot.Of(table), a.srv.sealed.Hot.Of(table))
	})
}
