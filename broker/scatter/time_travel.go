package scatter

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// timeResolver resolves system-time clauses to commit numbers, and valid-time clauses to days or
// microseconds. All leaves of a statement start from the pinned state, so they agree on the current
// commit.
type timeResolver struct {
	ctx   *fn.Context
	st    *clusterview.State
	now   uint64 // number of the commit that the statement treats as the latest
	table uint32
}

// TableAt returns a temporal table's definition as of a system time. For an invalid time it returns
// def; execution reports the error.
func (s *Scatter) TableAt(ctx *fn.Context, def *schema.Table, at plan.TimePoint) (*schema.Table, error) {
	tr := timeResolver{ctx: ctx, st: s.view.State(), table: def.ID}
	tr.now = tr.st.Head()
	t := tr.st.Tables[def.ID]
	if t == nil {
		// The table was created by a transaction that has not committed yet, so it has no history.
		return def, nil
	}
	commit, err := tr.commit(at, 0)
	if err != nil {
		return def, nil
	}
	then, err := t.DefAtCommit(uint64(commit))
	if err != nil {
		return nil, sqlerr.New(sqlerr.InternalError, "could not determine the columns of %s as of commit %d: %w", def.Name, commit, err)
	}
	if then == t.Def {
		// The table's committed definition is the same as at the requested commit. Return def,
		// which may also include the transaction's uncommitted DDL.
		return def, nil
	}
	return then.Visible(), nil
}

// atTimes resolves the time clauses of a temporal leaf. If the leaf needs commits that the pinned
// state lacks, newer is a state that has them.
func (r *runner) atTimes(ctx *fn.Context, leaf *plan.Leaf) (_ *plan.Leaf, newer *clusterview.State, _ error) {
	tr := timeResolver{ctx: ctx, st: r.pinned(), table: leaf.Table.ID}
	tr.now = cmp.Or(r.opt.Present, tr.st.Head())
	snap, err := r.explicitSnapshot(leaf)
	if err != nil {
		return nil, nil, err
	}
	switch system := cmp.Or(leaf.Temporal.Clauses.System, r.opt.SystemTime); {
	case snap != nil:
		at, err := r.tableOf(ctx, snap, tr.st, leaf.Table)
		if err != nil {
			return nil, nil, err
		}
		if tr.st, err = r.awaitIndex(ctx, tr.st, at.Index); err != nil {
			return nil, nil, err
		}
		tr.now = tr.st.CommitAsOf(at.Index)
	case system != nil && r.opt.Present == 0:
		advanced, err := r.s.includePastCommits(&tr, system)
		if err != nil {
			return nil, nil, err
		}
		if advanced {
			newer = tr.st
		}
	}
	leaf, err = r.resolveTimes(&tr, leaf)
	return leaf, newer, err
}

// resolveTimes returns a copy of a temporal table's leaf in which the SYSTEM_TIME and VALID_TIME
// clauses are resolved to commit numbers and a valid-time range.
func (r *runner) resolveTimes(tr *timeResolver, leaf *plan.Leaf) (*plan.Leaf, error) {
	if leaf.AsOf == "" {
		r.mu.Lock()
		r.commit = max(r.commit, tr.now)
		r.mu.Unlock()
	}
	asked := leaf.Temporal.Clauses
	if asked.System == nil {
		asked.System = r.opt.SystemTime
	}
	if asked.System == nil && r.opt.Present > 0 {
		// The query must treat commit r.opt.Present as the latest although newer commits may exist,
		// so give it an explicit AS OF clause.
		at := &plan.Const{Value: column.IntValue(schema.Int64, int64(tr.now))}
		asked.System = &plan.TimeClause{Kind: sql.TimeAsOf, From: plan.TimePoint{Kind: sql.PointVersion, Expr: at}, Current: true}
	}
	if asked.Valid == nil {
		asked.Valid = r.opt.ValidTime
	}
	t := &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: int64(tr.now)}, Valid: plan.Always}
	var err error
	if asked.System != nil {
		t.Past = asked.System.Kind != sql.TimeAsOf || asked.System.From.Kind != sql.PointPending
		if t.System, err = tr.system(asked.System); err != nil {
			return nil, err
		}
	}
	if asked.Valid != nil && !leaf.Table.Temporal().SystemOnly() {
		if t.Valid, err = tr.valid(asked.Valid, leaf.Table.ValidType()); err != nil {
			return nil, err
		}
	}
	t.Clauses.System = asked.System
	if sys := t.System; t.Past && (sys.AsOf || sys.Changes) {
		first := sys.From
		if sys.Changes {
			first = min(first, sys.To-1)
		}
		r.noteErased(leaf.Table, tr.st, uint64(first))
	}
	out := *leaf
	out.Temporal, out.Of = t, leaf.Planned()
	if sys := &t.System; sys.Changes && sys.From >= sys.To {
		sys.From, sys.To = sys.To-1, sys.From+1
		out.Cols = swapSystemTimeColumns(leaf.Cols)
	}
	return &out, nil
}

