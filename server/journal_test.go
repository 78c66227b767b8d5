package server

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// flushJournals flushes the journals without waiting for the next interval.
func (c *cluster) flushJournals() {
	c.t.Helper()
	for _, x := range c.srv.consumers.All() {
		if err := x.FlushJournal(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// After a clean shutdown, the server restores all consumed rows from its journal, so the stream may
// have expired those records.
func TestCleanRestartRereadsNothing(t *testing.T) {
	testutil.VirtualTime(t, testCleanRestartRereadsNothing)
}

func testCleanRestartRereadsNothing(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 150)
	c.stream.Add(0, `not json`)
	c.awaitEvents(150)
	for n := 150; n <= 350; n += 100 {
		c.srv.Close()
		c.stream.Trim(0, n+1)
		c.start()
		c.awaitEvents(n)
		c.add(0, n, 100)
		c.awaitEvents(n + 100)
	}
	c.add(0, 450, 700)
	c.awaitDurable(1)
	c.awaitEvents(1150)
	if s := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]; s.Records != s.Rows+1 || s.Rejected != 1 {
		t.Errorf("%d records, %d rejected, %d rows", s.Records, s.Rejected, s.Rows)
	}
	eventually(t, "the journal of the built segment is removed", func() bool {
		names, err := filepath.Glob(filepath.Join(c.data, "consuming", "*", "*"))
		return err == nil && len(names) == 1
	})
}

// A killed server rereads only the rows that it had not journaled.
func TestKillRereadsOnlyUnjournaledRows(t *testing.T) {
	testutil.VirtualTime(t, testKillRereadsOnlyUnjournaledRows)
}

func testKillRereadsOnlyUnjournaledRows(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	c.flushJournals()
	c.add(0, 150, 50)
	c.awaitEvents(200)
	c.kill()
	c.stream.Trim(0, 150)
	c.start()
	c.awaitEvents(200)
}

// noSegments is a disk that fails to create segment files while it is down.
type noSegments struct{ brokenDisk }

func (s *noSegments) Create(name string) (vfs.File, error) {
	if strings.Contains(name, ".seg") {
		return s.brokenDisk.Create(name)
	}
	return s.FS.Create(name)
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
	c.awaitEvents(130)
	eventually(t, "the segment ended", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_ENDED)) == 1 })
	c.srv.Close()
	c.stream.Trim(0, 130)
	full.down.Store(false)
	c.start()
	c.awaitEvents(130)
	c.awaitDurable(1)
	c.awaitEvents(130)
}

// The controller accepts a delayed proposal to end a segment after the consumer has already
// journaled rows past that end. The journal must be truncated to the agreed end, and the later rows
// must move to the next segment.
func TestLateEndTruncatesJournal(t *testing.T) {
	testutil.VirtualTime(t, testLateEndTruncatesJournal)
}

func testLateEndTruncatesJournal(t *testing.T) {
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
	c.awaitEvents(150)
	c.flushJournals()
	if _, err := c.ctl.EndSegment(t.Context(), c.link.proposed.Load()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the consumer has ended", func() bool {
		ended := c.segments(pb.SegmentStatus_SEGMENT_ENDED)
		return len(ended) == 1 && ended[0].Rows == 100 && c.srv.consumers.Consumer(ended[0].Name) == nil
	})
	c.awaitEvents(150)
	c.kill()
	c.stream.Trim(0, 100)
	full.down.Store(false)
	c.link.down.Store(false)
	c.start()
	c.awaitEvents(150)
	c.awaitDurable(1)
	c.awaitEvents(150)
	c.checkContiguous()
}

// A segment can start and end before the server's copy of the cluster state lists it. The server
// must not drop such a segment as unassigned, because the stream may no longer have its records.
func TestSegmentEndsBeforeItIsShown(t *testing.T) {
	testutil.VirtualTime(t, testSegmentEndsBeforeItIsShown)
}

func testSegmentEndsBeforeItIsShown(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	release := c.link.lag.hold(t)
	c.add(0, 50, 300)
	eventually(t, "all records are consumed", func() bool {
		for _, x := range c.srv.consumers.All() {
			if x.Describe().OffsetText == "350" {
				return true
			}
		}
		return false
	})
	// Wait for a complete reconcile pass. The loop accepts a request only after finishing the
	// previous pass.
	for range 3 {
		c.srv.env.RequestReconcile()
		eventually(t, "reconcile looks", func() bool { return len(c.srv.env.ReconcileRequests) == 0 })
	}
	c.stream.Trim(0, 350)
	release()
	c.awaitEvents(350)
	c.awaitDurable(3)
	c.awaitEvents(350)
}

// A replay with different batch boundaries produces a file with the committed checksum.
func TestReplayBuildsSameFile(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testReplayBuildsSameFile)
}

func testReplayBuildsSameFile(t *testing.T) {
	const rows = segment.BlockRows + 300
	c := newCluster(t, 1, rows, "")
	c.add(0, 0, 7)
	c.awaitEvents(7)
	c.add(0, 7, rows+50)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	c.srv.Close()
	if err := os.Remove(c.srv.env.SegmentPath(seg.TableId, seg.Name)); err != nil {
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
	c.awaitEvents(rows + 57)
	eventually(t, "the file is there", func() bool { h := c.srv.segments.Get(seg.Name); return h != nil && h.HasFile() })
	if err := c.srv.sealed.CheckFile(seg); err != nil {
		t.Error(err)
	}
}

// A truncated journal block fails one query and is then reread from the stream.
func TestTruncatedJournalBlockIsReread(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, testTruncatedJournalBlockIsReread)
}

