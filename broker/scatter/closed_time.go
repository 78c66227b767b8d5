package scatter

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// closedTime tracks the system time up to which this broker knows all commits, including those that
// were still being proposed at that time.
type closedTime struct {
	close  func(ctx context.Context, micros int64) error // nil if there is no controller
	micros atomic.Int64
}

// CloseTimeWith sets the function that waits until the view has every commit that will ever have a
// timestamp up to micros. It must be called before the first query.
func (s *Scatter) CloseTimeWith(f func(ctx context.Context, micros int64) error) {
	s.closedTime.close = f
}

// await returns when system time is closed up to at, which is not after now.
func (c *closedTime) await(ctx context.Context, at, now int64) error {
	if c.close == nil || at <= c.micros.Load() {
		return nil
	}
	if err := c.close(ctx, now); err != nil {
		return err
	}
	c.micros.Store(now) // overwriting a later value only costs another barrier
	return nil
}

// includePastCommits makes m resolve the past timestamps of a clause as every later statement will.
// It reports whether that takes commits that the statement's pinned state lacks.
func (s *Scatter) includePastCommits(m *timeResolver, c *plan.TimeClause) (advanced bool, err error) {
	now := time.Now().UnixMicro()
	at, err := m.latestTimestamp(c, now)
	if err != nil || at == math.MinInt64 || m.st.CommitAt(at) < m.st.Head() { // commit timestamps increase
		return false, err
	}
	if err := s.closedTime.await(m.ctx, at, now); err != nil {
		return false, err
	}
	st := s.view.State()
	commit := st.CommitAt(at)
	if commit <= m.now {
		return false, nil
	}
	m.st, m.now = st, commit
	return true, nil
}

// latestTimestamp returns the latest timestamp of a clause that is not after now, or math.MinInt64 if
// there is none. A future timestamp means the latest commit and is not repeatable.
func (m *timeResolver) latestTimestamp(c *plan.TimeClause, now int64) (int64, error) {
	if c.PerRow && c.From.Kind == sql.PointTime {
		return min(m.ctx.NowMicros, now), nil
	}
	latest := int64(math.MinInt64)
	for _, p := range []plan.TimePoint{c.From, c.To} {
		if p.Kind != sql.PointTime || p.Expr == nil {
			continue
		}
		at, err := m.value(p, schema.TimestampTZ)
		if err != nil {
			return 0, err
		}
		if at <= now {
			latest = max(latest, at)
		}
	}
	return latest, nil
}
