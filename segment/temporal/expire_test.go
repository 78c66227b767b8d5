package temporal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// retention is the retention policy under test.
type retention struct {
	*history
	horizon uint64
	since   int64 // earliest retained valid time
	pins    []uint64
	// held is a key under legal hold for commits from through to, or -1.
	held     int
	from, to uint64
}

// stretch returns the retained range for commits from through to.
func (x *retention) stretch(from, to uint64) RetainedRange {
	k := RetainedRange{States: [][]Rows{x.seen(from)}, Valid: Always, Written: Rows{uint64(x.EndAt(from)), uint64(x.EndAt(to))}}
	for i, c := range x.Commits[from:to] {
		if c.Back > 0 && from+uint64(i) >= from {
			k.States = append(k.States, x.seen(c.Back))
		}
	}
	return k
}

// eventsIn returns the events of a segment's documents.
func eventsIn(seg segment.Segment) []int64 {
	c, err := seg.Column(colEvent)
	v := &column.Vector{}
	if err == nil {
		err = c.Read(0, int(seg.NumDocs()), v)
	}
	if err != nil {
		panic(err)
	}
	return v.Flatten().Int64s
}

func (x *retention) kept() []RetainedRange {
	last := uint64(len(x.Commits))
	all := []RetainedRange{x.stretch(x.horizon, last)}
	all[0].Valid.From = x.since
	for _, c := range x.pins {
		all = append(all, x.stretch(c, c))
	}
	if x.held >= 0 {
		k := x.stretch(x.from, x.to)
		k.Whole = true
		for _, seg := range x.segs {
			rows := roaring.New()
			for d, event := range eventsIn(unmask(seg)) {
				if x.Events[event].Key == x.held {
					rows.Add(uint32(d))
				}
			}
			k.Of = append(k.Of, rows)
		}
		all = append(all, k)
	}
	return all
}

// results returns the results of queries across the retained history.
func (x *retention) results(t *testing.T) (out []string) {
	t.Helper()
	note := func(what string, q *Query, of func([]row) []row) {
		for _, clip := range []bool{false, true} {
			q := *q
			if q.Clip = clip; clip {
				q.Commits, q.Extra = x.history, extraColumns(x.def)
			}
			out = append(out, fmt.Sprintf("%s, clip %v: %v", what, clip, of(x.query(t, &q, clip))))
		}
	}
	all := func(rows []row) []row { return rows }
	known := Span{x.since, math.MaxInt64}
	for c := x.horizon; c <= uint64(len(x.Commits)); c++ {
		note(fmt.Sprint("commit ", c), &Query{Seen: x.seen(c), Valid: known, Known: known}, all)
		for day := max(x.since, 0); day <= temporaltest.Days; day += 3 {
			note(fmt.Sprint("commit ", c, " day ", day), &Query{Seen: x.seen(c), Valid: At(day), Known: known}, all)
		}
	}
	for _, c := range x.pins {
		note(fmt.Sprint("pinned commit ", c), &Query{Seen: x.seen(c), Valid: Always}, all)
	}
	for c := x.from; x.held >= 0 && c <= x.to; c++ {
		note(fmt.Sprint("held commit ", c), &Query{Seen: x.seen(c), Valid: Always}, func(rows []row) []row { return x.of(x.held, rows) })
	}
	sys := &System{From: x.horizon, To: uint64(len(x.Commits)) + 1, Epochs: []Epoch{{Commit: x.horizon, Seen: x.seen(x.horizon), Next: uint64(x.EndAt(x.horizon))}}}
	for _, e := range x.epochs() {
		if e.Commit > x.horizon {
			sys.Epochs = append(sys.Epochs, e)
		}
	}
	q := &Query{Seen: []Rows{{0, uint64(len(x.Events))}}, Valid: known, Known: known, System: sys, Clip: true, Commits: x.history, Extra: extraColumns(x.def)}
	return append(out, fmt.Sprint("history: ", x.query(t, q, true)))
}

