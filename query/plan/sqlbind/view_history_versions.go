package sqlbind

import (
	"maps"
	"slices"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// History returns the relation for HISTORY: each row of the view, with a maximal range of commits in
// which the view returned it. The view is evaluated at every commit that changed one of its tables.
func (v *versionedView) History(ctx *fn.Context) (*logical.Relation, error) {
	steps, err := v.bindSteps(ctx)
	if err != nil {
		return nil, err
	}
	step, start, next, copyNumber := sql.Column("step"), sql.Column("start"), sql.Column("next"), sql.Column("copy")
	state := v.state(sql.Times{System: &sql.TimeClause{From: sql.TimePoint{Kind: sql.PointVersion, Node: start}}}).As("state")
	state.GetRangeSubselect().Lateral = true
	states := sql.Select{Columns: []*pg.Node{sql.Star()}, From: append(sql.From(sql.Table("", steps.Name, "")), state)}
	// Find the runs of consecutive commits ("steps") in which the view returned each row, with the
	// gaps-and-islands technique. First number the duplicates within a step, so that rows are
	// unique. Then step - row_number() is constant within each run.
	states = extend(states, sql.As(sql.Over(sql.Call("row_number"), v.row(step)), "copy"))
	states = extend(states, sql.As(sql.Op(step, "-", sql.Over(sql.Call("row_number"), v.row(copyNumber), step)), "island"))
	ended := sql.Equal(sql.Call("count", next), sql.CountAll())
	versions := sql.Select{
		Columns: v.row(sql.As(sql.Call("min", start), "sys_from"), sql.As(sql.Call("min", sql.Column("at")), "asserted_at"),
			sql.As(sql.Case(ended, sql.Call("max", next)), "sys_to")),
		From: from(states), GroupBy: v.row(copyNumber, sql.Column("island")),
	}
	result := sql.Select{From: []*pg.Node{versions.As("v")}}
	for i, name := range v.columns {
		result.Columns = append(result.Columns, sql.As(sql.Column("v", internalName(i)), name))
	}
	result.Columns = append(result.Columns, sql.Column("v", "sys_from"), sql.Column("v", "sys_to"), sql.Column("v", "asserted_at"))
	for _, c := range []string{"author", "message"} {
		result.Columns = append(result.Columns, sql.As(sql.Call("_commit_"+c, sql.Column("v", "sys_from")), c))
	}
	ctes := []*logical.CTEDef{steps}
	q, err := v.bind("HISTORY", v.tree.Statement(result.Node()), &scope{CTEs: ctes}, nil)
	if err != nil {
		return nil, err
	}
	q.CTEs = ctes
	return logical.NewQueryRelation("history", q), nil
}

// bindSteps returns a CTE with the commits that changed a table of the view ("start"), each with its
// timestamp ("at"), successor ("next") and position ("step"). It begins where all tables have
// retained their history.
//
// The tables are read without privilege checks, because the caller may have access only to the view.
// A commit appears in the result of History only if it changed rows that the caller can see.
func (v *versionedView) bindSteps(ctx *fn.Context) (*logical.CTEDef, error) {
	var tree sql.Builder
	var horizon uint64
	var horizonMicros int64
	var scans []sql.Select
	names := plan.Overlay{Base: plan.EmptyCatalog{}, Relations: map[string]*plan.Relation{}}
	for _, id := range slices.Sorted(maps.Keys(v.tables)) {
		if ctx.Session != nil {
			since, micros := ctx.Session.KnownSince(id)
			horizon, horizonMicros = max(horizon, since), max(horizonMicros, micros)
		}
		name, all := tree.Alias("table"), &sql.TimeClause{Kind: sql.TimeAll}
		names.Relations[name] = &plan.Relation{Table: v.tables[id]}
		table := sql.From(tree.WithTimes(sql.Table("", name, ""), sql.Times{System: all, Valid: all}))
		for _, c := range []string{"_sys_from", "_sys_to"} {
			bound, at := sql.Column(c), sql.Call("max", sql.Column(c+"_at"))
			scans = append(scans, sql.Select{Columns: []*pg.Node{sql.As(bound, "start"), sql.As(at, "at")}, From: table, GroupBy: []*pg.Node{bound}})
		}
	}
	horizonAt := sql.Cast(sql.String(time.UnixMicro(horizonMicros).UTC().Format(time.RFC3339Nano)), sql.TypeName("timestamptz", false))
	scans = append(scans, sql.Select{Columns: []*pg.Node{sql.Int(int64(horizon)), horizonAt}})
	start := sql.Column("start")
	steps := sql.Select{
		Columns: []*pg.Node{
			start, sql.As(sql.Call("max", sql.Column("at")), "at"),
			sql.As(sql.Over(sql.Call("lead", start), nil, start), "next"), sql.As(sql.Over(sql.Call("row_number"), nil, start), "step"),
		},
		From:    []*pg.Node{sql.Subquery(sql.Union(true, scans[0], scans[1:]...), "commits")},
		Where:   []*pg.Node{sql.Op(start, ">=", sql.Int(int64(max(horizon, 1))))},
		GroupBy: []*pg.Node{start},
	}
	q, err := v.bind("HISTORY", tree.Statement(steps.Node()), nil, names)
	if err != nil {
		return nil, err
	}
	return &logical.CTEDef{Name: v.tree.Alias("steps"), Cols: q.Cols, Query: q}, nil
}
