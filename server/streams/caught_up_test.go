package streams_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// scriptedSource has one reader, which returns the batches and responses that a test gives it.
type scriptedSource struct {
	ingest.Source
	batches chan *ingest.RawBatch
	heard   atomic.Int64 // in Unix ns
	delays  atomic.Bool
}

func (s *scriptedSource) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return s, nil
}

func (s *scriptedSource) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	select {
	case b := <-s.batches:
		return b, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *scriptedSource) LastResponse() time.Time { return time.Unix(0, s.heard.Load()) }
func (s *scriptedSource) ExceedsShare() bool      { return false }
func (s *scriptedSource) DelaysRecords() bool     { return s.delays.Load() }

// caughtUpSink discards records, and notes calls of CaughtUp.
type caughtUpSink struct {
	streams.Sink
	reader   *streams.Reader
	caughtUp atomic.Bool
}

func (s *caughtUpSink) Start(ctx context.Context) (ingest.Position, bool, error) {
	_, err := s.reader.Connect(ctx)
	return ingest.Position{}, err == nil, err
}

func (*caughtUpSink) Prepare(context.Context) (time.Duration, error)        { return time.Second, nil }
func (*caughtUpSink) Append(context.Context, *ingest.RawBatch) (int, error) { return 0, nil }
func (s *caughtUpSink) CaughtUp(time.Time)                                  { s.caughtUp.Store(true) }
func (*caughtUpSink) RateLimit() float64                                    { return 0 }
func (*caughtUpSink) Interrupted() bool                                     { return false }

// The sequencer of change events passes a partition that is caught up, so a slow fetch must not look like an idle one.
func TestSlowFetchDoesNotCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &scriptedSource{Source: servertest.NewStream(1), batches: make(chan *ingest.RawBatch)}
		table := streams.NewTable(t.Context(), &instance.Env{Metrics: metrics.New(nil)}, &schema.Table{Name: "t"}, streams.Config{})
		stream := table.NewStream("stream", func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) { return src, nil })
		sink := &caughtUpSink{reader: stream.NewReader(0)}
		expect := func(when string, want bool) {
			t.Helper()
			sink.caughtUp.Store(false)
			if time.Sleep(3500 * time.Millisecond); sink.caughtUp.Load() != want {
				t.Errorf("%s: caught up is %t, want %t", when, !want, want)
			}
		}
		respond := func() { src.heard.Store(time.Now().UnixNano()) }
		respond()
		go sink.reader.Run(t.Context(), sink, stream.Track(0, "", ""))

		src.batches <- &ingest.RawBatch{Lag: 1}
		expect("in a backlog, before the next response", false)
		src.delays.Store(true)
		respond()
		expect("while the response waits for memory", false)
		src.batches <- &ingest.RawBatch{}
		src.delays.Store(false)
		respond()
		expect("after an empty response", true)
	})
}
