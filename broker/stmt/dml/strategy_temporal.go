package dml

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// temporalStrategy appends versions that override the old ones in their valid time.
type temporalStrategy struct{ table *schema.Table }

func (temporalStrategy) tombstone() (*tombstone, error) { return &tombstone{op: schema.OpDelete}, nil }

func (s temporalStrategy) prepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) error {
	t, r, verb := s.table, u.target, u.verb
	times, valid := p.Parsed.TimesOf(int(r.Location)), t.Temporal()
	if times != nil && (!times.Portion || times.System != nil) {
		return sqlerr.New(sqlerr.SyntaxError, "the only time clause allowed in %s is FOR PORTION OF VALID_TIME", verb).At(times.At).WithHint("Use FOR PORTION OF VALID_TIME FROM a TO b to choose the period to change.")
	}
	values, err := s.assignments(p.Parsed, u.set)
	if err != nil {
		return err
	}
	name := syntax.AliasOrName(r)
	x, old := &versionedUpdate{verb: verb, table: t}, make([]*pg.Node, len(values))
	if times != nil {
		x.cut(times.Valid, name, values, old)
	}
	if verb == "DELETE" {
		if x.pieces.op = schema.OpDelete; valid.Forward && times != nil {
			x.pieces.op = schema.OpClose
		}
	}
	written := &pg.RangeVar{Schemaname: r.Schemaname, Relname: r.Relname, Alias: r.Alias, Inh: true, Location: -1} // without FOR PORTION OF
	if err := x.prepare(ctx, env, p, u, values, written); err != nil {
		return err
	}
	if times == nil || !valid.Forward {
		return nil
	}
	resume := &pg.SelectStmt{WithClause: u.sel.WithClause, FromClause: u.sel.FromClause, WhereClause: u.sel.WhereClause}
	resume.WhereClause = sql.And(resume.WhereClause, sql.Op(syntax.InternalColumn(name, "_valid_to"), ">", times.Valid.To.Node))
	return x.resumed.plan(ctx, env, p, t, name, resume, old, p.ParamTypes)
}

func (s temporalStrategy) assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error) {
	t := s.table
	values, valid := make([]*pg.Node, len(t.Schema.Fields)), t.Temporal()
	if len(set) == 0 {
		return values, nil
	}
	cols, err := syntax.ColumnsOf(parsed, t, set)
	if err != nil {
		return nil, err
	}
	for i, c := range cols {
		if f := t.Schema.Fields[c].Name; valid.InKey(f) || f == valid.ValidFrom || f == valid.ValidTo {
			return nil, sqlerr.Unsupported("UPDATE of key or valid time column " + f).At(int(set[i].GetResTarget().GetLocation())).
				WithHint("Delete the row and write a new one with PUT INTO instead.")
		}
		if values[c], err = assigned(set[i].GetResTarget().GetVal()); err != nil {
			return nil, err
		}
		if err := checkAssignable(&t.Schema.Fields[c], values[c]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// cut clips the new versions to FOR PORTION OF, and starts the resumed rows at its end.
func (x *versionedUpdate) cut(c *sql.TimeClause, name string, values, resumed []*pg.Node) {
	valid := x.table.Temporal()
	from := x.table.Schema.Index(valid.ValidFrom)
	values[from] = sql.Greatest(syntax.InternalColumn(name, valid.ValidFrom), c.From.Node)
	resumed[from] = c.To.Node
	if !valid.Forward {
		values[x.table.Schema.Index(valid.ValidTo)] = sql.Least(syntax.InternalColumn(name, valid.ValidTo), c.To.Node)
	}
}