// readsExpiredEvents reports whether t selects the raw events that EXPIRE would remove.
func readsExpiredEvents(t *plan.Temporal) bool {
	return t.Clauses.System != nil && t.Clauses.System.Kind == sql.TimeExpired
}

// noteErased records a warning if ERASE has removed rows of t after the given commit.
func (r *runner) noteErased(t *schema.Table, st *clusterview.State, commit uint64) {
	known := st.Tables[t.ID]
	if known == nil {
		return
	}
	by := known.Erasures(commit)
	if len(by) == 0 {
		return
	}
	note := fmt.Sprintf("table %q as of commit %d may be missing rows: they were later removed by ERASE, most recently in commit %d",
		t.Name, commit, by[len(by)-1])
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.erased, note) {
		r.erased = append(r.erased, note)
	}
}

// swapSystemTimeColumns returns cols with _sys_from and _sys_to swapped. It is used when a query requests the
// changes from a later commit back to an earlier one.
func swapSystemTimeColumns(cols []plan.LeafCol) []plan.LeafCol {
	out := slices.Clone(cols)
	for i := range out {
		switch c := &out[i]; c.Pseudo {
		case "_sys_from":
			c.Pseudo = "_sys_to"
		case "_sys_to":
			c.Pseudo = "_sys_from"
		}
	}
	return out
}

// system resolves a system-time clause to commits. A range includes every commit that was current
// at some time within it.
func (tr *timeResolver) system(c *plan.TimeClause) (r plan.TimeSpan, err error) {
	switch c.Kind {
	case sql.TimeAll, sql.TimeShadowed:
		return plan.TimeSpan{From: 0, To: int64(tr.now) + 1, Shadowed: c.Kind == sql.TimeShadowed, PerCommit: c.PerRow}, nil
	case sql.TimeExpired:
		r.Expired = true
		r.From, err = tr.commit(c.From, 0)
		return r, err
	case sql.TimeChanges:
		r.Changes = true
		if r.From, err = tr.commit(c.From, 0); err == nil {
			r.To, err = tr.commit(c.To, 0)
		}
		r.To++ // make the bound exclusive; resolveTimes handles a reversed range
		return r, err
	case sql.TimeAsOf:
		r.AsOf = true
		if r.From, err = tr.commit(c.From, 0); err == nil && c.To.Expr != nil {
			r.To, err = tr.commit(c.To, 0)
			r.To++
		}
		return r, err
	}
	if r, err = tr.systemRange(c); c.Symmetric && sqlerr.Code(err) == sqlerr.InvalidPeriod {
		return tr.systemRange(&plan.TimeClause{Kind: c.Kind, From: c.To, To: c.From})
	}
	return r, err
}

// systemRange resolves FROM a TO b or BETWEEN a AND b.
func (tr *timeResolver) systemRange(c *plan.TimeClause) (r plan.TimeSpan, err error) {
	if err = tr.checkRangeOrder(c); err != nil {
		return r, err
	}
	if r.From, err = tr.commit(c.From, 0); err != nil {
		return r, err
	}
	before := int64(1)
	if c.Kind == sql.TimeBetween {
		before = 0
	}
	if r.To, err = tr.commit(c.To, before); err != nil {
		return r, err
	}
	r.To++ // make the bound exclusive
	if r.To <= r.From {
		return r, emptyRange(c)
	}
	return r, nil
}

// checkRangeOrder rejects an empty timestamp range, even if both bounds resolve to the same commit.
func (tr *timeResolver) checkRangeOrder(c *plan.TimeClause) error {
	if c.From.Kind != sql.PointTime || c.To.Kind != sql.PointTime {
		return nil
	}
	from, err := tr.value(c.From, schema.TimestampTZ)
	if err != nil {
		return err
	}
	to, err := tr.value(c.To, schema.TimestampTZ)
	if err == nil && (to < from || to == from && c.Kind == sql.TimeFromTo) {
		err = emptyRange(c)
	}
	return err
}

