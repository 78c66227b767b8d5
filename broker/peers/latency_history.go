package peers

import (
	"maps"
	"math/bits"
	"sync"
	"time"
)

const (
	// historySteps is the number of buckets per power of two.
	historySteps = 4
	// historyFrom is the upper bound of the first bucket.
	historyFrom    = 32 * time.Microsecond
	historyBuckets = 26 * historySteps // covers latencies of up to about half an hour
	// historyDecayAt is the sample count at which all buckets are halved.
	historyDecayAt = 1024
	// historyRefresh is the number of new samples after which percentiles are recomputed.
	historyRefresh = 16
)

// history is an exponentially decaying latency histogram. It is safe for concurrent use.
type history struct {
	mu      sync.Mutex
	n       uint32
	buckets [historyBuckets]uint32
	fresh   int // samples added since the cached percentiles were computed
	cached  percentiles
	active  bool // a sample was added since the last call of takeActive
}

type percentiles struct {
	n             uint32 // number of latency samples behind the percentiles
	p25, p50, p99 time.Duration
}

// bucketOf returns the log-linear bucket of d.
func bucketOf(d time.Duration) int {
	x := uint64(max(d, 0) / (historyFrom / historySteps))
	if x < historySteps {
		return 0
	}
	// octave is the power-of-two range that contains x: 0 for 4 to 7, 1 for 8 to 15, and so on.
	octave := bits.Len64(x) - 3
	step := int(x>>octave) - historySteps
	return min(octave*historySteps+step+1, historyBuckets-1)
}

// bucketEnd returns the upper bound of a bucket.
func bucketEnd(i int) time.Duration {
	if i == 0 {
		return historyFrom
	}
	octave, step := (i-1)/historySteps, (i-1)%historySteps
	return (historyFrom / historySteps) * time.Duration((historySteps+step+1)<<octave)
}

func (h *history) add(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.buckets[bucketOf(d)]++
	h.n++
	h.fresh++
	h.active = true
	if h.n >= historyDecayAt {
		h.n = 0
		for i := range h.buckets {
			h.buckets[i] /= 2
			h.n += h.buckets[i]
		}
	}
}

// takeActive reports whether a sample was added since its last call.
func (h *history) takeActive() (active bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	active, h.active = h.active, false
	return active
}

func (h *history) percentiles() percentiles {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fresh >= historyRefresh || h.fresh > 0 && h.n <= 4*historyRefresh {
		h.fresh = 0
		h.cached = percentiles{h.n, h.quantile(h.n / 4), h.quantile(h.n / 2), h.quantile(h.n - 1 - h.n/100)}
	}
	return h.cached
}

// quantile returns the upper bound of the bucket that contains the sample with the given zero-based
// rank.
func (h *history) quantile(before uint32) time.Duration {
	for i, n := range h.buckets {
		if n > before {
			return bucketEnd(i)
		}
		before -= n
	}
	return 0
}

// Kind groups requests with comparable latency: those on the same table with a similar row count.
type Kind struct {
	Table uint32
	// Size is about the base-4 logarithm of the sealed row count. Aggregate distinguishes
	// aggregations from row scans.
	Size      uint8
	Aggregate bool
}

// KindOf classifies a request.
func KindOf(table uint32, rows int64, aggregate bool) Kind {
	return Kind{table, uint8(bits.Len64(uint64(rows)) / 2), aggregate}
}

// maxKinds limits the number of latency histograms, and thereby their memory. When it is reached,
// all histograms are discarded.
const maxKinds = 20_000

// kindSweepInterval is how often the histograms without new samples, such as those of dropped tables, are discarded.
const kindSweepInterval = 24 * time.Hour

// kinds holds a latency history per Kind.
type kinds struct {
	mu    sync.RWMutex
	m     map[Kind]*history
	swept time.Time
}

func (k *kinds) of(kind Kind) *history {
	k.mu.RLock()
	h := k.m[kind]
	k.mu.RUnlock()
	if h != nil {
		return h
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if h = k.m[kind]; h != nil {
		return h
	}
	if time.Since(k.swept) > kindSweepInterval {
		k.swept = time.Now()
		maps.DeleteFunc(k.m, func(_ Kind, h *history) bool { return !h.takeActive() })
	}
	if k.m == nil || len(k.m) >= maxKinds {
		k.m = map[Kind]*history{}
	}
	h = &history{}
	k.m[kind] = h
	return h
}
