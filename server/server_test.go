package server

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/server/segstore"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestSealByRowsAndRestart(t *testing.T) { testutil.VirtualTime(t, testSealByRowsAndRestart) }

func testSealByRowsAndRestart(t *testing.T) {
	c := newCluster(t, 2, 200, "")
	c.add(0, 0, 450)
	c.add(1, 450, 300)
	c.awaitEvents(750)
	c.awaitDurable(3)
	c.awaitEvents(750)
	for _, s := range c.segments(pb.SegmentStatus_SEGMENT_DURABLE) {
		if s.Rows < 200 || s.Rows > 250 || s.Crc == 0 || s.Uri == "" {
			t.Errorf("segment %v", s)
		}
	}
	// Sealed rows are not reread, so their records may expire.
	c.stream.Trim(0, 200)
	c.restart()
	c.awaitEvents(750)
}

func TestQueriesDuringSealsNeverMissOrDouble(t *testing.T) {
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := newCluster(t, 1, 100, "")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var last int64
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			n, _, err := c.total()
			var miss *segstore.MissingError
			switch {
			case errors.As(err, &miss):
			case err != nil:
				t.Error(err)
				return
			case n < last:
				t.Errorf("count fell from %d to %d", last, n)
				return
			case n > 3000:
				t.Errorf("count %d exceeds what was produced", n)
				return
			default:
				last = n
			}
		}
	})
	for i := range 60 {
		c.add(0, 50*i, 50)
		time.Sleep(2 * time.Millisecond)
	}
	c.awaitEvents(3000)
	close(stop)
	wg.Wait()
	c.awaitDurableRows(3000 - 99)
	c.awaitEvents(3000)
}

func TestLostEndSegmentResponses(t *testing.T) { testutil.VirtualTime(t, testLostEndSegmentResponses) }

func testLostEndSegmentResponses(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.link.lose.Store(3)
	for i := range 10 {
		c.add(0, 50*i, 50)
		time.Sleep(20 * time.Millisecond)
	}
	c.awaitEvents(500)
	c.awaitDurableRows(500 - 99)
	c.awaitEvents(500)
}

func TestControllerOutage(t *testing.T) { testutil.VirtualTime(t, testControllerOutage) }

func testControllerOutage(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 50)
	c.awaitEvents(50)
	c.link.down.Store(true)
	c.add(0, 50, 100)
	c.awaitEvents(150) // ingestion continues past the segment's row limit
	eventually(t, "the error is reported", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["controller"], "away")
	})
	c.add(0, 150, 400)
	time.Sleep(300 * time.Millisecond)
	n, _, err := c.total()
	if err != nil || n > 250 {
		t.Errorf("%d rows without a controller (%v): the segment grows without bound", n, err)
	}
	c.link.down.Store(false)
	c.awaitEvents(550)
	c.awaitDurableRows(550 - 99)
	c.awaitEvents(550)
}

func TestCrashBeforePublish(t *testing.T) { testutil.VirtualTime(t, testCrashBeforePublish) }

func testCrashBeforePublish(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 100)
	c.link.down.Store(false)
	c.awaitDurable(1)
	// The next segment is committed, but the server restarts before it can upload the file to the
	// deep store.
	c.deep.down.Store(true)
	c.add(0, 100, 120)
	eventually(t, "a committed segment", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 1 })
	c.restart()
	c.awaitEvents(220)
	c.deep.down.Store(false)
	c.awaitDurable(2)
	c.awaitEvents(220)
}

func TestDeepStoreOutage(t *testing.T) { testutil.VirtualTime(t, testDeepStoreOutage) }

func testDeepStoreOutage(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.deep.down.Store(true)
	c.add(0, 0, 450)
	c.awaitEvents(450)
	eventually(t, "committed segments", func() bool { return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 4 })
	eventually(t, "the error is reported", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["deep store"], "away")
	})
	c.deep.down.Store(false)
	c.awaitDurable(4)
	c.awaitEvents(450)
}

