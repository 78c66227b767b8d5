package plan

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Temporal says which states of a temporal table a leaf reads. Its segments hold all that was ever
// written; servers make of them what is true then (server/visibility), before anything else of
// the leaf happens.
type Temporal struct {
	// System are numbers of commits, Valid days or µs, as the type of valid time has them. They are
	// set when the leaf is sent.
	System, Valid TimeSpan
	// Asked are the clauses of the statement, of which the broker makes the ranges; nil: those of the
	// session, else the latest state, at all times. Servers are not told them.
	Asked struct{ System, Valid *TimeClause }
	// Known is the valid time that the table still knows, if there is any that it does not, and Base the first
	// commit, of which a range of system time may begin. They are zero for a table that has forgotten nothing.
	Known TimeSpan
	Base  uint64
	// Past tells that a statement or its session has named System: what its own transaction has
	// written is not in it. Servers are not told it.
	Past bool
}

// TimeSpan is the moment From, or all moments from From up to To. If To is not 0, the moment From of
// system time may leave out what the commit before To knows as well.
type TimeSpan struct {
	AsOf     bool
	From, To int64
	// Forgotten asks of system time for the rows, as they were written, that nobody could ask for any more if the
	// table forgot what it was before From, and what is true before the beginning of Valid.
	Forgotten bool
	// Of a range of system time: Shadowed asks also for what was never true, because the same commit said
	// otherwise later on. Changes may leave out keys of which the first and the last state know the same, and
	// tells no _sys_from of what was known before.
	Shadowed, Changes bool
	// PerCommit makes the rows of each commit in a range of system time equal to the result of a
	// query as of that commit, including their valid time.
	PerCommit bool
}

// Always is the range of all times.
var Always = TimeSpan{From: math.MinInt64, To: math.MaxInt64}

// TimeClause is a clause about one of the times of a table.
type TimeClause struct {
	Kind     sql.TimeKind
	From, To TimePoint // To only of ranges
	Current  bool      // the columns are those of today
	PerRow   bool      // of all of system time each row of another table wants one moment
}

// TimePoint is a moment: a value of the kind that it tells, constant once parameters are bound.
type TimePoint struct {
	Kind sql.PointKind
	Expr Expr
}

// temporalColumns are the pseudo columns of temporal tables, but for those of valid time, which
// have its type.
var temporalColumns = map[string]schema.Type{
	"_sys_from": schema.Int64, "_sys_to": schema.Int64, // numbers of commits; _sys_to is NULL while nothing followed
	"_sys_from_at": schema.TimestampTZ, "_sys_to_at": schema.TimestampTZ, // the times of these
	"_asserted_at": schema.TimestampTZ, "_commit": schema.Int64, "_op": schema.Int32,
}

// pseudoColumn returns the type of a pseudo column of a table.
func pseudoColumn(t *schema.Table, name string) (schema.Type, bool) {
	if typ, ok := pseudoColumns[name]; ok {
		return typ, true
	}
	if t.Temporal() == nil {
		return schema.Type{}, false
	}
	if name == "_valid_from" || name == "_valid_to" {
		return t.ValidType(), true
	}
	typ, ok := temporalColumns[name]
	return typ, ok
}

// clone copies what binding changes.
func (t *Temporal) clone() *Temporal {
	if t == nil {
		return nil
	}
	out := *t
	for _, c := range []**TimeClause{&out.Asked.System, &out.Asked.Valid} {
		if *c != nil {
			own := **c
			*c = &own
		}
	}
	return &out
}

// each calls f for the place of each expression.
func (t *Temporal) each(f func(*Expr)) {
	if t == nil {
		return
	}
	for _, c := range []*TimeClause{t.Asked.System, t.Asked.Valid} {
		if c != nil {
			f(&c.From.Expr)
			f(&c.To.Expr)
		}
	}
}

