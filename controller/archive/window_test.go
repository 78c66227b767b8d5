package archive

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// pastStates is an archive of three snapshots with their journals, and every state that it has had.
type pastStates struct {
	*history
	w      *Writer
	store  objstore.Store
	dir    string
	states []*state.State
}

func newPastStates(t *testing.T) *pastStates {
	p, rng := &pastStates{history: newHistory(t, "c1")}, rand.New(rand.NewPCG(1, 0))
	p.store, p.dir = newStore(t)
	p.w, p.states = p.writer(t, p.store, "k"), []*state.State{p.st}
	for round := range 12 {
		if round == 4 || round == 8 {
			p.w.chain = slices.Repeat(p.w.chain, maxJournals) // makes a snapshot due
		}
		if err := p.w.Write(t.Context(), p.st); err != nil {
			t.Fatal(err)
		}
		for i := 0; i < 3 && round < 11; i++ {
			p.random(t, rng)
			p.states = append(p.states, p.st)
		}
	}
	return p
}

// timeOf returns the time of the command at a log index.
func (p *pastStates) timeOf(index uint64) time.Time { return p.Position(index).Time }

// check restores the time of every command. Exactly the log indexes in the given ranges must be
// restorable.
func (p *pastStates) check(t *testing.T, now time.Time, ranges ...[2]uint64) {
	t.Helper()
	for _, want := range p.states {
		past, err := ReadAt(t.Context(), p.store, "", p.timeOf(want.Index), now, "k")
		var refusal *TimeError
		switch {
		case !slices.ContainsFunc(ranges, func(r [2]uint64) bool { return r[0] <= want.Index && want.Index <= r[1] }):
			if !errors.As(err, &refusal) || refusal.Spans[0].From != p.timeOf(ranges[0][0]) {
				t.Fatalf("index %d: got %v, want the times from index %d on", want.Index, err, ranges[0][0])
			}
		case err != nil || text(t, past.State) != text(t, want) || past.Position.Time != p.timeOf(want.Index):
			t.Fatalf("index %d: got %+v, %v", want.Index, past, err)
		}
	}
}

// A quiet cluster must not keep the journals from long before its restore window.
func TestOldJournalsArePruned(t *testing.T) {
	store, _ := newStore(t)
	h := newHistory(t, "c1")
	w := h.writer(t, store, "k")
	for range 20 {
		clock.Add(maxChainSpan.Microseconds() + 1)
		h.grow(t, w, 1)
		if err := w.Prune(t.Context(), w.Time()); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(w.objects); n > 6 {
		t.Errorf("the archive has %d objects", n)
	}
	h.checkRestores(t, store)
}

// Prune runs every few seconds, between two writes. It must not repeat its deletions each time one of them has failed.
func TestPruneRetriesAfterNextFullListing(t *testing.T) {
	p := newPastStates(t)
	start, stuck := p.timeOf(15), p.w.objects.oldestFirst()[0].key()
	var deletions atomic.Int32
	p.w.store = objstore.WithHooks(p.store, objstore.Hooks{Before: func(_ context.Context, op objstore.Op, key string) error {
		if op == objstore.OpDelete {
			deletions.Add(1)
			if key == stuck {
				return errors.New("access denied")
			}
		}
		return nil
	}})
	if err := p.w.Prune(t.Context(), start); err == nil {
		t.Fatal("the failure is not reported")
	}
	deletions.Store(0)
	if err := p.w.Prune(t.Context(), start); deletions.Load() > 0 {
		t.Errorf("the next round makes %d deletions: %v", deletions.Load(), err)
	}

	stuck, p.w.listed, p.w.scrubbed = "", time.Time{}, time.Time{}
	p.grow(t, p.w, 1)
	if err := p.w.Prune(t.Context(), start); err != nil {
		t.Fatal(err)
	}
	if left, err := list(t.Context(), p.store, "c1"); err != nil || left.oldestFirst()[0].Index != 13 {
		t.Errorf("left are %v: %v", left, err)
	}
	p.checkRestores(t, p.store)
}

func TestReadAt(t *testing.T) {
	p := newPastStates(t)
	last := p.st.Index
	p.check(t, p.timeOf(last), [2]uint64{1, last})
	if past, err := ReadAt(t.Context(), p.store, "", p.timeOf(6).Add(-time.Microsecond), p.timeOf(last), "k"); err != nil || past.State.Index != 5 {
		t.Errorf("just before index 6: got %+v, %v", past, err)
	}

	// The snapshots are at the indexes 1, 13 and 25. A window from index 15 on needs the second.
	start := p.timeOf(15)
	if err := p.w.Prune(t.Context(), start); err != nil {
		t.Fatal(err)
	}
	if left, err := list(t.Context(), p.store, "c1"); err != nil || left.oldestFirst()[0].Index != 13 {
		t.Errorf("left are %v: %v", left, err)
	}
	p.check(t, start.Add(clusterstate.DefaultRestoreWindow), [2]uint64{15, last})
	if st, err := ReadOldest(t.Context(), p.store, "c1", start); err != nil || st.Index != 15 {
		t.Errorf("the oldest state is %v: %v", st, err)
	}
}

func TestReadAtAroundHole(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			p := newPastStates(t)
			for _, o := range p.w.objects {
				if o.Index == 7 {
					damage(t, filepath.Join(p.dir, o.key()))
				}
			}
			now := p.timeOf(p.st.Index)
			p.check(t, now, [2]uint64{1, 4}, [2]uint64{13, p.st.Index})
			want := []Span{{"c1", p.timeOf(1), p.timeOf(4)}, {"c1", p.timeOf(13), time.Time{}}}
			var refusal *TimeError
			if _, err := ReadAt(t.Context(), p.store, "", p.timeOf(8), now, "k"); !errors.As(err, &refusal) || !slices.Equal(refusal.Spans, want) {
				t.Errorf("got %v, want the spans %v", err, want)
			}
			if st, err := ReadOldest(t.Context(), p.store, "c1", p.timeOf(8)); err != nil || st.Index != 13 {
				t.Errorf("the oldest state is %v: %v", st, err)
			}
		})
	}
}
