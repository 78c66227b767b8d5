package sqlbind

import (
	"cmp"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A SEQUENCED LEFT JOIN returns the matches of the inner join, and a NULL-extended row for each gap:
// a maximal part of a left row's period without a match. It runs as an ordinary left join. With the
// matches of one left row sorted by their start, each joined row then yields up to three pieces:
//
//  1. the match itself;
//  2. the gap between the earlier matches and this one;
//  3. for the last row, the gap up to the end of the left period.
//
// In these expressions, [lf, lt) and [rf, rt) are the periods, and id numbers the left rows.
const (
	coveredUntil = "greatest(lf, max(rt) OVER (PARTITION BY id ORDER BY rf, rt ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING))"
	isLastMatch  = "lead(id) OVER (PARTITION BY id ORDER BY rf, rt) IS NULL"
	pieceExists  = "CASE piece WHEN 1 THEN rf IS NOT NULL WHEN 2 THEN covered < rf ELSE is_last AND greatest(covered, rt) < lt END"
	pieceStart   = "CASE piece WHEN 1 THEN greatest(lf, rf) WHEN 2 THEN covered ELSE greatest(covered, rt) END"
	pieceEnd     = "CASE piece WHEN 1 THEN least(lt, rt) WHEN 2 THEN rf ELSE lt END"
)

// expandSequencedLeftJoins replaces each SEQUENCED LEFT JOIN in the FROM clause of q with a derived
// table. It runs after q has been bound, so that the derived table reads only the columns that q
// uses.
func expandSequencedLeftJoins(q *logical.Query, bind bindFunc) error {
	body, ok := q.Body.(*logical.SelectBody)
	if !ok {
		return nil
	}
	var from logical.FromItem = body.From
	return expandItem(q, &from, bind)
}

func expandItem(q *logical.Query, slot *logical.FromItem, bind bindFunc) (err error) {
	switch it := (*slot).(type) {
	case *logical.FromGroup:
		for i := 0; i < len(it.Items) && err == nil; i++ {
			err = expandItem(q, &it.Items[i], bind)
		}
	case *logical.JoinItem:
		if err = expandItem(q, &it.Left, bind); err == nil {
			err = expandItem(q, &it.Right, bind)
		}
		if err == nil && it.Pieces != nil {
			err = expandJoin(q, slot, it, bind)
		}
	}
	return err
}

func expandJoin(q *logical.Query, slot *logical.FromItem, join *logical.JoinItem, bind bindFunc) error {
	// logical.Substitute cannot rewrite the columns of an aggregate that belongs to q but is
	// written inside a subquery.
	if q.Body.(*logical.SelectBody).AggOwner != nil {
		return sqlerr.New(sqlerr.FeatureNotSupported, "SEQUENCED LEFT JOIN is not supported when a subquery aggregates columns of the outer query")
	}
	left, numbered := join.Left, &logical.Relation{}
	id := &logical.WindowExpr{WindowCall: plan.WindowCall{Func: "row_number", Frame: plan.DefaultFrame, Typ: schema.Int64}}
	used := replaceItem(q, &join.Left, numbered, 1)
	*numbered = *logical.NewQueryRelation("", project(left, []logical.Target{{Name: "id", Expr: id}}, used))

	pieces := join.Pieces
	used = replaceItem(q, slot, pieces, len(pieces.Cols))
	targets := []logical.Target{{Name: "id", Expr: numbered.Ref(0, -1)}}
	for i, name := range []string{"lf", "lt", "rf", "rt"} {
		targets = append(targets, logical.Target{Name: name, Expr: join.Periods[i]})
	}
	join.Periods, join.Pieces = nil, nil
	split, err := splitIntoPieces(project(join, targets, used), used, logical.RelsOf(join.Right), bind)
	if err == nil {
		*pieces = *logical.NewQueryRelation("", split)
	}
	return err
}

// replaceItem replaces a FROM item of q with rel. It returns the item's columns that the rest of q
// uses, which rel must provide in this order, starting at column first.
func replaceItem(q *logical.Query, slot *logical.FromItem, rel *logical.Relation, first int) (used []*logical.ColumnVar) {
	inside, places := logical.RelsOf(*slot), map[logical.VarKey]int{}
	*slot = &logical.RelItem{Rel: rel}
	logical.Substitute(q, func(e plan.Expr) plan.Expr {
		v, ok := e.(*logical.ColumnVar)
		if !ok || !inside[v.Rel] {
			return e
		}
		key := logical.VarKey{Rel: v.Rel, Col: v.Col}
		if _, seen := places[key]; !seen {
			places[key], used = first+len(used), append(used, v)
		}
		return &logical.ColumnVar{Rel: rel, Col: places[key], Typ: v.Typ, Loc: v.Loc}
	})
	return used
}

// project returns a query over item whose select list is targets, followed by the columns in used.
func project(item logical.FromItem, targets []logical.Target, used []*logical.ColumnVar) *logical.Query {
	for i, v := range used {
		targets = append(targets, logical.Target{Name: usedName(i), Expr: v})
	}
	q := &logical.Query{Body: &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{item}}, Targets: targets}}
	for _, t := range targets {
		q.Cols = append(q.Cols, logical.OutputColumn{Name: t.Name, Typ: t.Expr.Type()})
	}
	return q
}

