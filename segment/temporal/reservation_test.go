package temporal

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// periodHistory returns a PERIOD table with one key column and an indexed segment that holds event(i) for all i below n.
func periodHistory(t *testing.T, n int, event func(i int) temporaltest.Event) *history {
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory(r)
	for h.Forward || h.pair || h.sorted {
		h = newHistory(r)
	}
	for i := range n {
		h.Events = append(h.Events, event(i))
	}
	h.flush(t, true)
	if err := h.table.Index(h.segs, &Query{}); err != nil {
		t.Fatal(err)
	}
	return h
}

var errOverLimit = errors.New("over the memory limit")

// limitTo returns a Query.Reserve function that grants limit bytes.
func limitTo(limit int64) func(int64) error {
	return func(n int64) error {
		if n > limit {
			return errOverLimit
		}
		limit -= n
		return nil
	}
}

// A replay must reserve the memory of its actual batches, which depends on how the events are spread over the keys.
func TestReplayReservesItsBatches(t *testing.T) {
	replay := func(events, keys int, limit int64) error {
		h := periodHistory(t, events, func(i int) temporaltest.Event { return temporaltest.Event{Key: i % keys, To: 1, Commit: 1} })
		h.table.batch = 1000
		sys := &System{To: 2, Epochs: []Epoch{{}}}
		_, err := h.table.Resolve(h.segs, &Query{Seen: []Rows{{0, uint64(events)}}, System: sys, Valid: Always, Commits: h, Reserve: limitTo(limit)})
		return err
	}
	if err := replay(100_000, 1000, 2<<20); err != nil {
		t.Errorf("small batches: %v", err)
	}
	events := 100_000
	if !testing.Short() {
		events = 5 * batchEvents / 2
	}
	if err := replay(events, 1, int64(events)*eventBytes*7/4); !errors.Is(err, errOverLimit) {
		t.Errorf("one key: got %v", err)
	}
}
