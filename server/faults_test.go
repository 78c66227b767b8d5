package server

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// sealedRows counts the rows of all ended segments.
func (c *cluster) sealedRows() (n int64) {
	for _, t := range c.srv.View().State().Tables {
		for _, seg := range t.Segments {
			if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
				n += int64(seg.Rows)
			}
		}
	}
	return n
}

// Under injected faults, a query sees at least the rows sealed before it and at most those
// produced. Each record ends up stored once.
func TestQueriesDuringFaults(t *testing.T) {
	testutil.SlowUnlessRace(t)
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := newCluster(t, 2, 100, "")
	var produced atomic.Int64
	stop := make(chan struct{})
	var wg sync.WaitGroup
	answered := 0
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			least := c.sealedRows()
			n, _, err := c.total()
			var miss *segstore.MissingError
			switch most := produced.Load(); {
			case errors.As(err, &miss):
			case err != nil:
				t.Error(err)
				return
			case n < least || n > most:
				t.Errorf("got %d rows, want between %d (sealed) and %d (produced)", n, least, most)
				return
			default:
				answered++
			}
		}
	})
	rng := rand.New(rand.NewPCG(7, 7))
	for i := range 80 {
		switch rng.IntN(6) {
		case 0:
			c.link.lose.Store(int32(rng.IntN(3)))
		case 1:
			c.link.down.Store(rng.IntN(3) == 0)
		case 2:
			c.deep.down.Store(rng.IntN(3) == 0)
		case 3:
			c.stream.Fail(errors.New("stream is away"))
		default:
			c.stream.Fail(nil)
		}
		produced.Add(40)
		c.add(uint32(i%2), 40*i, 40)
		time.Sleep(15 * time.Millisecond)
	}
	c.stream.Fail(nil)
	c.link.down.Store(false)
	c.link.lose.Store(0)
	c.deep.down.Store(false)
	c.awaitEvents(80 * 40)
	close(stop)
	wg.Wait()
	if answered < 20 {
		t.Errorf("only %d queries succeeded", answered)
	}
	c.awaitDurableRows(80*40 - 2*99)
	c.awaitEvents(80 * 40)
	c.checkContiguous()
}

// New rows stay visible while EndSegment hangs, and move to the next segment when it returns.
func TestRowsWhileEndIsAwaited(t *testing.T) { testutil.VirtualTime(t, testRowsWhileEndIsAwaited) }

func testRowsWhileEndIsAwaited(t *testing.T) {
	c := newCluster(t, 1, 100, "")
	frozen := make(chan struct{})
	c.link.frozen.Store(&frozen)
	c.add(0, 0, 100)
	eventually(t, "the end of the segment is proposed", func() bool { return c.link.proposed.Load() != nil })
	c.add(0, 100, 60)
	c.awaitEvents(160)
	if n := len(c.segments(pb.SegmentStatus_SEGMENT_CONSUMING)); n != 1 {
		t.Fatalf("%d consuming segments before the response", n)
	}
	c.link.frozen.Store(nil)
	close(frozen)
	c.add(0, 160, 240)
	c.awaitDurableRows(300)
	c.awaitEvents(400)
	c.checkContiguous()
}

// Closing a server releases every segment reference.
func TestNothingStaysRetained(t *testing.T) {
	testutil.SlowUnlessRace(t)
	// This test uses real time instead of virtual time, so that its queries overlap with the
	// server's background work.
	t.Parallel()
	c := newCluster(t, 1, 100, "")
	c.deep.down.Store(true)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					c.total()
				}
			}
		})
	}
	seen := map[segment.Segment]bool{}
	note := func() {
		for _, h := range c.srv.segments.All() {
			if !h.IsSealed() {
				continue
			}
			if seg, ok := h.Acquire(); ok {
				seen[seg] = true
				seg.Release()
			}
		}
	}
	for i := range 30 {
		c.add(0, 50*i, 50)
		time.Sleep(5 * time.Millisecond)
		note()
	}
	c.awaitEvents(1500)
	eventually(t, "all segments are built", func() bool { note(); return len(c.segments(pb.SegmentStatus_SEGMENT_COMMITTED)) == 15 })
	note()
	close(stop)
	wg.Wait()
	c.srv.Close()
	if len(seen) < 15 {
		t.Errorf("only %d forms of segments were seen", len(seen))
	}
	for seg := range seen {
		if seg.Retain() {
			t.Errorf("segment %s is still open", seg.Metadata().Name)
		}
	}
	if n := c.srv.segments.Memory.Held.Load(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
}
