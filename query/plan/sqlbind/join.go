package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// joinClauses returns the extensions of a join. Finding them can walk all earlier joins, so it checks for cancellation.
func (b *binder) joinClauses(j *pg.JoinExpr) sql.JoinClauses {
	plan.Charge(b.Ctx, 0)
	return b.stmt.JoinOf(j)
}

// extendJoin applies the ASOF, SEQUENCED, SEMI or ANTI keyword, which the parser records outside
// the syntax tree.
func (b *binder) extendJoin(item *logical.JoinItem, j *pg.JoinExpr) error {
	e := b.joinClauses(j)
	word := e.Keyword
	if word == "" {
		return nil
	}
	name := strings.ToUpper(word) + " JOIN"
	item.Tolerance = e.Tolerance
	switch {
	case j.IsNatural:
		return sqlerr.Unsupported("NATURAL " + name)
	case item.Kind != plan.JoinInner && item.Kind != plan.JoinLeft:
		return sqlerr.Unsupported("RIGHT or FULL " + name)
	case word == "asof":
		item.Asof = true
	case word == "sequenced":
		item.Sequenced = true
	case word == "semi":
		item.Kind = plan.JoinSemi
	default:
		item.Kind = plan.JoinAnti
	}
	return nil
}

var joinKinds = map[pg.JoinType]plan.JoinKind{
	pg.JoinType_JOIN_INNER: plan.JoinInner, pg.JoinType_JOIN_LEFT: plan.JoinLeft,
	pg.JoinType_JOIN_RIGHT: plan.JoinRight, pg.JoinType_JOIN_FULL: plan.JoinFull,
}

func (b *binder) join(j *pg.JoinExpr, sc *scope) (logical.FromItem, []*scopeItem, error) {
	kind, ok := joinKinds[j.Jointype]
	if !ok {
		return nil, nil, sqlerr.Unsupported("this kind of join")
	}
	left, leftNames, err := b.fromItem(j.Larg, sc)
	if err != nil {
		return nil, nil, err
	}
	inner := &scope{Parent: sc.Parent, CTEs: sc.CTEs, Items: slices.Clone(sc.Items), Pending: sc.Pending}
	if kind == plan.JoinInner || kind == plan.JoinLeft {
		if err := addItems(inner, leftNames); err != nil {
			if j.Alias != nil {
				// The join's alias hides the duplicate table name, so this is valid SQL. Report it
				// as unsupported instead of as a name conflict.
				err = sqlerr.Unsupported("reusing a table name inside a join that has an alias")
			}
			return nil, nil, err
		}
	}
	right, rightNames, err := b.fromItem(j.Rarg, inner)
	if err != nil {
		return nil, nil, err
	}
	demanded := b.horizonCheck
	b.horizonCheck = nil
	item := &logical.JoinItem{Kind: kind, Left: left, Right: right}
	if err := b.extendJoin(item, j); err != nil {
		return nil, nil, err
	}
	all := append(slices.Clone(leftNames), rightNames...)
	if err := addItems(&scope{}, all); err != nil {
		return nil, nil, err
	}
	using := sqltree.NameParts(j.UsingClause)
	if j.IsNatural {
		using = naturalColumns(leftNames, rightNames)
	}
	switch {
	case len(using) > 0 || j.IsNatural:
		nullExtend(item, leftNames, rightNames) // joinUsing copies the items, so mark them first
		if all, err = joinUsing(b.Checker, item, using, leftNames, rightNames, j); err != nil {
			return nil, nil, err
		}
	case j.Quals != nil:
		// The condition sees the two sides of the join only.
		x := exprBinder{binder: b, sc: &scope{Parent: sc.Parent, CTEs: sc.CTEs, Items: all, Pending: sc.Items}, clause: "JOIN conditions"}
		cond, err := x.condition(j.Quals, "JOIN/ON")
		if err != nil {
			return nil, nil, err
		}
		item.On = plan.Conjuncts(cond)
	}
	if n := b.joinClauses(j).Match; n != nil {
		x := exprBinder{binder: b, sc: &scope{Parent: sc.Parent, CTEs: sc.CTEs, Items: all, Pending: sc.Items}, clause: "JOIN conditions"}
		cond, err := x.condition(n.Node, "MATCH_CONDITION")
		if err != nil {
			return nil, nil, err
		}
		// Put MATCH_CONDITION first, because an ASOF join uses the first inequality to select the
		// nearest row.
		item.On = append(plan.Conjuncts(cond), item.On...)
	}
	if item.Asof {
		if err := b.addAsofBounds(item); err != nil {
			return nil, nil, err
		}
	}
	item.On, b.timePredicates = append(item.On, b.timePredicates...), nil
	nullExtend(item, leftNames, rightNames) // after binding ON, which never sees NULL-extended rows
	if item.Sequenced {
		if all, err = sequencedJoin(b.Checker, item, all, leftNames, rightNames); err != nil {
			return nil, nil, err
		}
	}
	if item.Kind == plan.JoinSemi || item.Kind == plan.JoinAnti {
		all = leftNames // the right side is not visible after a semi or anti join
	}
	if j.Alias != nil {
		all, err = aliasJoin(j.Alias, all)
	}
	return demanded.Apply(item), all, err
}
