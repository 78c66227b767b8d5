package sqlbind

import (
	"cmp"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Diff returns the relation for DIFF. Rows that are in both states cancel out. If exactly one old
// and one new row remain for a key, they are reported as one CHANGED row. All other rows are ADDED
// or REMOVED, once for each duplicate. sc is the scope of the arguments.
func (v *versionedView) Diff(args *sql.Diff, sc *scope) (*logical.Relation, error) {
	if args == nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "DIFF requires a view and two points in time, as in DIFF(v, VERSION 1, VERSION 2)")
	}
	if args.Key != nil {
		v.key = args.Key
	}
	for _, name := range v.key {
		if !slices.Contains(v.columns, name) {
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of view %q does not exist", name, v.name.Relname)
		}
	}
	net, err := v.netChanges(args)
	if err != nil {
		return nil, err
	}
	result := v.pairChanges(net)
	if args.Keys.Text != "" {
		cond, err := v.tree.Excerpt(args.Keys)
		if err != nil {
			return nil, err
		}
		result = extend(result)
		result.Where = []*pg.Node{cond}
	}
	q, err := v.bind("DIFF", v.tree.Statement(result.Node()), sc, nil)
	if err != nil {
		return nil, err
	}
	return logical.NewQueryRelation("diff", q), nil
}

// netChanges returns the distinct rows whose number of occurrences differs between the two states,
// with the difference as "net".
func (v *versionedView) netChanges(args *sql.Diff) (_ sql.Select, err error) {
	point := func(kind sql.PointKind, e sql.Excerpt) sql.TimePoint {
		if e.Text == "" {
			return sql.TimePoint{}
		}
		n, failed := v.tree.Excerpt(e)
		err = cmp.Or(err, failed)
		return sql.TimePoint{Kind: kind, Node: n}
	}
	var valid *sql.TimeClause
	if args.ValidFrom.Text != "" || args.Valid == sql.TimeAll {
		valid = &sql.TimeClause{Kind: args.Valid, From: point(args.ValidFromKind, args.ValidFrom), To: point(args.ValidToKind, args.ValidTo)}
	}
	state := func(at, other sql.TimePoint, sign int64) sql.Select {
		times := sql.Times{System: &sql.TimeClause{From: at}, Valid: valid}
		switch {
		case at.Kind == sql.PointTag:
			times.Valid = cmp.Or(valid, &sql.TimeClause{From: at})
		case other.Kind == sql.PointTag:
			// Restate the other side's publication: apply its formula and its valid time to these rows.
			times.System.Formula, times.Valid = other, cmp.Or(valid, &sql.TimeClause{From: other})
		}
		return extend(v.state(times), sql.As(sql.Int(sign), "sign"))
	}
	before, after := point(args.FromKind, args.From), point(args.ToKind, args.To)
	both := sql.Union(true, state(before, after, -1), state(after, before, 1))
	net := sql.Call("sum", sql.Column("sign"))
	return sql.Select{
		Columns: v.row(sql.As(net, "net")), From: []*pg.Node{sql.Subquery(both, "states")},
		GroupBy: v.row(), Having: sql.Op(net, "<>", sql.Int(0)),
	}, err
}

// pairChanges converts the result of netChanges to the columns of DIFF.
func (v *versionedView) pairChanges(changes sql.Select) sql.Select {
	var key, outputs []*pg.Node
	for i, name := range v.columns {
		if slices.Contains(v.key, name) {
			c := sql.Column(internalName(i))
			key, outputs = append(key, c), append(outputs, sql.As(c, name))
		}
	}
	net, paired := sql.Column("net"), sql.Column("paired")
	added, copies := sql.Op(net, ">", sql.Int(0)), sql.Call("abs", net)
	sumIs := func(e *pg.Node, n int64) *pg.Node { return sql.Equal(sql.Over(sql.Call("sum", e), key), sql.Int(n)) }
	windows := []*pg.Node{sql.As(sql.And(sumIs(net, 0), sumIs(copies, 2)), "paired")}
	outputs = append(outputs, sql.As(sql.Case(paired, sql.String("CHANGED"), added, sql.String("ADDED"), sql.String("REMOVED")), "change"))
	changed := []*pg.Node{sql.Null()}
	for i, name := range v.columns {
		if slices.Contains(v.key, name) {
			continue
		}
		value, before := sql.Column(internalName(i)), "before_"+internalName(i)
		windows = append(windows, sql.As(sql.Over(sql.Call("lag", value), key, net), before))
		outputs = append(outputs, sql.As(sql.Case(paired, sql.Column(before), sql.Not(added), value), "old_"+name), sql.As(sql.Case(added, value), "new_"+name))
		changed = append(changed, sql.Case(sql.And(paired, sql.Distinct(sql.Column(before), value)), sql.String(name)))
	}
	names := sql.Call("array_remove", sql.Cast(sql.Array(changed...), sql.TypeName("text", true)), sql.Null())
	return sql.Select{
		Columns: append(outputs, sql.As(names, "changed_columns")),
		From:    append(from(extend(changes, windows...)), sql.FromCall(sql.Call("generate_series", sql.Int(1), copies))...),
		Where:   []*pg.Node{sql.Or(added, sql.Not(paired))},
	}
}
