package streams_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
	"github.com/alluviumdb/alluvium/server/transform"
)

func TestReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream := servertest.NewStream(1)
		stream.Add(0, "a", "b")
		start, err := stream.ParseOffset("0")
		if err != nil {
			t.Fatal(err)
		}
		table := streams.NewTable(t.Context(), nil, nil, streams.Config{})
		r := table.NewStream("stream", func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) { return stream, nil }).NewReader(0)
		defer r.Release()
		open := func() {
			if _, err := r.Connect(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := r.Open(t.Context(), ingest.Position{Offset: start}); err != nil {
				t.Fatal(err)
			}
		}
		fetch := func() (b *ingest.RawBatch, idle bool, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			b, err = r.Fetch(ctx)
			return b, errors.Is(err, context.DeadlineExceeded), err
		}
		open()
		b, _, err := fetch()
		if err != nil || len(b.Records) != 2 {
			t.Fatalf("got %v, %v; want two records", b, err)
		}
		first, second := b.SplitAt(1)
		r.Unread(second)
		r.Unread(first)
		for i, want := range []*ingest.RawBatch{first, second, nil} {
			if got, idle, err := fetch(); got != want || idle != (want == nil) {
				t.Errorf("fetch %d: got %v, idle %t, %v; want %v", i, got, idle, err, want)
			}
		}

		r.Unread(second)
		open()
		if b, _, err := fetch(); err != nil || len(b.Records) != 2 {
			t.Errorf("after reopening: got %v, %v; want two records", b, err)
		}
		stream.Fail(io.ErrUnexpectedEOF)
		if _, idle, err := fetch(); idle || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got idle %t, %v; want the stream's error", idle, err)
		}
	})
}

func TestSwitchTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var timer streams.SwitchTimer
		f := func(after time.Duration, stream string, want bool) {
			t.Helper()
			time.Sleep(after)
			if got := timer.Confirm(stream); got != want {
				t.Errorf("Confirm(%q) = %t, want %t", stream, got, want)
			}
		}
		f(0, "", false) // a stream without an identity
		f(streams.SwitchDelay, "a", false)
		f(streams.SwitchDelay-1, "a", false)
		f(1, "a", true)
		timer.Reset()
		f(0, "a", false)
	})
}

func TestReplayChargesJSONB(t *testing.T) {
	record := []byte(`{"j":{"":0`)
	for i := range 40_000 {
		record = fmt.Appendf(record, `,"%x":0`, i)
	}
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "j", Type: schema.JSONB}}}}
	def.Config = &schema.TableConfig{Stream: &schema.StreamConfig{Decoder: "json"}}
	dec, err := transform.NewDecoder(def.Config, def.Schema, decode.Options{})
	if err != nil {
		t.Fatal(err)
	}
	env := newEnv(1<<30, 1<<30)
	env.Memory = resource.NewPool(1 << 20)
	r := streams.NewTable(t.Context(), env, def, streams.Config{}).NewStream("stream", nil).NewReader(0)
	defer r.Release()
	b := &ingest.RawBatch{Records: []ingest.Record{{Value: append(record, "}}"...)}}}
	if _, err := r.Decode(t.Context(), dec, b, new(ingest.Decoded), nil); !errors.Is(err, resource.ErrScopeEvicted) {
		t.Errorf("got %v, want a shortage of memory", err)
	}
}

// sharingSource opens readers that can hold more than their share of memory.
type sharingSource struct {
	ingest.Source
	exceeds, closed *atomic.Bool
}

func (s sharingSource) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return sharingReader{exceeds: s.exceeds, closed: s.closed}, nil
}

type sharingReader struct {
	ingest.Reader
	exceeds, closed *atomic.Bool
}

func (r sharingReader) ExceedsShare() bool { return r.exceeds.Load() }
func (sharingReader) DelaysRecords() bool  { return false }

func (r sharingReader) Close() error {
	r.closed.Store(true)
	return nil
}

// A partition that waits for others must not keep the memory that they need for their next records.
func TestLongWaitReleasesSharedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := sharingSource{servertest.NewStream(1), new(atomic.Bool), new(atomic.Bool)}
		table := streams.NewTable(t.Context(), nil, nil, streams.Config{})
		r := table.NewStream("stream", func(context.Context, *schema.Table, ingest.RetryFunc) (ingest.Source, error) { return src, nil }).NewReader(0)
		defer r.Release()
		f := func(when string, exceeds, wantClosed bool, wait func()) {
			t.Helper()
			if _, err := r.Connect(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := r.Open(t.Context(), ingest.Position{}); err != nil {
				t.Fatal(err)
			}
			src.exceeds.Store(exceeds)
			src.closed.Store(false)
			err := r.Await(func() error {
				if wait(); src.closed.Load() != wantClosed {
					t.Errorf("%s: closed = %t", when, !wantClosed)
				}
				return io.EOF
			})
			if !errors.Is(err, io.EOF) {
				t.Errorf("%s: got %v", when, err)
			}
		}
		f("a short wait", true, false, func() { time.Sleep(100 * time.Millisecond) })
		f("a long wait", true, true, func() { time.Sleep(time.Second) })
		f("a long wait within the share", false, false, func() { time.Sleep(time.Minute) })
		f("a large prefetch during the wait", false, true, func() {
			time.Sleep(time.Minute)
			src.exceeds.Store(true)
			time.Sleep(time.Second)
		})
	})
}