func TestLostDiskIsRefilled(t *testing.T) { testutil.VirtualTime(t, testLostDiskIsRefilled) }

func testLostDiskIsRefilled(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 350)
	c.awaitDurable(3)
	c.srv.Close()
	if err := os.RemoveAll(c.srv.env.DataDir); err != nil {
		t.Fatal(err)
	}
	c.stream.Trim(0, 300)
	c.start()
	c.awaitEvents(350)
}

func TestCorruptFileIsReplaced(t *testing.T) { testutil.VirtualTime(t, testCorruptFileIsReplaced) }

func testCorruptFileIsReplaced(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 250)
	c.awaitDurable(2)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
	c.srv.Close()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range raw[:len(raw)/2] {
		raw[i] ^= 0x55
	}
	if err := os.WriteFile(path, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	c.start()
	c.awaitEvents(250)
	if _, err := os.Stat(path + ".corrupt"); err != nil {
		t.Errorf("the corrupt file was not quarantined: %v", err)
	}
}

func TestGapStopsByDefault(t *testing.T) { testutil.VirtualTime(t, testGapStopsByDefault) }

func testGapStopsByDefault(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.loseRecords()
	eventually(t, "the partition is stopped", func() bool {
		for _, x := range c.srv.consumers.All() {
			if r := x.Describe(); r.State == streams.ConsumerStoppedGap && strings.Contains(r.Error, "50") {
				return true
			}
		}
		return false
	})
	if gaps := c.srv.View().State().Gaps; len(gaps) != 0 {
		t.Errorf("gaps %v", gaps)
	}
}

func TestGapResumesWithARecord(t *testing.T) { testutil.VirtualTime(t, testGapResumesWithARecord) }

func testGapResumesWithARecord(t *testing.T) {
	c := newCluster(t, 1, 1000, `,"alluvium.on.gap":"resume"`)
	c.add(0, 0, 100)
	c.awaitEvents(100)
	c.loseRecords()
	eventually(t, "a durable gap record", func() bool { return len(c.srv.View().State().Gaps) == 1 })
	g := c.srv.View().State().Gaps[0]
	if g.FromText != "100" || g.ToText != "150" || g.Missing != 50 {
		t.Errorf("gap %v", g)
	}
	eventually(t, "the rows after the gap", func() bool { n, _, err := c.total(); return err == nil && n == 150 })
}

func TestRejectedRecords(t *testing.T) { testutil.VirtualTime(t, testRejectedRecords) }

func testRejectedRecords(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 50)
	c.stream.Add(0, `{"user":`, `{"user":"x","n":"abc"}`, `not json`)
	c.add(0, 50, 60)
	c.awaitEvents(110)
	check := func() {
		t.Helper()
		var names []string
		for _, h := range c.srv.segments.All() {
			names = append(names, h.Name)
		}
		b, err := c.srv.SystemTable(context.Background(), clusterstate.SystemIngestionErrors, names...)
		if err != nil || b.N != 3 {
			t.Fatalf("%d errors, %v", b.N, err)
		}
		if off, why := string(b.Cols[2].Bytes(1)), string(b.Cols[4].Bytes(1)); off != "51" || !strings.Contains(why, "n") {
			t.Errorf("offset %s, reason %s", off, why)
		}
	}
	check()
	c.awaitDurable(1)
	check()
	c.restart()
	c.awaitEvents(110)
	check()
}

func TestPartitionsAreFound(t *testing.T) { testutil.VirtualTime(t, testPartitionsAreFound) }

func testPartitionsAreFound(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.stream.AddPartition(1)
	c.add(1, 10, 10)
	c.awaitEvents(20)
}

func TestReshardingReadsParentsFirst(t *testing.T) {
	testutil.VirtualTime(t, testReshardingReadsParentsFirst)
}