// needed reports whether an event is in effect anywhere in the retained history.
func (x *retention) needed(event int) bool {
	e := x.Events[event]
	wins := func(commit uint64, since int64) bool {
		for day := max(since, 0); day <= temporaltest.Days; day++ {
			if x.At(commit, e.Key, day) == event {
				return true
			}
		}
		return false
	}
	for c := x.horizon; c <= uint64(len(x.Commits)); c++ {
		if wins(c, x.since) {
			return true
		}
	}
	return slices.ContainsFunc(x.pins, func(c uint64) bool { return wins(c, 0) })
}

// TestExpiredPreservesRetainedResults checks that expiry preserves retained results and removes every unneeded row.
func TestExpiredPreservesRetainedResults(t *testing.T) {
	gone := 0
	for seed := range uint64(historyCount()) + 1 {
		if seed == uint64(historyCount()) {
			// This seed is a regression test. It rolls a FORWARD table back to an interval that was
			// extended by deleting the key's next event.
			seed = 226
		}
		r := rand.New(rand.NewPCG(seed, 23))
		h := newHistory(r)
		for range 3 + r.IntN(5) {
			if len(h.Commits) > 1 && r.IntN(5) == 0 {
				h.Rollback(1 + r.Uint64N(uint64(len(h.Commits))))
				continue
			}
			h.Write(r, h.keys)
			h.flush(t, r.IntN(2) == 0)
		}
		last := uint64(len(h.Commits))
		x := &retention{history: h, horizon: r.Uint64N(last + 1), since: math.MinInt64, held: -1}
		if !h.Forward && r.IntN(2) == 0 {
			x.since = r.Int64N(temporaltest.Days)
		}
		for range r.IntN(3) {
			x.pins = append(x.pins, r.Uint64N(last+1))
		}
		if r.IntN(3) == 0 {
			x.held, x.from = r.IntN(h.keys), r.Uint64N(last+1)
			x.to = x.from + r.Uint64N(last+1-x.from)
		}
		for _, since := range []uint64{x.horizon, last} { // the second pass retains only the last commit
			x.horizon = since
			want, kept := x.results(t), x.kept()
			found, err := NewTable(h.table.cols).Expired(t.Context(), h.segs, kept, nil)
			if err != nil {
				t.Fatal(err)
			}
			for i, seg := range h.segs {
				events := eventsIn(unmask(seg))
				gone += int(found[i].GetCardinality())
				all := column.NewBitmap(int(seg.NumDocs()))
				all.SetAll(int(seg.NumDocs()))
				stays := roaring.FromDense(all, true)
				if old := segment.VisibleDocs(seg); old != nil {
					stays = old.Clone()
				}
				stays.AndNot(found[i])
				for _, d := range stays.ToArray() {
					event := int(events[d])
					e := h.Events[event]
					if e.Op == temporaltest.Put && event < h.EndAt(x.horizon) && e.Key != x.held && !x.needed(event) {
						t.Errorf("unneeded event %d was retained", event)
					}
				}
				h.segs[i] = segment.Mask(unmask(seg), stays, new(segment.Identity))
			}
			h.table = NewTable(h.table.cols)
			for i, got := range x.results(t) {
				if got != want[i] {
					t.Errorf("was %s\nis  %s", want[i], got)
				}
			}
			again, err := NewTable(h.table.cols).Expired(t.Context(), h.segs, kept, nil)
			if err != nil {
				t.Fatal(err)
			}
			for i := range again {
				if !again[i].IsEmpty() {
					t.Errorf("a second pass expired more rows: %v", again[i])
				}
			}
		}
		if t.Failed() {
			t.Fatalf("seed %d: forward %v, %+v, events %+v, commits %+v", seed, h.Forward, x, h.Events, h.Commits)
		}
	}
	if gone < historyCount() {
		t.Errorf("only %d rows expired in %d histories", gone, *programmes)
	}
}
