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

// QueryStat holds cumulative statistics for all statements that share a fingerprint, that is,
// differ only in their constants.
type QueryStat struct {
	// Shape is the statement without its constants.
	Shape         string
	Calls, Errors int64
	// Rows counts the rows sent to clients, and Values counts the values that servers read.
	Rows, Values int64
	// Total is the elapsed time. Work is the time spent by the servers' workers.
	Total, Work time.Duration
	// P50 and P99 are latency percentiles, rounded up to a histogram bucket.
	P50, P99 time.Duration
	// PeakBytes is the most memory that one call held on servers.
	PeakBytes   int64
	First, Last time.Time
}

// QueryStats returns statistics by fingerprint, the most expensive first.
func (e *Engine) QueryStats() []QueryStat { return e.log.stats() }

// maxFingerprints bounds the number of fingerprints with statistics.
const maxFingerprints = 2000

// queryLog aggregates finished statements by fingerprint.
type queryLog struct {
	mu     sync.Mutex
	shapes map[string]*loggedShape
}

type loggedShape struct {
	QueryStat
	times histogram
}

func (l *queryLog) add(shape string, now time.Time, took time.Duration, rows int64, st *leaf.Stats, failed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.shapes[shape]
	if s == nil {
		if len(l.shapes) >= maxFingerprints {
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

// evictOldest evicts the least recently used tenth of the fingerprints.
func (l *queryLog) evictOldest() {
	all := make([]*loggedShape, 0, len(l.shapes))
	for _, s := range l.shapes {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *loggedShape) int { return a.Last.Compare(b.Last) })
	for _, s := range all[:maxFingerprints/10] {
		delete(l.shapes, s.Shape)
	}
}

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

// histogram counts durations in µs, with four buckets for each power of two.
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

// quantile returns the upper bound of the bucket that contains quantile q.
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
