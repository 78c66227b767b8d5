// Package pruning decides from column statistics whether no row, or every row, of a segment can
// satisfy a filter. Brokers and servers use it to skip segments and predicates.
package pruning

import (
	"bytes"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Range summarizes a column over a set of rows, such as a segment.
type Range struct {
	// Type is the type of Min and Max. It is the column's type at the time the rows were written,
	// which may be narrower than the column's current type.
	Type schema.Type
	// HasRange is true if Min and Max bound the non-NULL values.
	HasRange bool
	Min, Max column.Value
	// HasNulls is true if a value may be NULL, and AllNull if all values are.
	HasNulls, AllNull bool
	// Holds is an optional membership test. It may return false positives, but no false negatives.
	Holds func(v column.Value) bool
}

// RangeFunc returns the Range of a leaf's column.
type RangeFunc func(c *plan.LeafCol) Range

// Unbounded is the Range of a column of which nothing is known.
var Unbounded = Range{HasNulls: true}

// absentRange returns the Range of a column in a segment that was written before the column was
// added.
func absentRange(c *plan.LeafCol) Range {
	return Range{HasNulls: true, AllNull: c.Missing == ""}
}

// StatsRanges returns the ranges of a segment's statistics.
func StatsRanges(s *segment.Stats) RangeFunc {
	return func(c *plan.LeafCol) Range {
		if c.ID == 0 {
			return Unbounded
		}
		m := s.Column(c.ID)
		if m == nil {
			return absentRange(c)
		}
		return Range{
			Type: m.Type, HasRange: m.HasRange, Min: m.Min, Max: m.Max,
			HasNulls: m.Nulls > 0, AllNull: m.Nulls >= s.NumDocs, Holds: m.Holds,
		}
	}
}

// MetadataRanges returns the ranges of a segment's metadata.
func MetadataRanges(s *segment.Metadata) RangeFunc {
	return func(c *plan.LeafCol) Range {
		if c.Pseudo == segment.SeqColumnName && s.Streamed { // a consuming segment has no upper bound
			return Range{
				Type:     schema.Int64,
				HasRange: true,
				Min:      column.IntValue(schema.Int64, int64(s.FirstSeq)),
				Max:      column.IntValue(schema.Int64, math.MaxInt64),
			}
		}
		if c.Pseudo == "_segment" && s.Name != "" {
			name := column.BytesValue(schema.Text, []byte(s.Name))
			return Range{Type: schema.Text, HasRange: true, Min: name, Max: name}
		}
		if c.ID == 0 {
			return Unbounded
		}
		m := s.Column(c.ID)
		if m == nil {
			return absentRange(c)
		}
		return Range{
			Type: m.Type, HasRange: m.HasRange, Min: m.Min, Max: m.Max,
			HasNulls: m.Nulls > 0, AllNull: !m.NullsInexact && m.Nulls >= s.NumDocs,
		}
	}
}

// CanMatch reports whether a row within the ranges may pass the filter of the
// leaf. It is sound: false means that no row passes.
//
// Callers test a filter of any size against every segment. So that they end soon, CanMatch and
// MustMatch prove nothing once ctx is canceled. ctx may be nil.
func CanMatch(ctx *fn.Context, l *plan.Leaf, ranges RangeFunc) bool {
	if l.Filter == nil || ctx.Canceled() != nil {
		return true
	}
	m := matcher{cols: l.Cols, ranges: ranges}
	return m.outcomes(l.Filter)&canTrue != 0
}

// MustMatch reports whether every row within the ranges passes a condition over
// the columns of the leaf. It is sound: true means that all do.
func MustMatch(ctx *fn.Context, l *plan.Leaf, cond plan.Expr, ranges RangeFunc) bool {
	m := matcher{cols: l.Cols, ranges: ranges}
	return ctx.Canceled() == nil && m.outcomes(cond) == canTrue
}

// outcome is a set of truth values that a condition may have.
type outcome uint8

const (
	canTrue outcome = 1 << iota
	canFalse
	canNull

	anyOutcome = canTrue | canFalse | canNull
)

func (o outcome) negate() outcome {
	return o&canNull | (o&canTrue)<<1 | (o&canFalse)>>1
}

// matcher finds the possible outcomes of conditions over ranges of columns.
type matcher struct {
	cols   []plan.LeafCol
	ranges RangeFunc
}

func (m *matcher) outcomes(e plan.Expr) outcome {
	switch e := e.(type) {
	case *plan.Const:
		return constOutcome(e.Value)
	case *plan.ColRef:
		return m.boolColumn(e)
	case *plan.Not:
		return m.outcomes(e.Arg).negate()
	case *plan.And:
		return m.and(e.Args)
	case *plan.Or:
		out := canFalse
		for _, a := range e.Args {
			out = andOutcomes(out.negate(), m.outcomes(a).negate()).negate()
		}
		return out
	case *plan.IsNull:
		return m.isNull(e)
	case *plan.In:
		return m.in(e)
	case *plan.Call:
		return m.call(e)
	}
	return anyOutcome
}

func constOutcome(v column.Value) outcome {
	switch {
	case v.Null:
		return canNull
	case v.I != 0:
		return canTrue
	}
	return canFalse
}

func (m *matcher) and(args []plan.Expr) outcome {
	out := canTrue
	for _, a := range args {
		if out = andOutcomes(out, m.outcomes(a)); out == canFalse {
			break
		}
	}
	return out
}

// andOutcomes combines the outcomes of two conditions that may depend on each
// other in any way.
func andOutcomes(a, b outcome) outcome {
	out := a & b & canTrue
	out |= (a | b) & canFalse
	if a&canNull != 0 && b&(canTrue|canNull) != 0 || b&canNull != 0 && a&(canTrue|canNull) != 0 {
		out |= canNull
	}
	return out
}

func (m *matcher) boolColumn(c *plan.ColRef) outcome {
	return m.compare("=", c, column.BoolValue(true))
}

func (m *matcher) isNull(e *plan.IsNull) outcome {
	c, ok := e.Arg.(*plan.ColRef)
	if !ok {
		return canTrue | canFalse
	}
	r := m.ranges(&m.cols[c.Index])
	var out outcome
	if r.HasNulls {
		out |= canTrue
	}
	if !r.AllNull {
		out |= canFalse
	}
	if e.Negated {
		return out.negate()
	}
	return out
}

func (m *matcher) in(e *plan.In) outcome {
	c, ok := e.Arg.(*plan.ColRef)
	if !ok {
		return anyOutcome
	}
	miss := canFalse
	if e.HasNull {
		miss = canNull
	}
	var out outcome
	// all tracks whether a row can differ from every list value, so that IN can fail to match.
	all := true
	r := m.ranges(&m.cols[c.Index])
	for i := range e.List.N {
		o := r.compare("=", c.Typ, e.List.Value(i))
		out |= o & (canTrue | canNull)
		all = all && o&canFalse != 0
		if o&canTrue != 0 && o&canFalse != 0 {
			break // further list values cannot change the outcome
		}
	}
	if all || e.List.N == 0 {
		out |= miss
		if r.HasNulls {
			out |= canNull
		}
	}
	if e.Negated {
		return out.negate()
	}
	return out
}

func (m *matcher) call(e *plan.Call) outcome {
	if len(e.Args) != 2 {
		return anyOutcome
	}
	k, isConst := e.Args[1].(*plan.Const)
	if cast, ok := e.Args[0].(*plan.Cast); ok && isConst {
		return m.compareCast(e.Fn.Name, cast, k.Value)
	}
	c, isCol := e.Args[0].(*plan.ColRef)
	if !isCol || !isConst {
		return anyOutcome
	}
	switch e.Fn.Name {
	case "=", "<>", "<", "<=", ">", ">=":
		return m.compare(e.Fn.Name, c, k.Value)
	case "~~":
		return m.like(c, k.Value)
	}
	return anyOutcome
}

// compare returns the outcomes of column op constant.
func (m *matcher) compare(op string, c *plan.ColRef, k column.Value) outcome {
	r := m.ranges(&m.cols[c.Index])
	return r.compare(op, c.Typ, k)
}

// compare returns the outcomes of value op k for the values in r, which the query reads as type t.
func (r *Range) compare(op string, t schema.Type, k column.Value) outcome {
	if k.Null || r.AllNull {
		return canNull
	}
	var out outcome
	if r.HasNulls {
		out = canNull
	}
	if !r.HasRange || !plan.SameOrder(t, k.Type) || !plan.SameOrder(t, r.Type) {
		return out | canTrue | canFalse
	}
	o := rangeOutcomes(op, segment.Compare(r.Min, k), segment.Compare(r.Max, k))
	if r.Holds != nil && (op == "=" || op == "<>") && !r.Holds(k) {
		o &= outcomes(op == "<>", op == "=")
	}
	return out | o
}

// compareCast returns the possible outcomes of the comparison CAST(column) op k. It can rule
// outcomes out only if the cast preserves the order of values.
func (m *matcher) compareCast(op string, cast *plan.Cast, k column.Value) outcome {
	c, ok := cast.Arg.(*plan.ColRef)
	if !ok || !plan.IsComparison(op) || !keepsOrder(c.Typ, cast.Typ) || !plan.SameOrder(cast.Typ, k.Type) {
		return anyOutcome
	}
	if k.Null {
		return canNull
	}
	r := m.ranges(&m.cols[c.Index])
	if r.AllNull {
		return canNull
	}
	if !r.HasRange || !plan.SameOrder(c.Typ, r.Type) {
		return anyOutcome
	}
	lo, err1 := castfn.CastValue(&fn.Context{}, r.Min, cast.Typ)
	hi, err2 := castfn.CastValue(&fn.Context{}, r.Max, cast.Typ)
	if err1 != nil || err2 != nil {
		return anyOutcome
	}
	out := rangeOutcomes(op, segment.Compare(lo, k), segment.Compare(hi, k))
	if r.HasNulls {
		out |= canNull
	}
	return out
}

// keepsOrder reports whether a conversion maps larger values to values that
// are not smaller.
func keepsOrder(from, to schema.Type) bool {
	switch to.ID {
	case schema.TypeInt32, schema.TypeInt64, schema.TypeFloat64:
		return from.IsInteger() && from.ID <= to.ID || to == schema.Float64 && from.ID == schema.TypeFloat32
	case schema.TypeNumeric:
		return to.Precision == 0 && (from.IsInteger() || from.ID == schema.TypeNumeric)
	case schema.TypeTimestamp:
		return from.ID == schema.TypeDate
	}
	return false
}

// rangeOutcomes returns the possible outcomes of x op k for any x in a range. lo and hi are the
// results of comparing the range's minimum and maximum with k.
func rangeOutcomes(op string, lo, hi int) outcome {
	switch op {
	case "=":
		return outcomes(lo <= 0 && hi >= 0, lo != 0 || hi != 0)
	case "<>":
		return outcomes(lo != 0 || hi != 0, lo <= 0 && hi >= 0)
	case "<":
		return outcomes(lo < 0, hi >= 0)
	case "<=":
		return outcomes(lo <= 0, hi > 0)
	case ">":
		return outcomes(hi > 0, lo <= 0)
	case ">=":
		return outcomes(hi >= 0, lo < 0)
	}
	return anyOutcome
}

func outcomes(t, f bool) outcome {
	var out outcome
	if t {
		out |= canTrue
	}
	if f {
		out |= canFalse
	}
	return out
}

// like returns the possible outcomes of c LIKE k. It rules out a match if no value in the column's
// range can start with the pattern's literal prefix.
func (m *matcher) like(c *plan.ColRef, k column.Value) outcome {
	if k.Null {
		return canNull
	}
	r := m.ranges(&m.cols[c.Index])
	if r.AllNull {
		return canNull
	}
	prefix := plan.LikePrefix(k.B)
	if len(prefix) == 0 || !r.HasRange || !plan.SameOrder(c.Typ, schema.Text) || !plan.SameOrder(r.Type, schema.Text) {
		return anyOutcome
	}
	lo := r.Min.B[:min(len(r.Min.B), len(prefix))]
	if bytes.Compare(lo, prefix) > 0 || bytes.Compare(r.Max.B, prefix) < 0 {
		return anyOutcome &^ canTrue
	}
	return anyOutcome
}
