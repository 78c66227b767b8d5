package feed

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestOnlyBusyFeedersShareTheBuffer(t *testing.T) {
	s := &session{svc: &Service{MaxBufferedBytes: math.MaxInt64}}
	busy, other := &feeder{session: s}, &feeder{session: s}
	large := resource.Process().Feeding / batchesPerFeeder / 4 * 3
	for range 300 {
		if quiet := (&feeder{session: s}); quiet.fillsBuffer(1000) {
			t.Fatal("a small batch fills the buffer")
		}
	}
	if busy.fillsBuffer(large) {
		t.Error("quiet feeders have reduced the share")
	}
	if other.fillsBuffer(minBufferedBytes); !busy.fillsBuffer(large) {
		t.Error("each of two busy feeders may use more than half")
	}
	if other.leaveBuffer(); busy.fillsBuffer(large) {
		t.Error("the share has not grown back")
	}
}

func TestWaitingPartsHoldBackOnlyTheirTable(t *testing.T) {
	s := &session{svc: &Service{}}
	slow, other := &feeder{session: s}, &feeder{session: s}
	if slow.addWaiting(1000); slow.admitBatch() != nil {
		t.Error("a small part holds back its table")
	}
	if slow.addWaiting(resource.Process().Feeding); slow.admitBatch() == nil || other.admitBatch() != nil {
		t.Errorf("got %v for the table with a large part, and %v for another", slow.admitBatch(), other.admitBatch())
	}
}

// largeBatchSource has readers that always exceed their share of the memory for fetches.
type largeBatchSource struct {
	ingest.Source
	fetches, closes atomic.Int32
}

func (s *largeBatchSource) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return s, nil
}

func (s *largeBatchSource) Fetch(context.Context) (*ingest.RawBatch, error) {
	s.fetches.Add(1)
	return &ingest.RawBatch{Records: make([]ingest.Record, 1)}, nil
}

func (s *largeBatchSource) Close() error          { s.closes.Add(1); return nil }
func (*largeBatchSource) LastResponse() time.Time { return time.Now() }
func (*largeBatchSource) ExceedsShare() bool      { return true }
func (*largeBatchSource) DelaysRecords() bool     { return false }

// newLargeBatchSink returns a sink that reads src.
func newLargeBatchSink(t *testing.T, src *largeBatchSource) *blockSink {
	env := instance.NewEnv(t.Context(), instance.Config{}, metrics.New(nil))
	def := &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{Stream: &schema.StreamConfig{}}}
	stream := streams.NewTable(t.Context(), env, def, streams.Config{}).NewStream("stream",
		func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) { return src, nil })
	f := &feeder{session: &session{svc: &Service{ElectionInterval: time.Second}}}
	f.table = def
	return &blockSink{f: f, ctx: t.Context(), at: &pb.StreamPosition{}, reader: stream.NewReader(0), progress: stream.Track(0, "", "")}
}

func TestWaitingReaderGivesUpItsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &largeBatchSource{}
		r := newLargeBatchSink(t, src)
		r.f.addWaiting(resource.Process().Feeding)
		go r.reader.Run(r.ctx, r, r.progress)
		if time.Sleep(200 * time.Millisecond); src.closes.Load() != 0 {
			t.Error("a short wait has closed the reader")
		}
		if time.Sleep(time.Minute); src.closes.Load() != 1 || src.fetches.Load() > 1 {
			t.Errorf("got %d closes and %d fetches during a long wait", src.closes.Load(), src.fetches.Load())
		}
	})
}

// Every lane can hold one piece beyond its limit, and a small record takes far more memory as an event.
func TestPieceOfSmallChangeEventsIsLimited(t *testing.T) {
	b := &ingest.RawBatch{Records: make([]ingest.Record, 16384), Offset: func(int) ingest.Offset { return "" }}
	for i := range b.Records {
		b.Records[i].Value = make([]byte, 100)
	}
	r := &blockSink{reader: new(streams.Reader), lane: &lane{}}
	if piece, _ := r.nextPiece(b); len(piece.Records)*eventBytes > decodeBytes {
		t.Errorf("the piece has %d events", len(piece.Records))
	}
}
