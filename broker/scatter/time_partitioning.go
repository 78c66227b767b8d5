package scatter

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

const (
	// maxSharedTime is the largest fraction of a table's time range whose groups may span servers.
	maxSharedTime = 1.0 / 3
	// maxTimeMicros excludes infinite timestamps, and keeps the bounds of a bucket from overflowing.
	maxTimeMicros = 1 << 62
)

// timePartitioning is groupPartitioning for a key that truncates a timestamp, as in daily active users.
// There are few time buckets, so it pays only if other keys multiply them, or if the states are sets or lists of values.
func (s *Scatter) timePartitioning(ctx *fn.Context, src *tableSource, leaf *plan.Leaf, parts []routing.Assignment, key plan.Expr) *groupPartitioning {
	ref, width := timeBucket(ctx, key)
	if width == 0 || leaf.Cols[ref.Index].ID == 0 ||
		!s.eager && !leaf.ManyGroups && !slices.ContainsFunc(leaf.Aggs, func(c plan.AggCall) bool { return c.Spec.CollectsValues() }) {
		return nil
	}
	spans := src.router.Spans(ctx, src.st, leaf, &leaf.Cols[ref.Index], parts)
	floor := func(x int64) int64 { return x - (x%width+width)%width }
	for i, span := range spans {
		if span.Min < -maxTimeMicros || span.Max > maxTimeMicros {
			return nil
		}
		spans[i].Min, spans[i].Max = floor(span.Min), floor(span.Max)+width-1
	}
	shared, ok := sharedValues(spans, true)
	if !ok || len(spans) != segmentsOf(parts) || !s.eager && countValues(shared...) > maxSharedTime*countValues(mergeSpans(spans)...) {
		return nil
	}
	return &groupPartitioning{ref.Index, shared}
}

// bucketMicros holds the units of date_trunc whose buckets start at the multiples of their width.
var bucketMicros = map[string]int64{"minute": plan.DayMicros / 1440, "hour": plan.DayMicros / 24, "day": plan.DayMicros}

// timeBucket returns the timestamp column that e truncates, and the width of the buckets in microseconds.
// The width is 0 for other expressions, and if the buckets depend on the rules of a time zone.
func timeBucket(ctx *fn.Context, e plan.Expr) (ref *plan.ColRef, width int64) {
	var arg plan.Expr
	switch e := e.(type) {
	case *plan.Cast:
		if e.Typ == schema.Date {
			arg, width = e.Arg, plan.DayMicros
		}
	case *plan.Call:
		if e.Fn.Name == "date_trunc" && len(e.Args) == 2 {
			arg, width = e.Args[1], bucketMicros[plan.ConstText(e.Args[0])]
		}
	}
	ref, ok := arg.(*plan.ColRef)
	utc := ctx.Zone == "" || strings.EqualFold(ctx.Zone, "UTC")
	if !ok || ref.Typ.ID != schema.TypeTimestamp && (ref.Typ.ID != schema.TypeTimestampTZ || !utc) {
		return nil, 0
	}
	return ref, width
}
