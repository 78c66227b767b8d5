package scatter

import (
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// remembered returns the leaf of a temporal table with what it asks for cut to what the table still knows, and
// refuses what it has forgotten: no answer lacks a part. st is the state by which its segments are found.
func (r *runner) remembered(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (*plan.Leaf, error) {
	if leaf.Temporal == nil || leaf.Temporal.System.Forgotten {
		return leaf, nil
	}
	table := st.Tables[leaf.Table.ID]
	h := table.Horizon()
	if h == nil {
		return leaf, nil
	}
	t := *leaf.Temporal
	if c := t.Asked.System; c != nil && c.PerRow {
		// The rows of the other side are held against the horizon of when the statement began (plan, mustRemember).
		if then, ok := c.To.Expr.(*plan.Const); !ok || uint64(then.Value.I) < h.Commit {
			return nil, sqlerr.New(sqlerr.PastForgotten, "the history of table %q before commit %d expired during the query", leaf.Table.Name, h.Commit).
				WithHint("Run the statement again.")
		}
	}
	known, err := knownAt(ctx, leaf, r.s.view.State(), h, &t.System)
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
		return nil, sqlerr.New(sqlerr.PastForgotten, "the history of table %q has expired for the requested valid time", leaf.Table.Name).
			WithDetail("At the requested commit, only valid time from %s to %s is retained.", validText(ctx, typ, known.From), validText(ctx, typ, known.To))
	default:
		t.Known = known
	}
	out := *leaf
	out.Temporal = &t
	return &out, nil
}

// knownAt returns the valid time that a table knows at the commits that are asked for, and has a range that
// begins with the table begin at its horizon.
func knownAt(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, asked *plan.TimeSpan) (plan.TimeSpan, error) {
	known := plan.Always
	if !asked.AsOf {
		if _, kept := api.Retains(h, uint64(asked.From)); kept && asked.Changes && !leaf.Temporal.Asked.System.Current && uint64(asked.From) < h.Commit {
			// What DIFF compares with a state that a tag keeps. What happened between it and the horizon is forgotten. Where
			// the changes stand for the states, the table has forgotten them just now.
			asked.From = min(int64(h.Commit), asked.To-1)
			return known, nil
		}
		if asked.From == 0 && !asked.Changes {
			asked.From = min(int64(h.Commit), asked.To-1)
		}
		if uint64(asked.From) < h.Commit {
			return known, forgotten(leaf, st, h, uint64(asked.From))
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
		from, ok := api.Retains(h, uint64(c))
		span := plan.TimeSpan{From: from, To: math.MaxInt64}
		if !ok {
			span, ok = heldAt(ctx, leaf, st, h, uint64(c))
		}
		if !ok {
			return known, forgotten(leaf, st, h, uint64(c))
		}
		known.From, known.To = max(known.From, span.From), min(known.To, span.To)
	}
	return known, nil
}

// forgotten is the error of who asks for a commit before the horizon.
func forgotten(leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, commit uint64) error {
	at := time.UnixMicro(st.CommitMicros(h.Commit)).UTC().Format(time.RFC3339)
	return sqlerr.New(sqlerr.PastForgotten, "the history of table %q as of commit %d has expired: the earliest readable commit is %d (%s)", leaf.Table.Name, commit, h.Commit, at).
		WithHint("RETAIN SYSTEM_TIME sets how long history is retained. Use tags or holds to retain individual versions.")
}

// heldAt returns the valid time that a hold keeps of the keys that a leaf reads, as of a commit before the
// horizon. The leaf must say the condition of the hold: of other keys nothing is known.
func heldAt(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State, h *pb.Horizon, commit uint64) (plan.TimeSpan, bool) {
	for _, p := range h.Pins {
		_, hold := api.Names(st.Objects[p.Hold])
		if hold == nil || commit < p.From || commit > p.To {
			continue
		}
		if hold.Where != "" {
			cond, err := plan.FilteredLeafOf(ctx, leaf.Table, hold.Where)
			if err != nil || cond == nil || !leaf.Demands(cond) {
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

// validText is a moment of valid time for people.
func validText(ctx *fn.Context, t schema.Type, at int64) string {
	switch at {
	case math.MinInt64:
		return "-infinity"
	case math.MaxInt64:
		return "infinity"
	}
	return textio.FormatValue(ctx, column.IntValue(t, at))
}
