package archive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// damages are the ways in which the tests harm a file.
var damages = map[string]func(t *testing.T, path string){
	"deleted": func(t *testing.T, path string) {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	},
	"truncated": func(t *testing.T, path string) {
		rewrite(t, path, func(raw []byte) []byte { return raw[:len(raw)/2] })
	},
	"corrupt": func(t *testing.T, path string) {
		rewrite(t, path, func(raw []byte) []byte { raw[len(raw)/2] ^= 1; return raw })
	},
}

func rewrite(t *testing.T, path string, change func([]byte) []byte) {
	raw, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, change(raw), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// checkStops checks that Read fails with cause, and that it offers restorable points at the wanted
// log indexes.
func checkStops(t *testing.T, store objstore.Store, cause error, want ...uint64) {
	t.Helper()
	_, err := Read(t.Context(), store, "", "k")
	var ambiguous *AmbiguousError
	if !errors.Is(err, cause) || !errors.As(err, &ambiguous) {
		t.Fatalf("got %v, want %v", err, cause)
	}
	var got []uint64
	for _, p := range ambiguous.Points {
		st, _, err := ReadPoint(t.Context(), store, "", p.ID, "k")
		if err != nil {
			t.Fatalf("point %+v: %v", p, err)
		}
		got = append(got, st.Index)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the points have the indexes %v, want %v", got, want)
	}
}

// A restore stops at a damaged object, and the writer repairs the archive even if the cluster is idle.
func TestDamagedChain(t *testing.T) {
	const objects = 4 // a snapshot at index 2 and three journals
	for name, damage := range damages {
		for victim := range objects {
			t.Run(fmt.Sprint(name, victim), func(t *testing.T) {
				testutil.VirtualTime(t, func(t *testing.T) {
					store, dir := newStore(t)
					h := newHistory(t, "c1")
					w := h.writer(t, store, "k")
					h.grow(t, w, objects)
					damage(t, filepath.Join(dir, w.chain[victim].key()))
					switch {
					case victim == 0:
						checkStops(t, store, ErrDamaged)
					case victim < objects-1 || name != "deleted": // only the writer can know that the last object existed
						checkStops(t, store, ErrDamaged, uint64(victim)+1)
					}

					time.Sleep(ScrubPeriod)
					if err := w.Scrub(t.Context()); err != nil || !errors.Is(w.Fault(), ErrDamaged) || w.Reached() != 0 {
						t.Fatalf("the scrub returned %v and found %v; index %d counts as archived", err, w.Fault(), w.Reached())
					}
					if err := errors.Join(w.Write(t.Context(), h.st), w.Fault()); err != nil {
						t.Fatal(err)
					}
					h.checkRestores(t, store)
					h.grow(t, w, 1)
					h.checkRestores(t, store)
				})
			})
		}
	}
}

// A writer whose log has returned to an earlier index never extends the abandoned history.
func TestWriterRefusesOtherHistory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store, _ := newStore(t)
		h := newHistory(t, "c1")
		w := h.writer(t, store, "k")
		h.grow(t, w, 2)
		reverted := h.copy()
		h.grow(t, w, 2)

		elsewhere, _ := newStore(t)
		running := reverted.writer(t, store, "k")
		for range 4 { // the log is first shorter than the archive, then equal and then longer
			for _, w := range []*Writer{running, reverted.writer(t, store, "k")} {
				if err := w.Write(t.Context(), reverted.st); !errors.Is(err, ErrForked) {
					t.Fatalf("at index %d: %v", reverted.st.Index, err)
				}
			}
			reverted.grow(t, reverted.writer(t, elsewhere, "k"), 1)
			time.Sleep(ScrubPeriod)
		}
		reverted.floor = reverted.st.Index - 1
		if err := running.Write(t.Context(), reverted.st); !errors.Is(err, ErrForked) {
			t.Fatalf("after a compaction of the log: %v", err)
		}
		h.checkRestores(t, store)

		// A new writer cannot tell whose history the archive is, so it must not add a journal.
		reverted.floor = h.st.Index
		reverted.grow(t, reverted.writer(t, store, "k"), 1)
		reverted.checkRestores(t, store)
	})
}

// Two writers may extend the same object before either notices the other.
func TestConcurrentWriters(t *testing.T) {
	for _, sameLog := range []bool{true, false} {
		t.Run(fmt.Sprint("same log: ", sameLog), func(t *testing.T) {
			store, _ := newStore(t)
			a := newHistory(t, "c1")
			first := a.writer(t, store, "k")
			a.grow(t, first, 2)
			b := a
			if !sameLog {
				b = a.copy()
			}
			second := b.writer(t, store, "k")
			if err := second.Scrub(t.Context()); err != nil {
				t.Fatal(err)
			}
			a.grow(t, first, 1)
			b.grow(t, second, 2)
			err := first.scrubNow(t.Context())
			if errors.Is(err, ErrForked) == sameLog {
				t.Errorf("the scrub returned %v", err)
			}
			if sameLog {
				a.checkRestores(t, store)
			} else {
				checkStops(t, store, ErrForked, b.st.Index, a.st.Index)
			}
		})
	}
}

func TestSeveralTimelines(t *testing.T) {
	store, dir := newStore(t)
	a, b := newHistory(t, "a"), newHistory(t, "b")
	w := a.writer(t, store, "k")
	a.grow(t, w, 1)
	b.grow(t, b.writer(t, store, "k"), 2)
	checkStops(t, store, errSeveralClusters, a.st.Index, b.st.Index)

	// The hash ties an object to its timeline.
	if err := os.Rename(filepath.Join(dir, "state/a"), filepath.Join(dir, "state/c")); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(t.Context(), store, "c", "k"); !errors.Is(err, ErrDamaged) {
		t.Errorf("reading a renamed timeline: %v", err)
	}
}
