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

// closedTime tracks the closed timestamp: the system time up to which this broker knows every
// commit, and at or before which no new commit can appear.
type closedTime struct {
	close  func(ctx context.Context, micros int64) error // set by CloseTimeWith; nil if there is no controller
	micros atomic.Int64
}

// CloseTimeWith sets the function that makes reads at a past timestamp repeatable (see closedTime).
// f must block until the broker knows all commits with a timestamp up to micros and no further such
// commit can appear. CloseTimeWith must be called before the first query.
func (s *Scatter) CloseTimeWith(f func(ctx context.Context, micros int64) error) {
	s.closedTime.close = f
}

// await blocks until the broker knows every commit that will ever have a timestamp up to at. at
// must not be later than now. Both are Unix microseconds.
func (c *closedTime) await(ctx context.Context, at, now int64) error {
	if c.close == nil || at <= c.micros.Load() {
		return nil
	}
	if err := c.close(ctx, now); err != nil {
		return err
	}
	// This may overwrite a later value from a concurrent call, which only causes an extra call to
	// the controllers.
	c.micros.Store(now)
	return nil
}

// includePastCommits makes reads at a past timestamp repeatable. It waits until the broker knows
// all commits up to the timestamps in the time clause c. If the cluster state that the statement
// started with lacks some of these commits, it switches tr to a newer state and returns true.
func (s *Scatter) includePastCommits(tr *timeResolver, c *plan.TimeClause) (advanced bool, err error) {
	now := time.Now().UnixMicro()
	at, err := tr.latestTimestamp(c, now)
	// Commit timestamps increase, so if a commit after at is already known, no earlier commit can
	// be missing.
	if err != nil || at == math.MinInt64 || tr.st.CommitAt(at) < tr.st.Head() {
		return false, err
	}
	if err := s.closedTime.await(tr.ctx, at, now); err != nil {
		return false, err
	}
	st := s.view.State()
	commit := st.CommitAt(at)
	if commit <= tr.now {
		return false, nil
	}
	tr.st, tr.now = st, commit
	return true, nil
}

// latestTimestamp returns the latest timestamp in the time clause c that is not after now, or
// math.MinInt64 if there is none. Future timestamps are ignored, because they refer to the latest
// commit and cannot be made repeatable.
func (tr *timeResolver) latestTimestamp(c *plan.TimeClause, now int64) (int64, error) {
	if c.PerRow && c.From.Kind == sql.PointTime {
		return min(tr.ctx.NowMicros, now), nil
	}
	latest := int64(math.MinInt64)
	for _, p := range []plan.TimePoint{c.From, c.To} {
		if p.Kind != sql.PointTime || p.Expr == nil {
			continue
		}
		at, err := tr.value(p, schema.TimestampTZ)
		if err != nil {
			return 0, err
		}
		if at <= now {
			latest = max(latest, at)
		}
	}
	return latest, nil
}
