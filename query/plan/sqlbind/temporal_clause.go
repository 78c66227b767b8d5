package sqlbind

import (
	"cmp"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// timeDefaults are the time clauses of an enclosing view reference. They apply to the temporal
// tables that have none of their own.
type timeDefaults struct {
	system, valid *plan.TimeClause
	used          bool // some table has used the clauses
	// untyped lists the literals of valid that each table parses as the type of its own valid time.
	untyped []untypedLiteral
}

// untypedLiteral is a string constant whose observer has yet to learn its type.
type untypedLiteral struct {
	constant *pg.A_Const
	observe  plan.LiteralObserver
}

// untypedLiterals returns the bounds of c that are string constants, or nil if nothing observes them. c may be nil.
func (b *binder) untypedLiterals(c *sql.TimeClause) (out []untypedLiteral) {
	if c == nil || b.Observer == nil {
		return nil
	}
	for _, p := range []sql.TimePoint{c.From, c.To} {
		if k := p.Node.GetAConst(); p.Kind == sql.PointTime && k.GetSval() != nil {
			out = append(out, untypedLiteral{k, b.Observer})
		}
	}
	return out
}

// observeValidTime reports that a table reads the untyped literals of the enclosing FOR VALID_TIME clause.
func (b *binder) observeValidTime(t *schema.Table) error {
	if b.times == nil || t.Temporal().SystemOnly() {
		return nil
	}
	for _, l := range b.times.untyped {
		if err := l.observe(b.Ctx, l.constant.GetSval().Sval, t.ValidType(), int(l.constant.Location)); err != nil {
			return err
		}
	}
	return nil
}

// systemClause binds the FOR SYSTEM_TIME clause of r, or returns nil.
func (b *binder) systemClause(r *pg.RangeVar, sc *scope) (*plan.TimeClause, error) {
	if own := b.stmt.TimesOf(r); own != nil {
		return b.timeClause(own.System, schema.TimestampTZ, "FOR SYSTEM_TIME", sc)
	}
	return nil, nil
}

// withTimes binds a relation under the FOR SYSTEM_TIME and FOR VALID_TIME clauses after its name.
// system is the result of systemClause, and sc holds the left side of the enclosing join.
func (b *binder) withTimes(
	found *plan.Relation, r *pg.RangeVar, system *plan.TimeClause, sc *scope, bind func() (*logical.Relation, error),
) (*logical.Relation, error) {
	own := b.stmt.TimesOf(r)
	if own == nil {
		return bind()
	}
	valid := schema.Unknown
	if found.Table.Model() == schema.ModelTemporal {
		valid = found.Table.ValidType()
	}
	period, err := b.timeClause(own.Valid, valid, "FOR VALID_TIME", sc)
	if err != nil {
		return nil, err
	}
	outer, t := b.times, &timeDefaults{system: system, valid: period}
	if valid == schema.Unknown {
		t.untyped = b.untypedLiterals(own.Valid)
	}
	// A correlated time clause becomes a join predicate only if there is an earlier FROM item. In
	// the first FROM item it can refer only to outer queries, and the table is rescanned for each
	// outer row.
	perRow := len(sc.Items) > 0 && (logical.VariesByRow(system) || logical.VariesByRow(period))
	if perRow {
		if t.system, err = perRowClause(found, system, period); err != nil {
			return nil, typecheck.ErrorAt(err, own.At)
		}
	}
	if outer != nil {
		if t.valid == nil {
			t.untyped = outer.untyped
		}
		t.system, t.valid = cmp.Or(t.system, outer.system), cmp.Or(t.valid, outer.valid)
	}
	b.times = t
	defer func() { b.times = outer }()
	rel, err := bind()
	if err == nil && perRow {
		err = b.bindPerRowTime(rel, system.From)
	} else if err == nil && rel.Query != nil {
		logical.SharePoints(rel.Query, system)
		logical.SharePoints(rel.Query, period)
	}
	if err == nil && !t.used {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", rel.Name).At(own.At).
			WithHint("Use CREATE TABLE … WITH SYSTEM VERSIONING to create a temporal table, or AS OF SNAPSHOT to read a recent version of any table.")
	}
	if outer != nil {
		outer.used = outer.used || t.used
	}
	return rel, err
}

// temporal returns the time clauses for a scan of a temporal table, or nil if the scan reads the
// raw events.
func (b *binder) temporal(t *schema.Temporal) *plan.Temporal {
	out := &plan.Temporal{}
	if b.times != nil {
		b.times.used = true
		if b.times.system != nil && b.times.system.Kind == sql.TimeEvents {
			return nil
		}
		out.Clauses.System, out.Clauses.Valid = b.times.system, b.times.valid
	}
	if valid := out.Clauses.Valid; !t.SystemOnly() && (valid == nil || valid.Kind != sql.TimeAsOf) {
		b.periodScans++
	}
	// Each scan needs its own copy, because rewrites replace its expressions in place.
	out = out.Clone()
	if c := out.Clauses.System; c != nil {
		c.Formula = plan.TimePoint{}
	}
	return out
}

func (b *binder) timeClause(c *sql.TimeClause, typ schema.Type, what string, sc *scope) (*plan.TimeClause, error) {
	if c == nil {
		return nil, nil
	}
	out := &plan.TimeClause{Kind: c.Kind, Current: c.Current, Symmetric: c.Symmetric}
	for _, p := range []struct {
		from *sql.TimePoint
		to   *plan.TimePoint
	}{{&c.From, &out.From}, {&c.To, &out.To}, {&c.Formula, &out.Formula}} {
		if p.from.Node == nil {
			continue
		}
		x := exprBinder{binder: b, sc: sc, clause: what}
		loc := sql.NodeLoc(p.from.Node)
		e, err := x.expr(p.from.Node)
		if err == nil {
			want := map[sql.PointKind]schema.Type{
				sql.PointTime:    typ,
				sql.PointPending: typ,
				sql.PointVersion: schema.Int64,
				sql.PointTag:     schema.Text,
			}[p.from.Kind]
			if want == schema.Unknown {
				// The type of the valid-time column is not known here. Keep an untyped literal as
				// text, to be parsed later for each table that the clause applies to.
				want = schema.Text
				if literal := p.from.Node.GetAConst().GetSval(); literal != nil {
					e = &plan.Const{Value: column.TextValue(literal.Sval)} // Coerce would tell the observer that it is text
				} else if e.Type().ID != schema.TypeUnknown {
					want = e.Type()
				}
			}
			e, err = b.Coerce(e, want, false, loc)
		}
		if err != nil {
			return nil, err
		}
		// Reject volatile functions such as random(). FOR PORTION OF and GROUP BY VALID_TIME EVERY
		// evaluate a valid-time bound several times, and need the same value each time.
		if what == "FOR VALID_TIME" && logical.HasVolatile(e) {
			return nil, sqlerr.Unsupported("a volatile function in " + what).At(loc)
		}
		*p.to = plan.TimePoint{Kind: p.from.Kind, Expr: logical.ComputedPoint(e)}
	}
	return out, nil
}

// historicalSchema returns a temporal table with the columns that it had at the requested system
// time. This works for literals and stable functions, but not for parameters. A view always sees
// the columns that it was defined with.
func (b *binder) historicalSchema(found *plan.Relation) (*plan.Relation, error) {
	if !found.Table.Model().KeepsHistory() || b.nested > 0 || b.opt.TableAt == nil {
		return found, nil
	}
	c := b.opt.SystemTime
	if b.times != nil && b.times.system != nil {
		c = b.times.system
	}
	if c == nil || c.Current || c.From.Expr == nil || c.To.Expr != nil {
		return found, nil
	}
	at := plan.TimePoint{Kind: c.From.Kind, Expr: norm.Fold(b.Ctx, c.From.Expr, true)}
	if _, ok := at.Expr.(*plan.Const); !ok {
		return found, nil
	}
	b.uncacheable = b.uncacheable || plan.Contains(c.From.Expr, func(e plan.Expr) bool {
		call, ok := e.(*plan.Call)
		return ok && call.Fn.Volatility != fn.Immutable
	})
	t, err := b.opt.TableAt(b.Ctx, found.Table, at)
	if err != nil || t == found.Table {
		return found, err
	}
	out := *found
	out.Table = t
	return &out, nil
}

// validAtSample binds a call of sql.SampleFunc. GROUP BY VALID_TIME EVERY generates one such call
// per relation in FROM, to select the rows that are valid at the sampled time. The result is TRUE
// for a relation that has no valid time.
func (x *exprBinder) validAtSample(f *pg.FuncCall) (plan.Expr, error) {
	validFrom, cond, nullable := f.Args[0], f.Args[1], f.Args[2].GetAConst().GetBoolval().GetBoolval()
	e, err := x.expr(validFrom)
	switch code := sqlerr.Code(err); {
	case err == nil:
	case code == sqlerr.UndefinedColumn && !x.hidesValidTime(validFrom):
		return &plan.Const{Value: column.BoolValue(true)}, nil
	case code == sqlerr.UndefinedColumn:
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "VALID_TIME EVERY is not supported on a view or subquery that omits the valid-time columns").
			WithHint("Include _valid_from and _valid_to in its select list, or read the table with FOR VALID_TIME AS OF.")
	case code == sqlerr.UndefinedTable:
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "VALID_TIME EVERY is not supported on a join that has an alias")
	default:
		return nil, err
	}
	if nullable {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "VALID_TIME EVERY is not supported when a temporal table is on the nullable side of an outer join")
	}
	if v, ok := e.(*logical.ColumnVar); ok && v.Rel.Temporal != nil && v.Rel.Temporal.Clauses.Valid == nil {
		// Scan all of valid time explicitly. Without a clause, the session's SET VALID_TIME would
		// restrict the scan.
		v.Rel.Temporal.Clauses.Valid = &plan.TimeClause{Kind: sql.TimeAll}
	}
	return x.expr(cond)
}

// hidesValidTime reports whether the qualifier of col (t in t.c) names a view, subquery or CTE that
// reads a temporal table over a range of valid time.
func (x *exprBinder) hidesValidTime(col *pg.Node) bool {
	fields := col.GetColumnRef().GetFields()
	if len(fields) == 0 {
		return false
	}
	it, _ := x.sc.Item("", sql.Ident{Name: fields[0].GetString_().GetSval(), Quoted: true})
	return it != nil && it.Rel != nil && it.Rel.ReadsTemporal
}

// notePeriodScans calls bind for a FROM item. It sets ReadsTemporal on the resulting relation if
// the item reads a temporal table over a range of valid time.
func (b *binder) notePeriodScans(bind func() (logical.FromItem, []*scopeItem, error)) (logical.FromItem, []*scopeItem, error) {
	before := b.periodScans
	item, names, err := bind()
	if err == nil && b.periodScans > before {
		names[0].Rel.ReadsTemporal = true
	}
	return item, names, err
}
