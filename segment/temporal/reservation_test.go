package temporal

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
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

// allocatedBy returns the bytes that f allocates, including garbage.
func allocatedBy(f func()) int64 {
	before := testutil.AllocatedBytes()
	f()
	return testutil.AllocatedBytes() - before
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

// Newer events can cut an old one into any number of fragments, which must be reserved before they exist.
func TestFragmentsAreReservedInAdvance(t *testing.T) {
	const events = 200_000
	for _, keys := range []int{1, 1000} {
		h := periodHistory(t, events, func(i int) temporaltest.Event {
			if i < keys {
				return temporaltest.Event{Key: i, To: 2 * events, Commit: 1}
			}
			from := int64(2 * (events - i))
			return temporaltest.Event{Key: i % keys, From: from, To: from + 1, Commit: 1}
		})
		h.resetTable(tinyMemory(t, 300)) // the covers spill
		defer h.table.Release()
		if err := h.table.Index(h.segs, &Query{}); err != nil {
			t.Fatal(err)
		}
		var err error
		resolve := func(limit int64) int64 {
			q := &Query{Seen: []Rows{{0, events}}, Valid: Always, Reserve: limitTo(limit), UnderPressure: func(int64) bool { return true }}
			return allocatedBy(func() { _, err = h.table.Resolve(h.segs, q) })
		}
		if got := resolve(1 << 20); !errors.Is(err, errOverLimit) || got > 6<<20 {
			t.Errorf("%d keys: allocated %d bytes with a limit of 1 MiB (error: %v)", keys, got, err)
		}
		if resolve(3 * events * fragmentBytes); err != nil {
			t.Errorf("%d keys: %v", keys, err)
		}
	}
}

// Many queries can run at once, so none may allocate much more than it has reserved. The queries run in order, and the
// last two filter the cached result of the first.
func TestScansReserveWhatTheyAllocate(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	const keys, events = 1 << 18, 1 << 19
	h := periodHistory(t, events, func(i int) temporaltest.Event {
		return temporaltest.Event{Key: i % keys, From: int64(i / keys * 5), To: 10, Commit: 1}
	})
	for _, c := range []struct {
		name  string
		query Query
	}{
		{"all valid time", Query{Valid: Always}},
		{"a clipped instant", Query{Valid: At(1), Clip: true}},
		{"a period", Query{Valid: Span{0, 7}}},
		{"all rows cross the retention horizon", Query{Valid: Always, Known: Span{1, 9}, Clip: true}},
	} {
		var reserved int64
		var err error
		c.query.Seen, c.query.Reserve = []Rows{{0, events}}, func(n int64) error { reserved += max(n, 0); return nil }
		if got := allocatedBy(func() { _, err = h.table.Resolve(h.segs, &c.query) }); err != nil || got > reserved+8<<20 {
			t.Errorf("%s: allocated %d bytes and reserved %d (error: %v)", c.name, got, reserved, err)
		}
	}
}

// The memory of a query must not grow by a list entry for each row, which nothing would have reserved.
func TestRowsAreListedByBlock(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector changes how much is allocated")
	}
	const events = 1 << 20
	h := periodHistory(t, events, func(i int) temporaltest.Event {
		return temporaltest.Event{Key: i, To: 2, Op: temporaltest.Op(i / (events - 1)), Commit: 1}
	})
	all := []Rows{{0, events}}
	for name, run := range map[string]func(*Query) error{
		"changed keys": func(q *Query) error { _, _, err := h.table.Changed(h.segs, q, nil, all); return err },
		"instant":      func(q *Query) error { _, err := h.table.Resolve(h.segs, q); return err },
		"clipped":      func(q *Query) error { q.Clip = true; _, err := h.table.Resolve(h.segs, q); return err },
	} {
		var reserved int64
		var err error
		q := &Query{Seen: all, Valid: At(1), Reserve: func(n int64) error { reserved += max(n, 0); return nil }}
		if got := allocatedBy(func() { err = run(q) }); err != nil || got > reserved+8*events {
			t.Errorf("%s: allocated %d bytes and reserved %d (error: %v)", name, got, reserved, err)
		}
	}
}

// An index lookup returns all events of a key, whose times must be read a block at a time.
func TestEventsOfOneKeyAreReadByBlock(t *testing.T) {
	const keys, events = 32, 1 << 20
	h := periodHistory(t, events, func(i int) temporaltest.Event {
		switch {
		case i == 0:
			return temporaltest.Event{To: 2 * events, Commit: 1}
		case i < keys:
			return temporaltest.Event{Key: i, To: 2, Commit: 1}
		}
		return temporaltest.Event{From: events, To: events + 1, Commit: 1}
	})
	query := func(at int64) {
		if _, err := h.table.Resolve(h.segs, &Query{Seen: []Rows{{0, events}}, Valid: At(at), Clip: true}); err != nil {
			t.Fatal(err)
		}
	}
	// The first query builds the posting lists.
	query(0)
	const listBytes = 32 // the list of documents, including the garbage of its growth
	if got := allocatedBy(func() { query(1) }); got > events*listBytes {
		t.Errorf("allocated %d bytes", got)
	}
}
