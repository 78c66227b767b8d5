package exec

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Planning a filter searches dictionaries and indexes, which can take temporary memory in proportion to the segment.
// That memory is charged only by estimates, and planning holds no CPU slot. Each user therefore has a fixed number of
// planning slots, so that the error of an estimate is not multiplied by the number of connections.

// planningSlots returns the number of planning slots of each user. It exceeds the number of cores, so that
// a few expensive filters do not make the same user's small queries wait.
func planningSlots() int { return 2 * resource.Cores() }

// planningTurnTime is how long a goroutine keeps its planning slot between segments. A cheap filter thus waits once,
// and not once for each segment.
const planningTurnTime = 10 * time.Millisecond

// needsPlanningSlot reports whether planning may search a segment on behalf of a user. Internal work has its own limits.
func (q *query) needsPlanningSlot() bool {
	return q.cpuUsage.User != "" && (q.Leaf.Filter != nil || q.joins != nil || q.vectors.First != nil)
}

// planningTurn is one goroutine's use of a planning slot. The zero value holds no slot.
type planningTurn struct {
	release func()
	started time.Time
}

// begin waits for a slot before a segment is planned, unless the current turn has time left.
// It does nothing if t is nil.
func (t *planningTurn) begin(q *query) (err error) {
	if t == nil || !q.needsPlanningSlot() || t.release != nil && time.Since(t.started) < planningTurnTime {
		return nil
	}
	t.end()
	if t.release, err = q.e.planning.Acquire(q.Ctx, q.cpuUsage.User, 1); err != nil {
		return q.Ctx.Canceled()
	}
	t.started = time.Now()
	return nil
}

// end releases the slot, if the turn has one.
func (t *planningTurn) end() {
	if t.release != nil {
		t.release()
		t.release = nil
	}
}
