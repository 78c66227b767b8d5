package server

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// deafStream is a stream whose first readers never receive any records. deaf counts how many such
// readers remain to be opened.
type deafStream struct {
	*servertest.Stream
	deaf *atomic.Int32
}

func (s deafStream) Open(ctx context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	if s.deaf.Add(-1) >= 0 {
		return deafReader{}, nil
	}
	return s.Stream.Open(ctx, part, at)
}

type deafReader struct{}

func (deafReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
func (deafReader) LastResponse() time.Time { return time.Time{} }
func (deafReader) Close() error            { return nil }

// A stalled consumer reconnects. If that does not help, it is reported as stuck until it makes
// progress.
func TestStuckConsumer(t *testing.T) { testutil.VirtualTime(t, testStuckConsumer) }

func testStuckConsumer(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.srv.Close()
	deaf := &atomic.Int32{}
	deaf.Store(2)
	c.open = func() ingest.Source { return deafStream{c.stream, deaf} }
	c.stuckAfter = 100 * time.Millisecond
	c.add(0, 10, 10)
	c.start()
	eventually(t, "the consumer is reported", func() bool {
		for _, x := range c.srv.consumers.All() {
			if x.Describe().State == streams.ConsumerStuck {
				return true
			}
		}
		return false
	})
	if n := deaf.Load(); n != 0 {
		t.Errorf("the stream was not reopened: %d", n)
	}
	c.srv.consumers.ReopenStream(c.ctl.State().TableByName("events").Id) // simulates the fresh connection of a reassigned partition
	c.awaitEvents(20)
	eventually(t, "the consumer has recovered", func() bool { return c.srv.consumers.All()[0].Describe().State == streams.ConsumerConsuming })
}

// panickingStream opens readers that panic.
type panickingStream struct{ *servertest.Stream }

func (panickingStream) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return panickingReader{}, nil
}

type panickingReader struct{ deafReader }

func (panickingReader) LastResponse() time.Time { return time.Now() }

func (panickingReader) Fetch(context.Context) (*ingest.RawBatch, error) { panic("bug in a reader") }

// A panic stops only its partition, is reported, and loses no rows.
func TestConsumerPanic(t *testing.T) { testutil.VirtualTime(t, testConsumerPanic) }

func testConsumerPanic(t *testing.T) {
	c := newCluster(t, 1, 1000, "")
	c.add(0, 0, 10)
	c.awaitEvents(10)
	c.open = func() ingest.Source { return panickingStream{c.stream} }
	c.restart()
	eventually(t, "the panic is reported", func() bool {
		consumers := c.srv.consumers.All()
		if len(consumers) == 0 {
			return false
		}
		report := consumers[0].Describe()
		return report.State == streams.ConsumerStuck && strings.Contains(report.Error, "internal error")
	})
	c.add(0, 10, 10)
	c.open = nil
	c.restart()
	c.awaitEvents(20)
}