func testTruncatedJournalBlockIsReread(t *testing.T) {
	const rows = segment.BlockRows + 100
	c := newCluster(t, 1, 10*rows, "")
	c.add(0, 0, rows)
	c.awaitEvents(rows)
	c.flushJournals()
	// The next batch makes the consumer replace its in-memory block with the mapped block file.
	c.add(0, rows, 10)
	c.awaitEvents(rows + 10)
	files, err := filepath.Glob(filepath.Join(c.data, "consuming", "*", "*", "*.block"))
	if err != nil || len(files) != 1 {
		t.Fatalf("block files %v, %v", files, err)
	}
	if err := os.Truncate(files[0], 0); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.total(); !errors.Is(err, segment.ErrCorrupt) {
		t.Errorf("query over a truncated file: %v", err)
	}
	c.awaitEvents(rows + 10)
}

// The controller ends a segment, but its response is lost, so the consumer reads past the end
// offset. Those extra rows must carry over to the next segment even if the stream no longer has
// them.
func TestCarryOverSurvivesStreamLoss(t *testing.T) {
	testutil.VirtualTime(t, testCarryOverSurvivesStreamLoss)
}

func testCarryOverSurvivesStreamLoss(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	release := c.link.lag.hold(t)
	c.link.lose.Store(1 << 20)
	c.add(0, 50, 50)
	eventually(t, "an end offset is committed", func() bool {
		for seg := range c.ctl.State().Segments() {
			if seg.Status == pb.SegmentStatus_SEGMENT_ENDED {
				return true
			}
		}
		return false
	})
	c.add(0, 100, 30)
	c.awaitEvents(130)
	c.stream.Recreate(1)
	c.add(0, 130, 20)
	c.link.lose.Store(0)
	release()
	c.awaitEvents(150)
	if g := c.gaps(1)[0]; g.FromText != "130" {
		t.Errorf("gap %v", g)
	}
	c.checkLedger()
	c.restart()
	c.awaitEvents(150)
}

// unreadableRowsFS fails to open the rows files of journals until the given time.
type unreadableRowsFS struct {
	vfs.FS
	until time.Time
}

func (f unreadableRowsFS) Open(name string) (vfs.File, error) {
	if strings.HasSuffix(name, ".rows") && time.Now().Before(f.until) {
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EIO}
	}
	return f.FS.Open(name)
}

// A read error that passes loses no rows, although only the journal has them. One that lasts does not stop ingestion.
func TestUnreadableJournal(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		restart := func(fault, wait time.Duration) {
			c.srv.Close()
			c.fs = unreadableRowsFS{vfs.OS, time.Now().Add(fault)}
			c.start()
			time.Sleep(wait)
		}
		c.add(0, 0, 150)
		c.awaitEvents(150)
		restart(time.Hour, 6*time.Minute)
		c.awaitEvents(150)
		c.stream.Trim(0, 150)
		restart(10*time.Second, 30*time.Second)
		c.awaitEvents(150)
	})
}

// failedDiskFS cannot list directories once fault fails.
type failedDiskFS struct {
	vfs.FS
	fault func(isSync bool) error
}

func (f failedDiskFS) List(dir string) ([]string, error) {
	if err := f.fault(false); err != nil {
		return nil, err
	}
	return f.FS.List(dir)
}

// A server whose disk has failed as a whole consumes into memory, without waiting for the journal of each new segment.
func TestFailedDiskDoesNotDelayIngestion(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c, failsAt := newCluster(t, 1, 100, ""), time.Now().Add(time.Minute)
		fault := func(bool) error {
			if time.Now().After(failsAt) {
				return syscall.EIO
			}
			return nil
		}
		c.srv.Close()
		c.fs, c.monitor = failedDiskFS{vfs.OS, fault}, disk.StartMonitor(disk.Config{Dir: t.TempDir(), Fault: fault, Log: quiet()})
		t.Cleanup(c.monitor.Close)
		c.start()
		time.Sleep(2 * time.Minute)
		c.add(0, 0, 150)
		c.awaitEvents(150)
	})
}

// A disk that is full or stalled still has its files, so a read error at that time is no reason to delete them.
func TestUnreadableJournalOnFullDisk(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 1, 1000, "")
		c.add(0, 0, 150)
		c.awaitEvents(150)
		c.srv.Close()
		c.stream.Trim(0, 150)
		until := time.Now().Add(10 * time.Second)
		full := func(isSync bool) error {
			if isSync && time.Now().Before(until) {
				return syscall.ENOSPC
			}
			return nil
		}
		c.fs, c.monitor = unreadableRowsFS{vfs.OS, until}, disk.StartMonitor(disk.Config{Dir: t.TempDir(), Fault: full, Log: quiet()})
		t.Cleanup(c.monitor.Close)
		c.start()
		time.Sleep(30 * time.Second)
		c.awaitEvents(150)
	})
}
