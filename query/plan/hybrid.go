package plan

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// DayMicros is one day in microseconds, the unit of a segment's time bounds for date columns.
const DayMicros = 86_400_000_000

// On returns a copy of a hybrid table's leaf that scans only its OFFLINE or REALTIME table. Both
// tables have the same column IDs.
func (l *Leaf) On(half *schema.Table) *Leaf {
	out := *l
	out.Table, out.Offline = half, nil
	return &out
}

// SplitHybrid splits the leaf of a hybrid table at the time boundary at, in the unit of
// segment.Metadata.MaxTime. The OFFLINE table serves rows up to and including the boundary. The
// REALTIME table serves later rows and rows with a NULL time. The boundary becomes an ordinary
// predicate, so that it prunes segments. If the filter selects only one table, or none, a single
// leaf without the predicate is returned.
func (l *Leaf) SplitHybrid(at int64) ([]*Leaf, error) {
	offline, realtime := l.On(l.Offline), l.On(l.Table)
	i, err := realtime.ensureTimeColumn()
	if err != nil {
		return nil, err
	}
	bound := boundaryValue(realtime.Cols[i].Type, at)
	asked := unboundedSpan
	if l.Filter != nil {
		asked = spanOf(l.Filter, i)
	}
	switch {
	case asked != unboundedSpan && asked.from > bound.I, asked.from > asked.to:
		return []*Leaf{l.On(l.Table)}, nil
	case asked.to <= bound.I && asked != unboundedSpan:
		return []*Leaf{l.On(l.Offline)}, nil
	}
	upTo, err := compareTime("<=", realtime, i, bound)
	if err != nil {
		return nil, err
	}
	behind, err := compareTime(">", realtime, i, bound)
	if err != nil {
		return nil, err
	}
	// The REALTIME table serves the rows whose time is NULL, so its predicate must accept them.
	// That is unnecessary if the query's filter bounds the time column, because a bound rejects
	// NULL.
	if asked == unboundedSpan {
		behind = &Or{Args: []Expr{behind, &IsNull{Arg: realtime.timeRef(i)}}}
	}
	offline.Cols = realtime.Cols
	offline.Filter, realtime.Filter = AddConjunct(l.Filter, upTo), AddConjunct(l.Filter, behind)
	return []*Leaf{offline, realtime}, nil
}

// ensureTimeColumn returns the index of the time column in Cols, and adds the column if necessary.
func (l *Leaf) ensureTimeColumn() (int, error) {
	if i := timeColumn(l); i >= 0 {
		return i, nil
	}
	s := l.Table.Schema
	at := s.Index(l.Table.Config.TimeColumn)
	if at < 0 || !isIntegerTime(s.Fields[at].Type) {
		return 0, sqlerr.New(sqlerr.ObjectNotInState,
			"cannot compute the time boundary: time column %q of hybrid table %q is missing or has an unsupported type",
			l.Table.Config.TimeColumn, l.Table.Name)
	}
	l.Cols = append(l.Cols[:len(l.Cols):len(l.Cols)], NewLeafCol(&s.Fields[at]))
	return len(l.Cols) - 1, nil
}

func isIntegerTime(t schema.Type) bool {
	return !t.List && (t.Kind() == schema.KindInt64 || t.Kind() == schema.KindInt32)
}

func (l *Leaf) timeRef(i int) *ColRef {
	return &ColRef{Index: i, Name: l.Cols[i].Name, Typ: l.Cols[i].Type}
}

// boundaryValue converts at from the unit of a segment's time bounds to a value of the time
// column's type t.
func boundaryValue(t schema.Type, at int64) column.Value {
	if t.ID == schema.TypeDate {
		days := at / DayMicros
		if at%DayMicros < 0 {
			days--
		}
		at = days
	}
	if t.Kind() == schema.KindInt32 {
		at = min(max(at, math.MinInt32), math.MaxInt32)
	}
	return column.IntValue(t, at)
}

func compareTime(op string, l *Leaf, i int, bound column.Value) (Expr, error) {
	args := []Expr{l.timeRef(i), &Const{Value: bound}}
	f, err := ResolveExact(op, ExprTypes(args), fn.Postgres)
	if err != nil {
		return nil, err
	}
	return &Call{Fn: f, Args: args, Typ: schema.Bool}, nil
}

// DescribeHybrid returns the EXPLAIN lines for the result of Leaf.SplitHybrid.
func DescribeHybrid(halves []*Leaf) []string {
	var out []string
	for _, l := range halves {
		line := "Half: " + l.Table.NameWithType()
		if l.Filter != nil {
			line += " where " + ExprString(l.Filter)
		}
		out = append(out, line)
	}
	return out
}