func usedName(i int) string { return "c" + strconv.Itoa(i) }

// splitIntoPieces returns a query that splits the joined rows into periods with a match and gaps
// without one. Its columns are the start and the end of each piece, followed by the columns in
// used. In a gap, the columns of the relations in right are NULL.
func splitIntoPieces(joined *logical.Query, used []*logical.ColumnVar, right logical.RelSet, bind bindFunc) (_ *logical.Query, err error) {
	var tree sql.Builder
	parse := func(text string) *pg.Node {
		n, failed := tree.Expression(text)
		err = cmp.Or(err, failed)
		return n
	}
	input := &logical.CTEDef{Name: "joined", Cols: joined.Cols, Query: joined}
	sorted := sql.Select{
		Columns: []*pg.Node{sql.Star(), sql.As(parse(coveredUntil), "covered"), sql.As(parse(isLastMatch), "is_last")},
		From:    sql.From(sql.Table("", input.Name, "")),
	}
	kinds := sql.FromCall(sql.Call("generate_series", sql.Int(1), sql.Int(3)))[0]
	kinds.GetRangeFunction().Alias = &pg.Alias{Aliasname: "piece"}
	sel := sql.Select{
		Columns: []*pg.Node{sql.As(parse(pieceStart), "valid_from"), sql.As(parse(pieceEnd), "valid_to")},
		From:    []*pg.Node{sorted.As("sorted"), kinds}, Where: []*pg.Node{parse(pieceExists)},
	}
	for i, v := range used {
		value := sql.Column(usedName(i))
		if right[v.Rel] {
			value = sql.Case(sql.Equal(sql.Column("piece"), sql.Int(1)), value)
		}
		sel.Columns = append(sel.Columns, sql.As(value, usedName(i)))
	}
	if err != nil {
		return nil, err
	}
	q, err := bind("SEQUENCED LEFT JOIN", tree.Statement(sel.Node()), &scope{CTEs: []*logical.CTEDef{input}}, plan.EmptyCatalog{})
	if err != nil {
		return nil, err
	}
	// Inline the CTE. It was needed only to give the generated query a name for its input.
	for r := range logical.DefinedIn(q) {
		if r.CTE == input {
			r.CTE, r.Query = nil, joined
		}
	}
	// Restore type modifiers, such as the length of varchar(n), which the generated CASE
	// expressions drop.
	for i, v := range used {
		col := len(q.Cols) - len(used) + i
		if t := &q.Body.(*logical.SelectBody).Targets[col]; t.Expr.Type() != v.Typ {
			t.Expr, q.Cols[col].Typ = &plan.Cast{Arg: t.Expr, Typ: v.Typ}, v.Typ
		}
	}
	return q, nil
}