func testReshardingReadsParentsFirst(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 30)
	c.stream.AddPartition(1, 0)
	c.add(1, 30, 30)
	c.awaitEvents(30)
	time.Sleep(200 * time.Millisecond)
	if n, _, _ := c.total(); n != 30 {
		t.Fatalf("%d rows: the child was read before its parent's end", n)
	}
	c.stream.ClosePartition(0)
	c.awaitEvents(60)
}

func TestStreamOutage(t *testing.T) { testutil.VirtualTime(t, testStreamOutage) }

func testStreamOutage(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.stream.Fail(errors.New("stream is away"))
	eventually(t, "the error is reported", func() bool {
		h, _ := c.srv.Health()
		return strings.Contains(h["stream events"], "away")
	})
	c.add(0, 10, 10)
	c.stream.Fail(nil)
	c.awaitEvents(20)
	eventually(t, "health recovers", func() bool { h, _ := c.srv.Health(); return h["stream events"] == "ok" })
}

func TestMemoryLimitSealsEarly(t *testing.T) { testutil.VirtualTime(t, testMemoryLimitSealsEarly) }

func testMemoryLimitSealsEarly(t *testing.T) {
	c := newCluster(t, 1, 1_000_000, "")
	c.srv.segments.Memory.Limit.Store(1)
	c.add(0, 0, 500)
	c.awaitEvents(500)
	c.awaitDurable(1)
	c.awaitEvents(500)
}

func TestMissingSegmentIsNamed(t *testing.T) { testutil.VirtualTime(t, testMissingSegmentIsNamed) }

func testMissingSegmentIsNamed(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	_, err := c.srv.Execute(t.Context(), "q", &plan.Fragment{Segments: []string{"events__9__9__x"}}, nil)
	var miss *segstore.MissingError
	if !errors.As(err, &miss) || miss.MissingSegments()[0] != "events__9__9__x" {
		t.Errorf("error %v", err)
	}
}

func TestConfigReportsAllErrors(t *testing.T) {
	_, err := New(Config{})
	for _, want := range []string{"Instance", "DataDir", "Controller", "DeepStore", "OpenSource", "Logger"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("err = %v, want %s in it", err, want)
		}
	}
}

// While builds fail, consumers pause at the memory limit. They resume when builds succeed.
func TestMemoryIsBoundedWhileBuildsFail(t *testing.T) {
	testutil.VirtualTime(t, testMemoryIsBoundedWhileBuildsFail)
}

func testMemoryIsBoundedWhileBuildsFail(t *testing.T) {
	c := newCluster(t, 2, 1_000_000, "")
	c.srv.Close()
	disk := &brokenDisk{FS: vfs.NewMem()}
	c.fs = disk
	c.start()
	c.add(0, 0, 10)
	c.awaitEvents(10)
	disk.down.Store(true)
	limit := c.srv.segments.Memory.Held.Load() + 1
	c.srv.segments.Memory.Limit.Store(limit)
	c.add(0, 10, 4000)
	c.add(1, 4010, 4000)
	eventually(t, "consumers wait", func() bool {
		for _, x := range c.srv.consumers.All() {
			if r := x.Describe(); r.State == streams.ConsumerRetrying && strings.Contains(r.Error, "memory") {
				return true
			}
		}
		return false
	})
	n, _, err := c.total()
	if err != nil || n >= 8010 {
		t.Errorf("%d rows, %v", n, err)
	}
	var held int64
	eventually(t, "memory stops growing", func() bool {
		held = c.srv.segments.Memory.Held.Load()
		time.Sleep(200 * time.Millisecond)
		return c.srv.segments.Memory.Held.Load() == held
	})
	// Each partition may hold one ended segment, plus a consuming segment with at most one batch.
	const overhead = 4 << 10 // of an ended segment; see mutable.Segment.OverheadBytes
	if most := 8*limit + 2*overhead; held > most {
		t.Errorf("%d bytes are held, the limit is %d", held, limit)
	}
	c.srv.segments.Memory.Limit.Store(1 << 30)
	disk.down.Store(false)
	c.awaitEvents(8010)
}
