package server

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Rows that were visible but not journaled before a kill are reread before the partition is served.
func TestMonotonicReadsAfterKill(t *testing.T) {
	testutil.VirtualTime(t, testMonotonicReadsAfterKill)
}

func testMonotonicReadsAfterKill(t *testing.T) {
	c := newCluster(t, 2, 1000, "")
	c.add(0, 0, 150)
	c.awaitEvents(150)
	c.flushJournals()
	c.add(0, 150, 50)
	c.awaitEvents(200)
	c.kill()
	c.stream.Fail(errors.New("stream is away"))
	c.start()
	behind := func() error {
		_, _, err := c.total()
		return err
	}
	eventually(t, "the partition that is behind is named", func() bool {
		err := behind()
		return err != nil && strings.Contains(err.Error(), `partition 0 of table "events"`)
	})
	if h, ready := c.srv.Health(); ready || !strings.Contains(h["segments"], "1 not yet") {
		t.Errorf("ready: %t, %v", ready, h)
	}
	c.stream.Fail(nil)
	eventually(t, "an answer", func() bool { return behind() == nil })
	c.awaitEvents(200)
	eventually(t, "readiness", func() bool { _, ready := c.srv.Health(); return ready })
}

// TestCountsOnlyGrow queries continuously through seals, lost responses, restarts and kills.
func TestCountsOnlyGrow(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel() // on the real clock, so that queries race with the server
	c := newCluster(t, 1, 100, "")
	last := int64(0)
	ask := func() {
		n, _, err := c.total()
		if err != nil {
			return // errors are allowed
		}
		if n < last {
			t.Fatalf("%d rows after %d", n, last)
		}
		last = n
	}
	rows := 0
	for round := range 12 {
		if round%3 == 1 {
			c.link.lose.Store(1)
		}
		for range 20 {
			c.add(0, rows, 13)
			rows += 13
			ask()
			time.Sleep(time.Millisecond)
			ask()
		}
		switch round % 4 {
		case 1:
			c.flushJournals()
		case 2:
			c.kill()
			c.start()
		case 3:
			c.restart()
		}
	}
	c.awaitEvents(rows)
	c.awaitDurable(len(c.segments(pb.SegmentStatus_SEGMENT_DURABLE)))
}

// A broker with a stale state also gets the successors of segments that have ended since.
func TestOldStateMissesNoRows(t *testing.T) { testutil.VirtualTime(t, testOldStateMissesNoRows) }

func testOldStateMissesNoRows(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	c.add(0, 0, 20)
	c.awaitEvents(20)
	old := c.srv.View().State()
	c.add(0, 20, 330)
	c.awaitEvents(350)
	c.awaitDurable(3)
	check := func() {
		t.Helper()
		if n, _, err := c.totalOf(old); n != 350 || err != nil {
			t.Errorf("%d rows by an old state, %v", n, err)
		}
	}
	check()
	c.restart()
	c.awaitEvents(350)
	check()
}

// A replacement replica serves only after it has the rows that the lost server had served.
func TestMonotonicReadsAfterFailover(t *testing.T) {
	testutil.VirtualTime(t, testMonotonicReadsAfterFailover)
}

func testMonotonicReadsAfterFailover(t *testing.T) {
	a := newCluster(t, 1, 1000, "")
	a.add(0, 0, 150)
	a.awaitEvents(150)
	b := a.second()
	shown := a.srv.consumers.allConsumers()[0].describe().ShownRows
	if shown < 150 {
		t.Fatalf("%d rows reported as shown", shown)
	}
	a.srv.Close()
	a.stream.Fail(errors.New("stream is away"))
	a.moveShown(b.id, shown, all)
	eventually(t, "the partition is behind", func() bool {
		_, _, err := b.total()
		return err != nil && strings.Contains(err.Error(), "partition 0")
	})
	a.stream.Fail(nil)
	b.awaitEvents(150)
}