// ForPruning returns the leaf with those conditions alone by which segments can be left out. In a
// temporal table these are conditions of the key: a row that does not fulfil another one may still
// be what ends the time of one that does.
func (l *Leaf) ForPruning() *Leaf {
	t := l.Table.Temporal()
	if t == nil || l.Filter == nil {
		return l
	}
	key := func(e Expr) bool {
		return !contains(e, func(x Expr) bool {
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
	out.Filter = conjoin(keep)
	return &out
}

// Demands tells whether the leaf reads only rows for which the filter of another one over the same table is
// true, because it has the same conditions in the same words.
func (l *Leaf) Demands(of *Leaf) bool {
	if of == nil || of.Filter == nil {
		return false
	}
	own := map[string]bool{}
	for _, c := range Conjuncts(l.Filter) {
		own[ExprString(c)] = true
	}
	return !slices.ContainsFunc(Conjuncts(of.Filter), func(c Expr) bool { return !own[ExprString(c)] })
}

// String is the clause as EXPLAIN shows it.
func (c *TimeClause) String() string {
	switch c.Kind {
	case sql.TimeFromTo:
		return "from " + c.From.String() + " to " + c.To.String()
	case sql.TimeBetween:
		return "between " + c.From.String() + " and " + c.To.String()
	case sql.TimeAll:
		return "all"
	case sql.TimeEvents:
		return "events"
	case sql.TimeShadowed:
		return "all with shadowed"
	case sql.TimeForgotten:
		return "forgotten before " + c.From.String()
	case sql.TimeChanges:
		return "changes " + c.From.String() + " to " + c.To.String()
	}
	if c.To.Expr != nil {
		return "as of " + c.From.String() + " unlike " + c.To.String()
	}
	return "as of " + c.From.String()
}

// String is the moment as EXPLAIN shows it.
func (p TimePoint) String() string {
	return [...]string{sql.PointTime: "", sql.PointVersion: "version ", sql.PointTag: "tag "}[p.Kind] + ExprString(p.Expr)
}

// temporalFragment is the first version in which leaves read temporal tables.
const temporalFragment = 6

// temporalMark begins the times of a leaf, changesMark to perCommitMark those that ask for
// something else, and knownMark is added where a table has forgotten something. No share of a sample, which may
// follow, has these bits.
const (
	temporalMark = 1 + iota
	changesMark
	shadowedMark
	forgottenMark
	perCommitMark
	knownMark = 8
)

// temporal writes the times of a leaf that has some.
func (w *encoder) temporal(t *Temporal) {
	switch {
	case t == nil:
		return
	case w.version < temporalFragment:
		w.err = errOldTemporal
		return
	}
	mark, known := uint64(temporalMark), t.Base > 0 || t.Known != (TimeSpan{})
	switch {
	case t.System.Changes:
		mark = changesMark
	case t.System.Shadowed:
		mark = shadowedMark
	case t.System.Forgotten:
		mark = forgottenMark
	case t.System.PerCommit && w.version < perCommitFragment:
		w.err = errOldPerCommit
		return
	case t.System.PerCommit:
		mark = perCommitMark
	}
	if known {
		mark |= knownMark
	}
	if (known || t.System.Forgotten) && w.version < horizonFragment {
		w.err = errOldHorizon
		return
	}
	w.uvarint(mark)
	for _, r := range []TimeSpan{t.System, t.Valid} {
		w.bool(r.AsOf)
		w.varint(r.From)
		w.varint(r.To)
	}
	if known {
		w.uvarint(t.Base)
		w.varint(t.Known.From)
		w.varint(t.Known.To)
	}
}

func (d *decoder) temporal() *Temporal {
	if d.version < temporalFragment || len(d.src) == 0 || d.src[0]&^knownMark < temporalMark || d.src[0]&^knownMark > perCommitMark {
		return nil
	}
	mark, t := d.uvarint(), &Temporal{}
	kind := mark &^ knownMark
	t.System.Changes, t.System.Shadowed, t.System.Forgotten = kind == changesMark, kind == shadowedMark, kind == forgottenMark
	t.System.PerCommit = kind == perCommitMark
	for _, r := range []*TimeSpan{&t.System, &t.Valid} {
		r.AsOf, r.From, r.To = d.bool(), d.varint(), d.varint()
	}
	if mark&knownMark != 0 {
		t.Base, t.Known.From, t.Known.To = d.uvarint(), d.varint(), d.varint()
	}
	return t
}

// lowerTimes makes the expressions of clauses those of a plan.
func (p *planner) lowerTimes(t *Temporal, outer *outerLink) (err error) {
	t.each(func(e *Expr) {
		if *e != nil && err == nil {
			*e, err = p.lower(*e, newLayout(nil, outer))
		}
	})
	return err
}
