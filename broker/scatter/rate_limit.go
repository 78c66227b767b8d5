package scatter

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// quotas enforces per-table limits on queries per second. Each broker admits an equal share of the
// limit.
type quotas struct {
	// brokers returns the number of live brokers; nil means one.
	brokers func() int

	mu sync.Mutex
	m  map[uint32]*bucket
}

// bucket is a token bucket with a burst of one second.
type bucket struct {
	left float64
	at   time.Time
}

// take charges one query against the rate limit of table t, or returns an error if the limit is
// exceeded.
func (q *quotas) take(t *schema.Table) error {
	n := 1
	if q.brokers != nil {
		n = max(q.brokers(), 1)
	}
	limit := t.Config.Quota.QueriesPerSecond
	if q.passes(t.ID, limit/float64(n)) {
		return nil
	}
	return sqlerr.QuotaExceeded("table %q has exceeded its quota of %g queries per second", t.Name, limit).
		WithHint("Retry later, or raise quota.maxQueriesPerSecond in the table config.")
}

func (q *quotas) passes(table uint32, rate float64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, most := time.Now(), max(rate, 1)
	b := q.m[table]
	if b == nil {
		if q.m == nil {
			q.m = map[uint32]*bucket{}
		}
		b = &bucket{left: most}
		q.m[table] = b
	} else {
		b.left = min(b.left+rate*now.Sub(b.at).Seconds(), most)
	}
	b.at = now
	if b.left < 1 {
		return false
	}
	b.left--
	return true
}
