package plan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

var errOldHorizon = sqlerr.New(sqlerr.FeatureNotSupported, "all servers must be upgraded before this query can read a temporal table whose history has partly expired")

var errOldPerCommit = sqlerr.New(sqlerr.FeatureNotSupported, "a column reference in FOR SYSTEM_TIME AS OF is not supported until all servers have been upgraded")

var errOldTemporal = sqlerr.New(sqlerr.FeatureNotSupported, "reading temporal tables is not supported until all servers have been upgraded")

// timeDefaults are the time clauses of an enclosing view reference. They apply to the temporal
// tables that have none of their own.
type timeDefaults struct {
	system, valid *TimeClause
	used          bool // some table has used the clauses
}

// withTimes binds a relation under the FOR SYSTEM_TIME and FOR VALID_TIME clauses after its name.
// sc holds the left side of the enclosing join.
func (b *binder) withTimes(found *Relation, loc int, sc *scope, bind func() (*relation, error)) (*relation, error) {
	own := b.stmt.TimesOf(loc)
	if own == nil {
		return bind()
	}
	valid := schema.Unknown
	if found.Table.Temporal() != nil {
		valid = found.Table.ValidType()
	}
	outer, t := b.times, &timeDefaults{}
	if outer != nil {
		t.system, t.valid = outer.system, outer.valid
	}
	var err error
	row := perRowTime(own)
	switch {
	case row != nil && found.Table.Temporal() == nil:
		return nil, sqlerr.Unsupported("a column reference in FOR SYSTEM_TIME on a relation that is not a temporal table").At(own.At)
	case row != nil:
		t.system = &TimeClause{Kind: sql.TimeAll, From: TimePoint{Kind: row.Kind}, PerRow: true}
	case own.System != nil:
		if t.system, err = b.timeClause(own.System, schema.TimestampTZ, "FOR SYSTEM_TIME"); err != nil {
			return nil, err
		}
	}
	if own.Valid != nil {
		if t.valid, err = b.timeClause(own.Valid, valid, "FOR VALID_TIME"); err != nil {
			return nil, err
		}
	}
	b.times = t
	defer func() { b.times = outer }()
	rel, err := bind()
	if err == nil && row != nil {
		err = b.bindPerRowTime(rel, *row, sc)
	}
	if err == nil && !t.used {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "%q is not a temporal table", rel.name).At(own.At).
			WithHint("Use CREATE TABLE … WITH SYSTEM VERSIONING to create a temporal table, or AS OF SNAPSHOT to read a recent version of any table.")
	}
	if outer != nil {
		outer.used = outer.used || t.used
	}
	return rel, err
}

// temporal returns the time clauses for a scan of a temporal table, or nil if the scan reads the
// raw events.
func (b *binder) temporal() *Temporal {
	out := &Temporal{}
	if b.times != nil {
		b.times.used = true
		if b.times.system != nil && b.times.system.Kind == sql.TimeEvents {
			return nil
		}
		out.Clauses.System, out.Clauses.Valid = b.times.system, b.times.valid
	}
	if valid := out.Clauses.Valid; valid == nil || valid.Kind != sql.TimeAsOf {
		b.periodScans++
	}
	return out
}

func (b *binder) timeClause(c *sql.TimeClause, typ schema.Type, what string) (*TimeClause, error) {
	out := &TimeClause{Kind: c.Kind, Current: c.Current}
	for _, p := range []struct {
		from *sql.TimePoint
		to   *TimePoint
	}{{&c.From, &out.From}, {&c.To, &out.To}} {
		if p.from.Node == nil {
			continue
		}
		x := exprBinder{binder: b, sc: &scope{}, clause: what}
		loc := nodeLoc(p.from.Node)
		e, err := x.expr(p.from.Node)
		if err == nil {
			want := map[sql.PointKind]schema.Type{sql.PointTime: typ, sql.PointVersion: schema.Int64, sql.PointTag: schema.Text}[p.from.Kind]
			if want == schema.Unknown {
				want = schema.Text // each table parses the string as its own valid-time type
				if e.Type().ID != schema.TypeUnknown {
					want = e.Type()
				}
			}
			e, err = b.coerce(e, want, false, loc)
		}
		switch code := sqlerr.Code(err); {
		case err == nil:
		case code == sqlerr.UndefinedColumn || code == sqlerr.UndefinedTable || strings.HasPrefix(code, "XX"):
			return nil, sqlerr.Unsupported("a column reference in " + what).At(loc).WithHint("Specify the time with a literal, a parameter or a function call.")
		default:
			return nil, err
		}
		*p.to = TimePoint{Kind: p.from.Kind, Expr: e}
	}
	return out, nil
}

// historicalSchema returns a temporal table with the columns that it had at the requested system
// time. This works for literals and stable functions, but not for parameters. A view always sees
// the columns that it was defined with.
func (b *binder) historicalSchema(found *Relation) (*Relation, error) {
	if found.Table.Temporal() == nil || b.nested > 0 || b.opt.TableAt == nil {
		return found, nil
	}
	c := b.opt.SystemTime
	if b.times != nil && b.times.system != nil {
		c = b.times.system
	}
	if c == nil || c.Current || c.From.Expr == nil || c.To.Expr != nil {
		return found, nil
	}
	at := TimePoint{Kind: c.From.Kind, Expr: fold(b.ctx, c.From.Expr, true)}
	if _, ok := at.Expr.(*Const); !ok {
		return found, nil
	}
	b.uncacheable = b.uncacheable || contains(c.From.Expr, func(e Expr) bool {
		call, ok := e.(*Call)
		return ok && call.Fn.Volatility != fn.Immutable
	})
	t, err := b.opt.TableAt(b.ctx, found.Table, at)
	if err != nil || t == found.Table {
		return found, err
	}
	out := *found
	out.Table = t
	return &out, nil
}
