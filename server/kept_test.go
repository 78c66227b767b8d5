package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// flushJournals flushes the journals without waiting for the next interval.
func (c *cluster) keepNow() {
	c.t.Helper()
	for _, x := range c.srv.tables.allConsumers() {
		if err := x.keep(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// A clean restart needs no records that were already consumed.
func TestStopCostsNoRows(t *testing.T) { testutil.VirtualTime(t, testStopCostsNoRows) }

func testStopCostsNoRows(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 150)
	c.stream.Add(0, `not json`)
	c.holds(150)
	for n := 150; n <= 350; n += 100 {
		c.srv.Close()
		c.stream.Trim(0, n+1)
		c.start()
		c.holds(n)
		c.add(0, n, 100)
		c.holds(n + 100)
	}
	c.add(0, 450, 700)
	c.durable(1)
	c.holds(1150)
	if s := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]; s.Records != s.Rows+1 || s.Rejected != 1 {
		t.Errorf("%d records, %d refused, %d rows", s.Records, s.Rejected, s.Rows)
	}
	eventually(t, "the rows of the built segment are gone from the folder of consuming ones", func() bool {
		names, err := filepath.Glob(filepath.Join(c.data, "consuming", "*", "*"))
		return err == nil && len(names) == 1
	})
}

// A killed server rereads only the rows that it had not journaled.
func TestKillCostsTheLastRows(t *testing.T) { testutil.VirtualTime(t, testKillCostsTheLastRows) }

func testKillCostsTheLastRows(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 150)
	c.holds(150)
	c.keepNow()
	c.add(0, 150, 50)
	c.holds(200)
	c.kill()
	c.stream.Trim(0, 150)
	c.start()
	c.holds(200)
}

// noSegments is a disk that fails to create segment files while it is down.
type noSegments struct{ brokenDisk }

func (d *noSegments) Create(name string) (vfs.File, error) {
	if strings.Contains(name, ".seg") {
		return d.brokenDisk.Create(name)
	}
	return d.FS.Create(name)
}

// An ended segment that was never built is built from its journal.
func TestEndedRowsOutliveTheStream(t *testing.T) {
	testutil.VirtualTime(t, testEndedRowsOutliveTheStream)
}

func testEndedRowsOutliveTheStream(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.srv.Close()
	full := &noSegments{brokenDisk{FS: vfs.OS}}
	full.down.Store(true)
	c.fs = full
	c.start()
	c.add(0, 0, 130)
	c.holds(130)
	eventually(t, "the segment ended", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_ENDED)) == 1 })
	c.srv.Close()
	c.stream.Trim(0, 130)
	full.down.Store(false)
	c.start()
	c.holds(130)
	c.durable(1)
	c.holds(130)
}

// A delayed proposal wins after the consumer has journaled later rows. The journal is truncated to
// the end, and the later rows move to the next segment.
func TestLateEndIsBehindTheKeptRows(t *testing.T) {
	testutil.VirtualTime(t, testLateEndIsBehindTheKeptRows)
}

func testLateEndIsBehindTheKeptRows(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.srv.Close()
	full := &noSegments{brokenDisk{FS: vfs.OS}}
	full.down.Store(true)
	c.fs = full
	c.link.down.Store(true)
	c.start()
	c.add(0, 0, 100)
	eventually(t, "an end is proposed", func() bool { return c.link.proposed.Load() != nil })
	c.add(0, 100, 50)
	c.holds(150)
	c.keepNow()
	if _, err := c.ctl.EndSegment(t.Context(), c.link.proposed.Load()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the consumer has ended", func() bool {
		ended := c.segments(pb.SegmentStatus_SEGMENT_ENDED)
		return len(ended) == 1 && ended[0].Rows == 100 && c.srv.tables.consumer(ended[0].Name) == nil
	})
	c.holds(150)
	c.kill()
	c.stream.Trim(0, 100)
	full.down.Store(false)
	c.link.down.Store(false)
	c.start()
	c.holds(150)
	c.durable(1)
	c.holds(150)
	c.contiguous()
}

// A segment can start and end before the view shows it. It must not be dropped, because its records
// may have expired.
func TestSegmentEndsBeforeItIsShown(t *testing.T) {
	testutil.VirtualTime(t, testSegmentEndsBeforeItIsShown)
}

func testSegmentEndsBeforeItIsShown(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 50)
	c.holds(50)
	release := c.link.lag.hold(t)
	c.add(0, 50, 300)
	eventually(t, "all is read", func() bool {
		for _, x := range c.srv.tables.allConsumers() {
			if x.describe().OffsetText == "350" {
				return true
			}
		}
		return false
	})
	for range 3 { // the second request is received only after a complete pass
		c.srv.env.poke()
		eventually(t, "reconcile looks", func() bool { return len(c.srv.env.wake) == 0 })
	}
	c.stream.Trim(0, 350)
	release()
	c.holds(350)
	c.durable(3)
	c.holds(350)
}

// A replay with different batch boundaries produces a file with the committed checksum.
func TestReadAgainIsTheSameFile(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testReadAgainIsTheSameFile)
}

func testReadAgainIsTheSameFile(t *testing.T) {
	const rows = segment.BlockRows + 300
	c := newCluster(t, 1, rows, "")
	c.add(0, 0, 7)
	c.holds(7)
	c.add(0, 7, rows+50)
	c.durable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	c.srv.Close()
	if err := os.Remove(c.srv.env.path(seg.TableId, seg.Name)); err != nil {
		t.Fatal(err)
	}
	key, err := c.deep.Key(seg.Uri)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.deep.Delete(context.Background(), key); err != nil {
		t.Fatal(err)
	}
	c.start()
	c.holds(rows + 57)
	eventually(t, "the file is there", func() bool { h := c.srv.set.get(seg.Name); return h != nil && h.hasFile() })
	if err := c.srv.sealed.checkFile(seg); err != nil {
		t.Error(err)
	}
}

// A truncated journal block fails one query and is then reread from the stream.
func TestCutBlockIsReadAgain(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testCutBlockIsReadAgain)
}

func testCutBlockIsReadAgain(t *testing.T) {
	const rows = segment.BlockRows + 100
	c := newCluster(t, 1, 10*rows, "")
	c.add(0, 0, rows)
	c.holds(rows)
	c.keepNow()
	c.add(0, rows, 10) // makes the consumer adopt the written block
	c.holds(rows + 10)
	files, err := filepath.Glob(filepath.Join(c.data, "consuming", "*", "*", "*.block"))
	if err != nil || len(files) != 1 {
		t.Fatalf("block files %v, %v", files, err)
	}
	if err := os.Truncate(files[0], 0); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.total(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("a query over a file that was cut short: %v", err)
	}
	c.holds(rows + 10)
}
