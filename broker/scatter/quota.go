package scatter

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// quotas bound how many queries a second read each table. The quota of a table is that
// of all brokers together: each lets its equal part through.
type quotas struct {
	// brokers returns how many there are; nil means one.
	brokers func() int

	mu sync.Mutex
	m  map[uint32]*bucket
}

// bucket fills by the rate of a quota, up to what comes in a second.
type bucket struct {
	left float64
	at   time.Time
}

// take lets one query at a table that has a quota through, or refuses it.
func (q *quotas) take(t *schema.Table) error {
	n := 1
	if q.brokers != nil {
		n = max(q.brokers(), 1)
	}
	limit := t.Config.Quota.QueriesPerSecond
	if q.passes(t.ID, limit/float64(n)) {
		return nil
	}
	err := sqlerr.New(sqlerr.ConfigLimitExceeded, "table %q has exceeded its quota of %g queries per second", t.Name, limit).
		WithHint("Retry later, or raise quota.maxQueriesPerSecond in the table config.")
	err.Err = sqlerr.ErrQuota
	return err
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
