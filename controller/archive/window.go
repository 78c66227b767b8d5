package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Span is a period in which a cluster can be restored to any time. It includes both ends.
type Span struct {
	Cluster string
	// To is zero if the span ends with the latest archived state, which stands for all later times.
	From, To time.Time
}

func (s Span) contains(at time.Time) bool {
	return !at.Before(s.From) && (s.To.IsZero() || !at.After(s.To))
}

// TimeError is returned by ReadAt for a time that cannot be restored.
type TimeError struct {
	At     time.Time
	Reason string
	// Spans are the times that can be restored, oldest first within each timeline.
	Spans []Span
}

// Error implements error.
func (e *TimeError) Error() string {
	lines := []string{fmt.Sprintf("cannot restore to %s: %s", formatTime(e.At), e.Reason), "These times can be restored:"}
	for _, s := range e.Spans {
		to := "its latest state"
		if !s.To.IsZero() {
			to = formatTime(s.To)
		}
		lines = append(lines, fmt.Sprintf("  cluster %s, from %s to %s", s.Cluster, formatTime(s.From), to))
	}
	if len(e.Spans) == 0 {
		lines = append(lines, "  none")
	}
	return strings.Join(lines, "\n")
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// Past is a cluster's state at an earlier time.
type Past struct {
	State *state.State
	// Position is that of the last command in State. It has no Term.
	Position Position
	// Latest is the position of the latest archived state.
	Latest Position
}

// ReadAt restores the state that a cluster had at a time in its restore window, which ends at now,
// without the rows that were erased since. cluster may be "" if the store holds only one. See TimeError.
func ReadAt(ctx context.Context, store objstore.Store, cluster string, at, now time.Time, clusterSecret string) (*Past, error) {
	r, err := newReader(ctx, store, "", clusterSecret)
	if err != nil {
		return nil, err
	}
	if cluster == "" && len(r.clusters) == 1 {
		cluster = r.clusters[0]
	}
	refusal := &TimeError{At: at, Reason: "the deep store contains the state of several clusters; specify one with --cluster"}
	var chosen *window
	if cluster != "" || len(r.clusters) == 0 {
		if chosen, err = r.openWindow(ctx, cluster, clusterSecret); err != nil {
			return nil, err
		}
		var past *Past
		chosen.start, chosen.tooEarly = chosen.latest.EarliestRestore(now, at)
		if past, refusal.Reason, err = chosen.read(ctx, at); err != nil {
			return nil, err
		} else if past != nil {
			past.State, err = past.State.WithErasures(chosen.latest, at)
			return past, err
		}
	}
	// Name the times of all timelines, because an earlier restore has left the older times to another.
	for _, id := range r.clusters {
		w := chosen
		if id != cluster {
			if w, err = r.openWindow(ctx, id, clusterSecret); err != nil {
				continue // asking for this cluster reports the error
			}
		}
		w.start, _ = w.latest.EarliestRestore(now, now)
		refusal.Spans = append(refusal.Spans, w.spans()...)
	}
	return nil, refusal
}

// ReadOldest returns the oldest state that a restore to start or to a later time can produce. Its
// credentials are not decrypted.
func ReadOldest(ctx context.Context, store objstore.Store, cluster string, start time.Time) (*state.State, error) {
	r, err := newReader(ctx, store, cluster, "")
	if err != nil {
		return nil, err
	}
	w := &window{reader: r, cluster: cluster, start: start}
	if err := w.list(ctx); err != nil {
		return nil, err
	}
	for {
		spans := w.spans()
		if len(spans) == 0 {
			return nil, fmt.Errorf("the archive has no intact state since %s", formatTime(start))
		}
		if past, _, err := w.read(ctx, spans[0].From); err != nil {
			return nil, err
		} else if past != nil {
			return past.State, nil
		}
	}
}

// window is the part of a timeline that can be restored by time.
type window struct {
	*reader
	cluster string
	start   time.Time
	objects timeline // without those that are known to be damaged
	head    *object  // may be damaged

	// latest is the newest intact state, and tooEarly explains start. Only ReadAt uses them.
	latest   *state.State
	tooEarly string
}

// openWindow lists a timeline, and reads its latest state, which tells where the window starts.
func (r *reader) openWindow(ctx context.Context, cluster, clusterSecret string) (*window, error) {
	// List first, so that the latest state knows every erasure that has affected the listed objects.
	w := &window{reader: r, cluster: cluster}
	if err := w.list(ctx); err != nil {
		return nil, err
	}
	latest, _, err := ReadPoint(ctx, r.store, cluster, "", clusterSecret)
	// The times before a hole can still be restored.
	if ambiguous := (*AmbiguousError)(nil); errors.Is(err, ErrDamaged) && errors.As(err, &ambiguous) && len(ambiguous.Points) > 0 {
		latest, _, err = ReadPoint(ctx, r.store, cluster, ambiguous.Points[0].ID, clusterSecret)
	}
	if err != nil {
		return nil, err
	}
	w.latest = latest
	return w, nil
}

func (w *window) list(ctx context.Context) (err error) {
	if w.objects, err = list(ctx, w.store, w.cluster); err != nil {
		return err
	}
	w.head = w.objects.head()
	for hash, o := range w.objects {
		if !HasSize(o.stored, o.bytes) {
			delete(w.objects, hash)
		}
	}
	return nil
}

// link is an object together with the times that the chain up to it can restore.
type link struct {
	*object
	span Span
}

// links returns the objects that restore any time of the window, oldest first.
func (w *window) links() (links []link) {
	// from holds the earliest time of each object that can be reached from a snapshot. It is zero if
	// the chain has had no exact timestamp so far.
	from := map[string]time.Time{}
	for _, o := range w.objects.oldestFirst() {
		since, reached := from[o.parent]
		if o.snapshot {
			since = time.Time{}
		} else if !reached {
			continue
		}
		if since.IsZero() && o.exact() {
			since = o.Time
		}
		from[o.hash] = since
		span := Span{Cluster: w.cluster, From: since, To: o.Time}
		if o == w.head {
			span.To = time.Time{}
		}
		if span.From.Before(w.start) {
			span.From = w.start
		}
		if !since.IsZero() && span.contains(span.From) {
			links = append(links, link{o, span})
		}
	}
	return links
}

// spans returns the times that can be restored, oldest first.
func (w *window) spans() (spans []Span) {
	links := w.links()
	slices.SortStableFunc(links, func(a, b link) int { return a.span.From.Compare(b.span.From) })
	for _, l := range links {
		if n := len(spans) - 1; n < 0 || !spans[n].contains(l.span.From) {
			spans = append(spans, l.span)
		} else if l.span.contains(spans[n].To) && !spans[n].To.IsZero() {
			spans[n].To = l.span.To
		}
	}
	return spans
}

// read restores the state at a time, or returns the reason why that is impossible.
func (w *window) read(ctx context.Context, at time.Time) (past *Past, reason string, err error) {
	if at.Before(w.start) {
		return nil, w.tooEarly, nil
	}
	for {
		links := w.links()
		i := slices.IndexFunc(links, func(l link) bool { return l.span.contains(at) })
		if i < 0 {
			return nil, "the archive of cluster " + w.cluster + " does not cover the time", nil
		}
		chain, err := w.objects.chain(links[i].object)
		if err != nil {
			return nil, "", err
		}
		last, passed := chain[0].Time, false
		st, err := w.apply(ctx, chain, func(cmd *pb.Command) bool {
			if passed = passed || cmd.TimeMicros > at.UnixMicro(); !passed {
				last = time.UnixMicro(cmd.TimeMicros)
			}
			return !passed
		})
		if err == nil {
			return &Past{State: st, Position: Position{Index: st.Index, Time: last}, Latest: w.head.Position}, "", nil
		}
		if !errors.Is(err, ErrDamaged) || !w.dropDamaged(ctx, chain) {
			return nil, "", err
		}
	}
}

// dropDamaged removes the first damaged object of a chain from the window, and reports whether it has
// found one.
func (w *window) dropDamaged(ctx context.Context, chain []*object) bool {
	for _, o := range chain {
		if errors.Is(o.get(ctx, w.store, nil), ErrDamaged) {
			delete(w.objects, o.hash)
			return true
		}
	}
	return false
}
