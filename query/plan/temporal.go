package plan

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/sql"
)

// Temporal specifies which row versions of a temporal table a leaf reads, by system time and valid
// time. Segments store every write as an event. Servers resolve the events to the selected versions
// before they apply the rest of the leaf.
type Temporal struct {
	// System is the system time to read, in commit numbers. Valid is the valid time to read, in
	// days or microseconds, depending on the type of the valid-time column. The broker sets both
	// when it sends the leaf.
	System, Valid TimeSpan
	// Clauses are the statement's FOR SYSTEM_TIME and FOR VALID_TIME clauses, from which the broker
	// computes System and Valid. A nil clause defaults to the session's setting, or else to the
	// latest commit and all valid time. Clauses is not sent to servers.
	Clauses struct{ System, Valid *TimeClause }
	// Known and Base describe what history retention has left of the table. Known is the range of
	// valid time that is still stored, and Base is the earliest commit at which a system-time range
	// can start. Both are zero if no history has expired.
	Known TimeSpan
	Base  uint64
	// Past is true if the statement or the session specifies a system time, which excludes the
	// transaction's own writes. It is not sent to servers.
	Past bool
}

// TimeSpan is the single point From if AsOf is set, and otherwise the range from From to To.
//
// For a point in system time, a nonzero To is an optimization hint from DIFF, which compares two
// states of a table: the scan may omit rows that are the same at From and at commit To-1.
type TimeSpan struct {
	AsOf     bool
	From, To int64
	// Expired selects the stored events that history retention may delete, because no query could
	// see them anymore. The retention cutoffs are From in system time and the start of
	// Temporal.Valid in valid time.
	Expired bool
	// Shadowed and Changes apply to a system-time range. Shadowed includes row versions that were
	// overwritten by the same commit that wrote them. Changes lets the scan omit keys whose rows
	// are the same at both ends of the range, and returns a NULL _sys_from for versions that
	// predate the range.
	Shadowed, Changes bool
	// PerCommit applies to a system-time range. It guarantees that, for every commit in the range,
	// the returned versions that were current at that commit equal the result of a query AS OF that
	// commit, including their valid-time periods.
	PerCommit bool
}

// Always is the range of all times.
var Always = TimeSpan{From: math.MinInt64, To: math.MaxInt64}

// TimeClause is a bound FOR SYSTEM_TIME or FOR VALID_TIME clause.
type TimeClause struct {
	Kind      sql.TimeKind
	From, To  TimePoint // To is the end of a range
	Current   bool      // WITH CURRENT SCHEMA
	Symmetric bool      // BETWEEN SYMMETRIC
	// Formula is the bound sql.TimeClause.Formula. The clause of a scan does not have it.
	Formula TimePoint
	// PerRow is true if the AS OF time is a column of the other input of a join. The scan then
	// reads the whole system-time history.
	PerRow bool
}

// TimePoint is a timestamp, version or tag. Expr is constant once parameters, subqueries and outer
// references have been replaced with their values.
type TimePoint struct {
	Kind sql.PointKind
	Expr Expr
}

// Clone returns a copy whose expressions can be replaced. It returns nil for nil.
func (t *Temporal) Clone() *Temporal {
	if t == nil {
		return nil
	}
	out := *t
	for _, c := range []**TimeClause{&out.Clauses.System, &out.Clauses.Valid} {
		if *c != nil {
			own := **c
			*c = &own
		}
	}
	return &out
}

// EachSlot calls f with a pointer to each expression, including nil ones. t may be nil.
func (t *Temporal) EachSlot(f func(*Expr)) {
	if t == nil {
		return
	}
	for _, c := range []*TimeClause{t.Clauses.System, t.Clauses.Valid} {
		if c != nil {
			f(&c.From.Expr)
			f(&c.To.Expr)
			f(&c.Formula.Expr)
		}
	}
}

// EachExpr is like EachSlot, but skips nil expressions.
func (t *Temporal) EachExpr(f func(*Expr)) {
	t.EachSlot(func(e *Expr) {
		if *e != nil {
			f(e)
		}
	})
}

// ForPruning returns the leaf with only the predicates that are safe for segment pruning. For a
// temporal table, only predicates on its key columns are safe. Pruning by another column could skip
// the newer version of a row, so that the old version would appear current.
func (l *Leaf) ForPruning() *Leaf {
	t := l.Table.Temporal()
	if t == nil || l.Filter == nil {
		return l
	}
	key := func(e Expr) bool {
		return !Contains(e, func(x Expr) bool {
			c, ok := x.(*ColRef)
			return ok && !t.InKey(l.Cols[c.Index].Name)
		})
	}
	var keep []Expr
	for _, c := range Conjuncts(l.Filter) {
		if key(c) {
			keep = append(keep, c)
		}
	}
	out := *l
	out.Filter = Conjoin(keep)
	return &out
}

// ImpliesFilterOf reports whether the filter of l textually contains every conjunct of the filter
// of another leaf over the same table. It is false if that leaf has no filter.
func (l *Leaf) ImpliesFilterOf(of *Leaf) bool {
	if of == nil || of.Filter == nil {
		return false
	}
	own := map[string]bool{}
	for _, c := range Conjuncts(l.Filter) {
		own[ExprSQL(c)] = true
	}
	return !slices.ContainsFunc(Conjuncts(of.Filter), func(c Expr) bool { return !own[ExprSQL(c)] })
}

// String formats the clause for EXPLAIN.
func (c *TimeClause) String() string {
	switch c.Kind {
	case sql.TimeFromTo:
		return "from " + c.From.String() + " to " + c.To.String()
	case sql.TimeBetween:
		if c.Symmetric {
			return "between symmetric " + c.From.String() + " and " + c.To.String()
		}
		return "between " + c.From.String() + " and " + c.To.String()
	case sql.TimeAll:
		return "all"
	case sql.TimeEvents:
		return "events"
	case sql.TimeShadowed:
		return "all with shadowed"
	case sql.TimeExpired:
		return "forgotten before " + c.From.String()
	case sql.TimeChanges:
		return "changes " + c.From.String() + " to " + c.To.String()
	}
	if c.To.Expr != nil {
		return "as of " + c.From.String() + " unlike " + c.To.String()
	}
	return "as of " + c.From.String()
}

// String formats the point for EXPLAIN.
func (p TimePoint) String() string {
	if p.Kind == sql.PointPending {
		return "pending"
	}
	return [...]string{sql.PointTime: "", sql.PointVersion: "version ", sql.PointTag: "tag "}[p.Kind] + ExprString(p.Expr)
}