func emptyRange(c *plan.TimeClause) error {
	return sqlerr.New(sqlerr.InvalidPeriod, "the time range is empty: %s", c)
}

// commit returns the number of the latest commit at the time point p minus the offset before. The
// offset counts commits if p is a version or tag, and microseconds if p is a timestamp.
func (tr *timeResolver) commit(p plan.TimePoint, before int64) (int64, error) {
	switch p.Kind {
	case sql.PointVersion:
		n, err := tr.value(p, schema.Int64)
		if err == nil && (n < 0 || n > int64(tr.now)) {
			err = sqlerr.New(sqlerr.UnknownCommit, "commit %d does not exist: the latest commit is %d", n, tr.now)
		}
		return n - before, err
	case sql.PointTag:
		t, err := tr.tag(p)
		if err != nil {
			return 0, err
		}
		return int64(t.Commit) - before, nil
	}
	at, err := tr.value(p, schema.TimestampTZ)
	if err != nil {
		return 0, err
	}
	if at == math.MaxInt64 {
		return int64(tr.now), nil
	}
	return int64(tr.st.CommitAtSystemTime(tr.st.Tables[tr.table], at-before, tr.now)), nil
}

// valid resolves a valid-time clause to days or microseconds, depending on t.
func (tr *timeResolver) valid(c *plan.TimeClause, t schema.Type) (r plan.TimeSpan, err error) {
	if c.Kind == sql.TimeAll {
		return plan.Always, nil
	}
	if c.From.Kind == sql.PointTag {
		tag, err := tr.tag(c.From)
		if err != nil || tag.Valid == "" {
			return plan.Always, err
		}
		// A tag's time must not depend on the session's TimeZone or DateStyle.
		v, err := textio.ParseText(&fn.Context{Context: tr.ctx.Context, NowMicros: tr.ctx.NowMicros}, []byte(tag.Valid), t)
		return plan.TimeSpan{AsOf: true, From: v.I}, err
	}
	if c.From.Kind == sql.PointVersion {
		return r, sqlerr.New(sqlerr.SyntaxError, "VERSION can only be used with system time, not with valid time")
	}
	if r.From, err = tr.value(c.From, t); err != nil {
		return r, err
	}
	if c.Kind == sql.TimeAsOf {
		r.AsOf = true
		return r, nil
	}
	if r.To, err = tr.value(c.To, t); err != nil {
		return r, err
	}
	if c.Kind == sql.TimeBetween && r.To < math.MaxInt64 {
		r.To++
	}
	if r.To <= r.From {
		return r, emptyRange(c)
	}
	return r, nil
}

// value converts a constant time point to type t.
func (tr *timeResolver) value(p plan.TimePoint, t schema.Type) (int64, error) {
	c, ok := p.Expr.(*plan.Const)
	switch {
	case !ok:
		return 0, sqlerr.New(sqlerr.FeatureNotSupported, "the FOR SYSTEM_TIME or FOR VALID_TIME expression must be a constant in this context")
	case c.Value.Null:
		return 0, sqlerr.New(sqlerr.InvalidParameter, "the time in a FOR SYSTEM_TIME or FOR VALID_TIME clause must not be null")
	case c.Value.Type == t:
		return c.Value.I, nil
	}
	v := c.Value
	var err error
	if v.Type.Kind() == schema.KindBytes {
		v, err = textio.ParseText(tr.ctx, v.B, t)
	} else {
		v, err = castfn.CastValue(tr.ctx, v, t)
	}
	return v.I, err
}

// tag looks up the tag that p names.
func (tr *timeResolver) tag(p plan.TimePoint) (*clusterstate.Tag, error) {
	c, ok := p.Expr.(*plan.Const)
	if !ok || c.Value.Null {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "the tag name must be a non-null constant in this context")
	}
	name := string(c.Value.B)
	if tr.now < tr.st.Head() {
		// The query runs as of a past commit. Look up the tag as of that commit, because it may
		// have been dropped or recreated since.
		if tag, _ := clusterstate.FindTag(tr.st.DefinitionHistory(tr.now), name); tag != nil {
			return tag, nil
		}
	}
	if o := tr.st.Tags.Named(name); o != nil && o.Name == name {
		return catalog.ParseTag(o)
	}
	return nil, sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", name).WithHint("Query system.tags to list the existing tags.")
}
