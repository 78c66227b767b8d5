package streams_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/server/streams"
)

func TestReader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		stream := servertest.NewStream(1)
		stream.Add(0, "a", "b")
		start, err := stream.ParseOffset("0")
		if err != nil {
			t.Fatal(err)
		}
		var r streams.Reader
		defer r.Close()
		fetch := func() (*ingest.RawBatch, bool, error) {
			if err := r.Open(t.Context(), stream, 0, ingest.Position{Offset: start}); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return r.Fetch(ctx)
		}
		b, _, err := fetch()
		if err != nil || len(b.Records) != 2 {
			t.Fatalf("got %v, %v; want two records", b, err)
		}
		first, second := b.Split()
		r.Unread(second)
		r.Unread(first)
		for i, want := range []*ingest.RawBatch{first, second, nil} {
			if got, idle, err := fetch(); got != want || idle != (want == nil) {
				t.Errorf("fetch %d: got %v, idle %t, %v; want %v", i, got, idle, err, want)
			}
		}

		r.Unread(second)
		r.Close()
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
	testutil.Bubble(t, func(t *testing.T) {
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
