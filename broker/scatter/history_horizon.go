package scatter

import (
	"math"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// applyHorizon clamps the open time ranges of a temporal leaf to the retained history. It rejects
// explicit requests for expired history, which would return incomplete results. st is the state
// used for routing.
func (r *runner) applyHorizon(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (*plan.Leaf, error) {
	if leaf.Temporal.System.Expired {
		return leaf, nil
	}
	table := st.Tables[leaf.Table.ID]
	if table == nil { // routing reports that the table has been dropped
		return leaf, nil
	}
	h := table.Horizon()
	if h == nil {
		return leaf, nil
	}
	t := *leaf.Temporal
	if c := t.Clauses.System; c != nil && c.PerRow {
		// In this as-of join, each probe row supplies its own system time. The plan checks these
		// times against the oldest commit that was retained when the statement started. That check
		// is insufficient if more history has expired since.
		if then, ok := c.To.Expr.(*plan.Const); !ok || uint64(then.Value.I) < h.Commit {
			return nil, sqlerr.New(sqlerr.HistoryExpired, "the history of table %q before commit %d expired during the query", leaf.Table.Name, h.Commit).
				WithHint("Run the statement again.")
		}
	}
	known, err := retainedValidTime(ctx, leaf, r.s.view.State(), h, &t.System)
	if err != nil {
		return nil, err
	}
	if !t.System.AsOf {
		t.Base = h.Commit
	}
	switch {
	case known == plan.Always:
	case t.Valid == plan.Always:
		t.Known, t.Valid = known, known
	case t.Valid.From < known.From || t.Valid.From >= known.To || !t.Valid.AsOf && t.Valid.To > known.To:
		typ := leaf.Table.ValidType()
		return nil, sqlerr.New(sqlerr.HistoryExpired, "the history of table %q has expired for the requested valid time", leaf.Table.Name).
			WithDetail("At the requested commit, only valid time from %s to %s is retained.", validText(ctx, typ, known.From), validText(ctx, typ, known.To))
	default:
		t.Known = known
	}
	if !t.System.AsOf || known != plan.Always {
		r.noteClamped(leaf.Table.ID)
	}
	out := *leaf
	out.Temporal = &t
	return &out, nil
}

// noteClamped records that the table's history retention may have removed row versions from the
// result or shortened their periods.
func (r *runner) noteClamped(table uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.clamped, table) {
		r.clamped = append(r.clamped, table)
	}
}

// retainedValidTime returns the range of valid time that the table still retains at the commits in
// asked, or an error if these commits have expired. If asked has no lower bound, it is changed to
// start at the retention horizon h.
func retainedValidTime(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, asked *plan.TimeSpan) (plan.TimeSpan, error) {
	known := plan.Always
	if !asked.AsOf {
		if _, kept := clusterstate.Retains(h, uint64(asked.From)); kept && asked.Changes &&
			!leaf.Temporal.Clauses.System.Current && uint64(asked.From) < h.Commit {
			// This is a DIFF whose start commit is older than the retention horizon, but is kept
			// readable by a tag. The individual changes between that commit and the horizon have
			// expired, so start at the horizon.
			//
			// This does not apply if the plan computes its result from the changes instead of from
			// the table's contents at the two commits (System.Current). Such a plan needs changes
			// that have expired during the query, so the check below fails.
			asked.From = min(int64(h.Commit), asked.To-1)
			return known, nil
		}
		if asked.From == 0 && !asked.Changes {
			asked.From = min(int64(h.Commit), asked.To-1)
		}
		if uint64(asked.From) < h.Commit {
			return known, expiredError(leaf, st, h, uint64(asked.From))
		}
		if h.HasValid {
			known.From = h.Valid
		}
		return known, nil
	}
	commits := []int64{asked.From}
	if asked.To > 0 {
		commits = append(commits, asked.To-1)
	}
	for _, c := range commits {
		from, ok := clusterstate.Retains(h, uint64(c))
		span := plan.TimeSpan{From: from, To: math.MaxInt64}
		if !ok {
			span, ok = heldAt(ctx, leaf, st, h, uint64(c))
		}
		if !ok {
			return known, expiredError(leaf, st, h, uint64(c))
		}
		known.From, known.To = max(known.From, span.From), min(known.To, span.To)
	}
	return known, nil
}

// expiredError returns the error for a read of a commit before the horizon.
func expiredError(leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, commit uint64) error {
	at := time.UnixMicro(st.CommitMicros(h.Commit)).UTC().Format(time.RFC3339)
	return sqlerr.New(sqlerr.HistoryExpired,
		"the history of table %q as of commit %d has expired: the earliest readable commit is %d (%s)",
		leaf.Table.Name, commit, h.Commit, at).
		WithHint("RETAIN SYSTEM_TIME sets how long history is retained. Use tags or holds to retain individual versions.")
}

// heldAt returns the range of valid time that a legal hold retains at an otherwise expired commit.
// A hold with a WHERE condition retains only the matching keys, so it counts only if the scan's
// filter implies that condition.
func heldAt(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, commit uint64) (plan.TimeSpan, bool) {
	for _, p := range h.Pins {
		_, hold := clusterstate.ParseTagOrHold(st.Objects[p.Hold])
		if hold == nil || commit < p.From || commit > p.To {
			continue
		}
		if hold.Where != "" {
			cond, err := compiler.FilteredLeafOf(ctx, leaf.Table, hold.Where)
			if err != nil || cond == nil || !leaf.ImpliesFilterOf(cond) {
				continue
			}
		}
		span := plan.Always
		if p.HasValid {
			span.From = p.Valid
		}
		if hold.ValidFrom != nil {
			span.From = max(span.From, *hold.ValidFrom)
		}
		if hold.ValidTo != nil {
			span.To = *hold.ValidTo
		}
		return span, span.From < span.To
	}
	return plan.TimeSpan{}, false
}

// validText formats a valid time for messages.
func validText(ctx *fn.Context, t schema.Type, at int64) string {
	switch at {
	case math.MinInt64:
		return "-infinity"
	case math.MaxInt64:
		return "infinity"
	}
	return textio.FormatValue(ctx, column.IntValue(t, at))
}
