package transform

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

func TestCancelSlowTransform(t *testing.T) {
	d := newDecoder(t, table(t, "n:INT l:INT", transforms("l", "length(reverse(repeat('x', n)))")))
	slow := slices.Repeat([]ingest.Record{{Value: []byte(`{"n":5000000}`)}}, 4000)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	var out ingest.Decoded
	if err := Decode(ctx, d, slow, &out, nil); !errors.Is(err, context.DeadlineExceeded) || out.Rows.N == len(slow) {
		t.Fatalf("the canceled call computed %d rows; error: %v", out.Rows.N, err)
	}
	if err := Decode(t.Context(), d, slow[:1], &out, nil); err != nil || out.Rows.N != 1 {
		t.Errorf("the next call rejected %v; error: %v", out.Rejected, err)
	}
}
