package session

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
)

// QueryStat is what statements of one shape cost since the engine began, or
// since it last forgot them.
type QueryStat struct {
	// Shape is the statement without its constants.
	Shape         string
	Calls, Errors int64
	// Rows were sent to clients; Values were read by servers.
	Rows, Values int64
	// Total is the time that clients waited, Work that of servers' workers.
	Total, Work time.Duration
	// P50 and P99 bound the time of that share of calls, by a fifth too high at
	// most.
	P50, P99 time.Duration
	// PeakBytes is the most memory that one call held on servers.
	PeakBytes   int64
	First, Last time.Time
}

// QueryStats returns what statements cost by their shape, the dearest first.
func (e *Engine) QueryStats() []QueryStat { return e.log.stats() }

// maxShapes bounds the shapes that are kept; the one that was not asked for the
// longest goes first.
const maxShapes = 2000

// queryLog adds up finished statements by shape.
type queryLog struct {
	mu     sync.Mutex
	shapes map[string]*loggedShape
}

type loggedShape struct {
	QueryStat
	times histogram
}

// add counts a finished statement of a shape.
func (l *queryLog) add(shape string, now time.Time, took time.Duration, rows int64, st *leaf.Stats, failed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.shapes[shape]
	if s == nil {
		if len(l.shapes) >= maxShapes {
			l.evictOldest()
		}
		s = &loggedShape{QueryStat: QueryStat{Shape: shape, First: now}}
		if l.shapes == nil {
			l.shapes = map[string]*loggedShape{}
		}
		l.shapes[shape] = s
	}
	s.Calls++
	if failed {
		s.Errors++
	}
	s.Rows += rows
	s.Values += st.EntriesScannedInFilter + st.EntriesScannedPostFilter
	s.Total += took
	s.Work += st.Work
	s.PeakBytes = max(s.PeakBytes, st.PeakBytes)
	s.Last = now
	s.times.add(took)
}

// evictOldest drops a tenth of the shapes, those that were last asked for long
// ago.
func (l *queryLog) evictOldest() {
	all := make([]*loggedShape, 0, len(l.shapes))
	for _, s := range l.shapes {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *loggedShape) int { return a.Last.Compare(b.Last) })
	for _, s := range all[:maxShapes/10] {
		delete(l.shapes, s.Shape)
	}
}

// stats returns the shapes, the dearest first.
func (l *queryLog) stats() []QueryStat {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]QueryStat, 0, len(l.shapes))
	for _, s := range l.shapes {
		q := s.QueryStat
		q.P50, q.P99 = min(s.times.quantile(0.5), s.Total), min(s.times.quantile(0.99), s.Total)
		out = append(out, q)
	}
	slices.SortFunc(out, func(a, b QueryStat) int { return cmp.Or(cmp.Compare(b.Work, a.Work), cmp.Compare(b.Total, a.Total)) })
	return out
}

// histogram counts durations in steps of a quarter of a power of two of µs.
type histogram [4 * 40]uint32

func (h *histogram) add(d time.Duration) {
	us := max(uint64(max(d.Microseconds(), 0)), 1)
	whole := bits.Len64(us) - 1
	quarter := 0
	if whole >= 2 {
		quarter = int(us>>(whole-2)) & 3
	}
	if i := min(4*whole+quarter, len(h)-1); h[i] < math.MaxUint32 {
		h[i]++
	}
}

// quantile returns the upper end of the step that holds the share q.
func (h *histogram) quantile(q float64) time.Duration {
	var n, seen uint64
	for _, c := range h {
		n += uint64(c)
	}
	want := uint64(math.Ceil(q * float64(n)))
	for i, c := range h {
		if seen += uint64(c); seen >= want && n > 0 {
			whole, quarter := i/4, i%4
			return time.Duration(math.Ldexp(1+float64(quarter+1)/4, whole)) * time.Microsecond
		}
	}
	return 0
}
