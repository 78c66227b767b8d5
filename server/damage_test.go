package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// TestTruncatedFileHeals truncates a mapped file. The query fails, the process survives, and the
// segment is restored from the deep store.
func TestTruncatedFileHeals(t *testing.T) { testutil.VirtualTime(t, testTruncatedFileHeals) }

func testTruncatedFileHeals(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 2500)
	c.awaitDurable(2)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[1]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	if err := os.Truncate(path, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, err := c.total(); sqlerr.Code(err) != sqlerr.DataCorrupted {
		t.Errorf("reading a truncated file: %v", err)
	}
	c.awaitEvents(2500)
	if _, err := os.Stat(path + ".corrupt"); err != nil {
		t.Errorf("the file was not quarantined: %v", err)
	}
	if info, err := os.Stat(path); err != nil || uint64(info.Size()) != seg.Bytes {
		t.Errorf("the file was not restored: %v, %v", info, err)
	}
}

// deniedFS fails a number of Map calls, like a process that is out of file descriptors.
type deniedFS struct {
	vfs.FS
	denied atomic.Int32
}

func (f *deniedFS) Map(name string) (*vfs.Mapping, error) {
	if f.denied.Add(-1) >= 0 {
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	return f.FS.Map(name)
}

// TestUnopenedFileIsKept checks that a transient open error causes neither a quarantine nor a
// download.
func TestUnopenedFileIsKept(t *testing.T) { testutil.VirtualTime(t, testUnopenedFileIsKept) }

func testUnopenedFileIsKept(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 250)
	c.awaitDurable(2)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	c.srv.Close()
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	fs := &deniedFS{FS: vfs.OS}
	fs.denied.Store(4)
	c.fs = fs
	c.start()
	c.awaitEvents(250)
	after, err := os.Stat(path)
	if err != nil || !os.SameFile(before, after) {
		t.Errorf("the file was replaced: %v", err)
	}
	if _, err := os.Stat(path + ".corrupt"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("an intact file was quarantined: %v", err)
	}
}

// TestScrubRestores damages each copy of a segment in several ways and expects a repair from the
// other copy.
func TestScrubRestores(t *testing.T) { testutil.VirtualTime(t, testScrubRestores) }

func testScrubRestores(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.scrub = 20 * time.Millisecond
	c.restart()
	c.add(0, 0, 1500)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	file := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	object := strings.TrimPrefix(seg.Uri, "file://")
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	flip := func(path string) error {
		b := bytes.Clone(whole)
		b[len(b)/2] ^= 1
		return os.WriteFile(path, b, 0o600)
	}
	cut := func(path string) error { return os.Truncate(path, int64(len(whole)/2)) }
	for _, place := range []struct{ name, path string }{{"file", file}, {"object", object}} {
		for i, damage := range []func(string) error{os.Remove, flip, cut} {
			time.Sleep(6 * time.Second) // the leader's next listing records the object's version
			if err := damage(place.path); err != nil {
				t.Fatal(err)
			}
			eventually(t, fmt.Sprintf("the %s is restored from damage %d", place.name, i), func() bool {
				b, err := os.ReadFile(place.path)
				return err == nil && bytes.Equal(b, whole)
			})
			c.awaitEvents(1500)
		}
	}
}

// An unchanged object is read once per ScrubAge, however often the server restarts, and even if the
// server is down at the scheduled time. That read finds corruption that no listing shows.
func TestScrubSchedule(t *testing.T) { testutil.VirtualTime(t, testScrubSchedule) }

func testScrubSchedule(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 1500)
	c.awaitDurable(1)
	c.scrub, c.scrubAge = 100*time.Millisecond, 10*time.Second
	c.restart()
	eventually(t, "the first read", func() bool { return c.deep.gets.Load() == 1 })
	for range 3 {
		time.Sleep(2 * time.Second)
		c.restart()
	}
	time.Sleep(time.Second)
	if gets, lists := c.deep.gets.Load(), c.deep.lists.Load(); gets != 1 || lists != 0 {
		t.Fatalf("the server made %d GET and %d LIST requests, want 1 and 0", gets, lists)
	}

	c.srv.Close()
	object := strings.TrimPrefix(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0].Uri, "file://")
	info, err := os.Stat(object)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.WriteFile(object, make([]byte, info.Size()), 0o600), os.Chtimes(object, time.Time{}, info.ModTime())); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	puts := c.deep.puts.Load()
	c.start()
	time.Sleep(2 * time.Second)
	if n := c.deep.puts.Load() - puts; n != 1 {
		t.Errorf("the object was uploaded %d times, want once", n)
	}
}

// Dropping a clone during a repair must not delete the object that it shares with its source table.
func TestRepairKeepsObjectOfOwner(t *testing.T) {
	testutil.VirtualTime(t, testRepairKeepsObjectOfOwner)
}

func testRepairKeepsObjectOfOwner(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 1500)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	dropped := &pb.Segment{Name: "of_a_clone", FileOf: seg.Name, TableId: seg.TableId, Uri: seg.Uri, Crc: seg.Crc, Bytes: seg.Bytes}
	if err := os.Link(c.srv.env.SegmentPath(seg.TableId, seg.Name), c.srv.env.SegmentPath(seg.TableId, dropped.Name)); err != nil {
		t.Fatal(err)
	}
	if err := c.srv.sealed.RepairObject(t.Context(), dropped); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(strings.TrimPrefix(seg.Uri, "file://")); err != nil {
		t.Fatal(err)
	}
}

// TestScrubReports checks that damage is reported while the deep store rejects the repair.
func TestScrubReports(t *testing.T) { testutil.VirtualTime(t, testScrubReports) }

func testScrubReports(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.scrub = 20 * time.Millisecond
	c.restart()
	c.add(0, 0, 1500)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	c.deep.down.Store(true)
	if err := os.Remove(strings.TrimPrefix(seg.Uri, "file://")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the damage is in the health and in the heartbeat", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["segments"], "the object is damaged") && slices.ContainsFunc(c.srv.allReports(),
			func(r *pb.SegmentReport) bool {
				return r.Name == seg.Name && strings.Contains(r.Error, "the segment file is missing")
			})
	})
	whole, err := os.ReadFile(c.srv.env.SegmentPath(seg.TableId, seg.Name))
	if err != nil {
		t.Fatal(err)
	}
	// Simulate another replica restoring the object in the deep store.
	if err := os.WriteFile(strings.TrimPrefix(seg.Uri, "file://"), whole, 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the error is cleared", func() bool { h, _ := c.srv.Health(); return h["segments"] == "ok" })
}
