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
func (ret *retention) stretch(from, to uint64) RetainedRange {
	r := RetainedRange{States: [][]Rows{ret.seen(from)}, Valid: Always, Written: Rows{uint64(ret.EndAt(from)), uint64(ret.EndAt(to))}}
	for i, c := range ret.Commits[from:to] {
		if c.Back > 0 && from+uint64(i) >= from {
			r.States = append(r.States, ret.seen(c.Back))
		}
	}
	return r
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

func (ret *retention) kept() []RetainedRange {
	last := uint64(len(ret.Commits))
	all := []RetainedRange{ret.stretch(ret.horizon, last)}
	all[0].Valid.From = ret.since
	for _, c := range ret.pins {
		all = append(all, ret.stretch(c, c))
	}
	if ret.held >= 0 {
		r := ret.stretch(ret.from, ret.to)
		r.Whole = true
		for _, seg := range ret.segs {
			rows := roaring.New()
			for d, event := range eventsIn(unmask(seg)) {
				if ret.Events[event].Key == ret.held {
					rows.Add(uint32(d))
				}
			}
			r.Of = append(r.Of, rows)
		}
		all = append(all, r)
	}
	return all
}

// results returns the results of queries across the retained history.
func (ret *retention) results(t *testing.T) (out []string) {
	t.Helper()
	note := func(what string, q *Query, of func([]row) []row) {
		for _, clip := range []bool{false, true} {
			q := *q
			if q.Clip = clip; clip {
				q.Commits, q.Extra = ret.history, extraColumns(ret.def)
			}
			out = append(out, fmt.Sprintf("%s, clip %v: %v", what, clip, of(ret.query(t, &q, clip))))
		}
	}
	all := func(rows []row) []row { return rows }
	known := Span{ret.since, math.MaxInt64}
	for c := ret.horizon; c <= uint64(len(ret.Commits)); c++ {
		note(fmt.Sprint("commit ", c), &Query{Seen: ret.seen(c), Valid: known, Known: known}, all)
		for day := max(ret.since, 0); day <= temporaltest.Days; day += 3 {
			note(fmt.Sprint("commit ", c, " day ", day), &Query{Seen: ret.seen(c), Valid: At(day), Known: known}, all)
		}
	}
	for _, c := range ret.pins {
		note(fmt.Sprint("pinned commit ", c), &Query{Seen: ret.seen(c), Valid: Always}, all)
	}
	for c := ret.from; ret.held >= 0 && c <= ret.to; c++ {
		note(fmt.Sprint("held commit ", c), &Query{Seen: ret.seen(c), Valid: Always}, func(rows []row) []row { return ret.of(ret.held, rows) })
	}
	sys := &System{
		From:   ret.horizon,
		To:     uint64(len(ret.Commits)) + 1,
		Epochs: []Epoch{{Commit: ret.horizon, Seen: ret.seen(ret.horizon), Next: uint64(ret.EndAt(ret.horizon))}},
	}
	for _, e := range ret.epochs() {
		if e.Commit > ret.horizon {
			sys.Epochs = append(sys.Epochs, e)
		}
	}
	q := &Query{
		Seen:    []Rows{{0, uint64(len(ret.Events))}},
		Valid:   known,
		Known:   known,
		System:  sys,
		Clip:    true,
		Commits: ret.history,
		Extra:   extraColumns(ret.def),
	}
	return append(out, fmt.Sprint("history: ", ret.query(t, q, true)))
}

// needed reports whether an event is in effect anywhere in the retained history.
func (ret *retention) needed(event int) bool {
	e := ret.Events[event]
	wins := func(commit uint64, since int64) bool {
		for day := max(since, 0); day <= temporaltest.Days; day++ {
			if ret.At(commit, e.Key, day) == event {
				return true
			}
		}
		return false
	}
	for c := ret.horizon; c <= uint64(len(ret.Commits)); c++ {
		if wins(c, ret.since) {
			return true
		}
	}
	return slices.ContainsFunc(ret.pins, func(c uint64) bool { return wins(c, 0) })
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
		ret := &retention{history: h, horizon: r.Uint64N(last + 1), since: math.MinInt64, held: -1}
		if !h.Forward && r.IntN(2) == 0 {
			ret.since = r.Int64N(temporaltest.Days)
		}
		for range r.IntN(3) {
			ret.pins = append(ret.pins, r.Uint64N(last+1))
		}
		if r.IntN(3) == 0 {
			ret.held, ret.from = r.IntN(h.keys), r.Uint64N(last+1)
			ret.to = ret.from + r.Uint64N(last+1-ret.from)
		}
		for _, since := range []uint64{ret.horizon, last} { // the second pass retains only the last commit
			ret.horizon = since
			want, kept := ret.results(t), ret.kept()
			found, err := NewTable(nil, "", h.table.cols).Expired(t.Context(), h.segs, kept, nil)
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
					if e.Op == temporaltest.Put && event < h.EndAt(ret.horizon) && e.Key != ret.held && !ret.needed(event) {
						t.Errorf("unneeded event %d was retained", event)
					}
				}
				h.segs[i] = segment.Mask(unmask(seg), stays, new(segment.Identity))
			}
			h.table = NewTable(nil, "", h.table.cols)
			for i, got := range ret.results(t) {
				if got != want[i] {
					t.Errorf("was %s\nis  %s", want[i], got)
				}
			}
			again, err := NewTable(nil, "", h.table.cols).Expired(t.Context(), h.segs, kept, nil)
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
			t.Fatalf("seed %d: forward %v, %+v, events %+v, commits %+v", seed, h.Forward, ret, h.Events, h.Commits)
		}
	}
	if gone < historyCount() {
		t.Errorf("only %d rows expired in %d histories", gone, *programmes)
	}
}
