package consume

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

// blockedReader never returns records.
type blockedReader struct{ ingest.Reader }

func (blockedReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

type blockedSource struct{ ingest.Source }

func (blockedSource) FormatOffset(o ingest.Offset) string { return string(o) }

func (blockedSource) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return blockedReader{}, nil
}

func TestReplayFetchTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &replayer{appender{next: "17", seg: &pb.Segment{EndOffsetText: "20"}}}
		connect := func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) {
			return blockedSource{}, nil
		}
		c.reader = streams.NewTable(t.Context(), nil, nil, streams.Config{}).NewStream("stream", connect).NewReader(0)
		_, err := c.reader.Connect(t.Context())
		if err = errors.Join(err, c.reader.Open(t.Context(), c.position())); err != nil {
			t.Fatal(err)
		}
		_, err = c.fetch(t.Context())
		if err == nil || !strings.Contains(err.Error(), "17") || !strings.Contains(err.Error(), "20") {
			t.Errorf("error %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.fetch(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("error %v", err)
		}
	})
}

func TestTruncateBatch(t *testing.T) {
	offsets := []ingest.Offset{"b", "d", "f"} // offsets need not be contiguous
	f := func(next, end ingest.Offset, records int, wantNext ingest.Offset) {
		t.Helper()
		b := &ingest.RawBatch{Records: make([]ingest.Record, 3), Next: next, Offset: func(i int) ingest.Offset { return offsets[i] }}
		got := truncateBatch(b, end)
		if len(got.Records) != records || got.Next != wantNext {
			t.Errorf("end %s: %d records, next %s", end, len(got.Records), got.Next)
		}
		if len(b.Records) != 3 {
			t.Error("the source's batch was changed")
		}
	}
	f("g", "z", 3, "g")
	f("g", "g", 3, "g")
	f("g", "f", 2, "f")
	f("g", "e", 2, "e") // an end between records
	f("g", "a", 0, "a")
}

// Records that truncateBatch cuts off count as lag. Otherwise a recovering replica would assume
// that it had reached the end of the stream and serve queries too early.
func TestTruncateBatchAddsLag(t *testing.T) {
	offsets := []ingest.Offset{"b", "d", "f"}
	f := func(lag, millis int64, end ingest.Offset, wantLag, wantMillis int64) {
		t.Helper()
		b := &ingest.RawBatch{
			Records:   make([]ingest.Record, 3),
			Next:      "h",
			Lag:       lag,
			LagMillis: millis,
			Offset:    func(i int) ingest.Offset { return offsets[i] },
		}
		if got := truncateBatch(b, end); got.Lag != wantLag || got.LagMillis != wantMillis {
			t.Errorf("lag %d, %d ms, end %s: lag %d, %d ms", lag, millis, end, got.Lag, got.LagMillis)
		}
	}
	f(0, 0, "c", 2, 1)
	f(7, 30, "f", 8, 30)
	f(-1, 0, "f", -1, 1) // a source that does not count records
	f(-1, -1, "f", -1, -1)
	f(0, 0, "g", 0, 0) // no record is truncated
}
