package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// joiner plans an inner join of any number of FROM items.
type joiner struct {
	p     *planner
	outer *outerLink
	items []logical.FromItem
	rels  []logical.RelSet // relations of each item
	deps  []logical.RelSet // for each item, the relations it references laterally
	local logical.RelSet   // relations of all items

	own     [][]plan.Expr // for each FROM item, the predicates that reference only that item
	joins   []plan.Expr   // predicates on several items
	tops    []plan.Expr   // predicates that are applied after all joins and semi joins
	semis   []*plannedSemi
	classes []*equivalenceClass
}

// planFrom plans a list of FROM items and their predicates.
func (p *planner) planFrom(items []logical.FromItem, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	items, where = logical.Flatten(items, where, p.rules)
	if p.rules.Enabled(optrule.FactorOr) {
		where = factorOrs(where, p.uses)
	}
	if p.rules.Enabled(optrule.ReorderJoins) {
		items = groupLaterals(items, where)
	}
	j := joiner{p: p, outer: outer, items: items, local: logical.RelSet{}}
	for _, it := range items {
		r := logical.RelsOf(it)
		j.rels = append(j.rels, r)
		j.local = j.local.Union(r)
	}
	for _, it := range items {
		j.deps = append(j.deps, logical.DependsOn(it, j.local))
	}
	j.own = make([][]plan.Expr, len(items))
	early, late := norm.SplitConjuncts(where, j.local, p.uses, j.followsJoins)
	for _, c := range early {
		j.place(c)
	}
	for _, c := range late {
		if s, ok := logical.MatchSemiJoin(c, j.local, p.rules); ok {
			j.addSemi(s)
		} else {
			j.tops = append(j.tops, c)
		}
	}
	return j.plan()
}

// followsJoins reports whether a predicate is applied after the FROM items are joined: it becomes a
// semi join, or references none of them.
func (j *joiner) followsJoins(c plan.Expr) bool {
	if _, ok := logical.MatchSemiJoin(c, j.local, j.p.rules); ok {
		return true
	}
	return j.local.UnusedBy(c) && (len(j.items) == 0 || !norm.FoldsAtBind(c))
}

// place assigns a predicate to the item that it references, or to the joins.
func (j *joiner) place(c plan.Expr) {
	used := j.local.Used(c)
	for i, r := range j.rels {
		if r.ContainsAll(used) {
			j.own[i] = append(j.own[i], c)
			return
		}
	}
	j.joins = append(j.joins, c)
}

func (j *joiner) plan() (plan.Node, *layout, error) {
	var n plan.Node
	var l *layout
	var err error
	if j.keepsWrittenOrder() {
		n, l, err = j.inOrder()
	} else {
		n, l, err = j.byCost()
	}
	if err != nil {
		return nil, nil, err
	}
	for _, s := range j.semis {
		if n, l, err = j.semi(n, l, s); err != nil {
			return nil, nil, err
		}
	}
	n, err = j.p.filterRows(n, l, j.local, j.tops)
	return n, l, err
}

// keepsWrittenOrder reports whether cost-based ordering is skipped: there are too few or too many
// items, one is lateral (see groupLaterals), all are functions, or all are virtual tables without lookups.
func (j *joiner) keepsWrittenOrder() bool {
	if len(j.items) < 2 || len(j.items) > maxReorderedItems || !j.p.rules.Enabled(optrule.ReorderJoins) {
		return true
	}
	choice, onlyFunctions := false, true
	for i, it := range j.items {
		if len(j.deps[i]) > 0 {
			return true
		}
		logical.EachRelation(it, func(r *logical.Relation) {
			onlyFunctions = onlyFunctions && r.Call != nil
			choice = choice || r.Table == nil || r.Table.Table != nil || r.Table.Virtual != nil && r.Table.Virtual.Finds != nil
		})
	}
	return !choice || onlyFunctions
}

// inOrder joins the FROM items without cost-based reordering.
func (j *joiner) inOrder() (plan.Node, *layout, error) {
	n, l := oneRow(), newLayout(nil, j.outer)
	have := logical.RelSet{}
	left := make([]int, len(j.items))
	for i := range left {
		left[i] = i
	}
	for first := true; len(left) > 0; first = false {
		k := j.pick(left, have)
		i := left[k]
		left = slices.Delete(left, k, k+1)
		var err error
		if n, l, err = j.add(n, l, i, have, first); err != nil {
			return nil, nil, err
		}
		have = have.Union(j.rels[i])
	}
	return n, l, nil
}

// pick chooses the next item in FROM order. To avoid a cross join, it prefers an item with a join
// predicate, and then a lateral item.
func (j *joiner) pick(left []int, have logical.RelSet) int {
	fallback := -1
	used := make([]logical.RelSet, len(j.joins))
	for i, c := range j.joins {
		used[i] = j.local.Used(c)
	}
	for k, i := range left {
		if !have.ContainsAll(j.deps[i]) {
			continue
		}
		if fallback < 0 || len(j.deps[i]) > 0 && len(j.deps[left[fallback]]) == 0 {
			fallback = k
		}
		if len(have) == 0 || len(used) == 0 {
			break
		}
		for _, u := range used {
			if j.rels[i].Intersects(u) && u.Within(have, j.rels[i]) {
				return k
			}
		}
	}
	// Lateral references cannot form a cycle, so there is always an item whose dependencies are
	// already joined.
	return max(fallback, 0)
}

// add joins item i to the plan built so far.
func (j *joiner) add(n plan.Node, l *layout, i int, have logical.RelSet, first bool) (plan.Node, *layout, error) {
	outer := j.outer
	lateral := len(j.deps[i]) > 0
	if lateral {
		outer = &outerLink{layout: l}
	}
	rn, rl, err := j.p.item(j.items[i], j.own[i], outer)
	if err != nil {
		return nil, nil, err
	}
	if first {
		return rn, rl, nil
	}
	with := have.Union(j.rels[i])
	var conds, rest []plan.Expr
	for _, c := range j.joins {
		if with.ContainsAll(j.local.Used(c)) {
			conds = append(conds, c)
		} else {
			rest = append(rest, c)
		}
	}
	j.joins = rest
	join, out, err := j.p.join(plan.JoinInner, n, l, have, rn, rl, j.rels[i], conds)
	if err != nil {
		return nil, nil, err
	}
	if lateral {
		n, l = j.p.lateral(join, out, j.items[i], have)
		return n, l, nil
	}
	fused, out := j.p.fuse(join, out)
	return fused, out, nil
}

// lateral makes j, whose layout is l, a lateral join of the relations left with the item right. If right is a
// function, lateral drops the columns that nothing else reads, so that the elements of an array do not each
// carry the whole array through the sorts, joins and exchanges that follow.
func (p *planner) lateral(j *plan.Join, l *layout, right logical.FromItem, left logical.RelSet) (plan.Node, *layout) {
	j.Lateral = true
	j.KeysToResidual()
	// Planning a subquery can already have dropped some uses of the columns in it.
	item, ok := right.(*logical.RelItem)
	if !ok || item.Rel.Call == nil || logical.HasSubquery(item.Rel.Call) {
		return j, l
	}
	p.uses.Release(item.Rel.Call, left, nil)
	used, positions := p.usedColumns(l)
	if last := len(l.exprs) - 1; len(positions) == 0 { // rows without columns could not stay on the servers
		used, positions = newLayout(l.exprs[last:], l.outer), []int{last}
	}
	if len(positions) == len(l.exprs) {
		return j, l
	}
	narrow := &plan.Project{Input: j}
	for _, i := range positions {
		narrow.Exprs, narrow.Out = append(narrow.Exprs, plan.ColumnRef(j, i)), append(narrow.Out, j.Out[i])
	}
	return narrow, used
}

// usedColumns returns the part of l that the rest of the query reads, and the positions of its columns in l.
func (p *planner) usedColumns(l *layout) (used *layout, positions []int) {
	var kept []plan.Expr
	for i, e := range l.exprs {
		if v, ok := e.(*logical.ColumnVar); !ok || p.uses.Count(v.Rel, v.Col) > 0 {
			kept, positions = append(kept, e), append(positions, i)
		}
	}
	return newLayout(kept, l.outer), positions
}

// join builds a Join and splits its predicates into keys and a residual.
func (p *planner) join(
	kind plan.JoinKind, ln plan.Node, ll *layout, lrels logical.RelSet, rn plan.Node, rl *layout,
	rrels logical.RelSet, conds []plan.Expr,
) (*plan.Join, *layout, error) {
	plan.Charge(p.ctx, (len(ll.exprs)+len(rl.exprs))*plan.NodeBytes)
	both := newLayout(slices.Concat(ll.exprs, rl.exprs), ll.outer)
	// The right input of a lateral join is planned like a subquery, one nesting level below the
	// join. The join itself evaluates the right keys, so their outer references must be resolved
	// from the join's level, which is that of the left input.
	if rl.outer != ll.outer {
		rl = newLayout(rl.exprs, ll.outer)
	}
	out := &plan.Join{Kind: kind, Left: ln, Right: rn, Out: append(slices.Clone(ln.Columns()), rn.Columns()...)}
	var residual []plan.Expr
	for _, c := range conds {
		l, r, ok := logical.EquiJoinKeys(c, lrels, rrels)
		if !ok {
			x, err := p.lower(c, both)
			if err != nil {
				return nil, nil, err
			}
			residual = append(residual, x)
			continue
		}
		lk, err := p.lower(l, ll)
		if err != nil {
			return nil, nil, err
		}
		rk, err := p.lower(r, rl)
		if err != nil {
			return nil, nil, err
		}
		out.LeftKeys, out.RightKeys = append(out.LeftKeys, lk), append(out.RightKeys, rk)
	}
	for _, c := range conds {
		p.uses.Release(c, lrels, rrels)
	}
	out.Residual = plan.Conjoin(residual)
	if kind == plan.JoinInner && len(conds) == 0 {
		out.Kind = plan.JoinCross
	}
	return out, both, nil
}

// item plans one FROM item with the predicates that refer only to that item.
func (p *planner) item(it logical.FromItem, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	switch it := it.(type) {
	case *logical.RelItem:
		return p.scan(it.Rel, where, outer)
	case *logical.JoinItem:
		if it.Asof || it.Kind == plan.JoinSemi || it.Kind == plan.JoinAnti {
			return p.extendedJoin(it, where, outer)
		}
		return p.outerJoin(it, where, outer)
	}
	g := it.(*logical.FromGroup)
	return p.planFrom(g.Items, append(slices.Clone(g.Where), where...), outer)
}

// pushesPastJoin reports whether a predicate may be evaluated on an input of a join.
func (p *planner) pushesPastJoin(c plan.Expr) bool {
	return p.rules.Enabled(optrule.PushJoinPredicate) && !logical.HasVolatile(c)
}

// outerJoin plans LEFT, RIGHT and FULL JOIN, and an inner join that was not flattened. WHERE
// predicates are pushed to the preserved side, and ON predicates to the nullable side. In an inner
// join, both kinds can become join keys or move to either side.
func (p *planner) outerJoin(j *logical.JoinItem, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	lrels, rrels := logical.RelsOf(j.Left), logical.RelsOf(j.Right)
	all := lrels.Union(rrels)
	var lown, rown, on, above []plan.Expr
	conds, inner := slices.Clip(j.On), j.Kind == plan.JoinInner
	for _, c := range where {
		used := all.Used(c)
		switch {
		case !p.pushesPastJoin(c):
			above = append(above, c)
		case inner && !logical.HasSubquery(c):
			conds = append(conds, c)
		case j.Kind == plan.JoinLeft && lrels.ContainsAll(used):
			lown = append(lown, c)
		case j.Kind == plan.JoinRight && rrels.ContainsAll(used):
			rown = append(rown, c)
		default:
			above = append(above, c)
		}
	}
	lateral := len(logical.DependsOn(j.Right, lrels)) > 0
	for _, c := range conds {
		used := all.Used(c)
		switch {
		case len(used) == 0 || !p.pushesPastJoin(c):
			on = append(on, c)
		case (inner || j.Kind == plan.JoinLeft) && rrels.ContainsAll(used):
			rown = append(rown, c)
		case lateral && norm.CanFail(c): // c may contain the output of a pulled-up subquery, whose WHERE clause guards it
			on = append(on, c)
		case (inner || j.Kind == plan.JoinRight) && lrels.ContainsAll(used):
			lown = append(lown, c)
		default:
			on = append(on, c)
		}
	}
	ln, ll, err := p.planFrom([]logical.FromItem{j.Left}, lown, outer)
	if err != nil {
		return nil, nil, err
	}
	router := outer
	if lateral {
		router = &outerLink{layout: ll}
	}
	rn, rl, err := p.planFrom([]logical.FromItem{j.Right}, rown, router)
	if err != nil {
		return nil, nil, err
	}
	if j.Kind == plan.JoinRight && !lateral && plan.IsPlainScan(rn) && p.rules.Enabled(optrule.LeafJoin) {
		j = &logical.JoinItem{Kind: plan.JoinLeft, Left: j.Right, Right: j.Left, On: j.On}
		ln, ll, lrels, rn, rl, rrels = rn, rl, rrels, ln, ll, lrels
	}
	join, l, err := p.join(j.Kind, ln, ll, lrels, rn, rl, rrels, on)
	if err != nil {
		return nil, nil, err
	}
	if lateral {
		n, l := p.lateral(join, l, j.Right, lrels)
		n, err := p.filter(n, l, above)
		return n, l, err
	}
	if i := slices.IndexFunc(above, func(c plan.Expr) bool { return p.selectsUnmatched(c, join, rl) }); i >= 0 {
		p.uses.Drop(above[i])
		above = slices.Delete(above, i, i+1)
		join.Kind, join.Out, l = plan.JoinAnti, join.Out[:len(ln.Columns())], ll
	}
	n, l := p.fuse(join, l)
	n, err = p.filter(n, l, above)
	return n, l, err
}

// selectsUnmatched reports whether cond, a predicate above the left join j, turns j into an anti
// join. A join key is never NULL in a matched row, so IS NULL on a right key selects exactly the
// unmatched rows. Above the join, nothing but cond may read the columns of the right side, which
// right lists.
func (p *planner) selectsUnmatched(cond plan.Expr, j *plan.Join, right *layout) bool {
	test, ok := cond.(*plan.IsNull)
	if !ok || test.Negated || j.Kind != plan.JoinLeft || !p.rules.Enabled(optrule.LeftToAntiJoin) ||
		logical.HasVolatile(j.Residual) || hasSubquery(j.Residual) {
		return false
	}
	col := right.find(test.Arg)
	for i, e := range right.exprs {
		allowed := 0
		if i == col {
			allowed = 1
		}
		if v, ok := e.(*logical.ColumnVar); !ok || p.uses.Count(v.Rel, v.Col) > allowed {
			return false
		}
	}
	return slices.ContainsFunc(j.RightKeys, func(key plan.Expr) bool {
		if cast, ok := key.(*plan.Cast); ok {
			key = cast.Arg
		}
		ref, ok := key.(*plan.ColRef)
		return ok && ref.Index == col
	})
}

// chooseSides decides how the broker runs j. If an input is to be fetched by key lookup, it sets
// j.Lookup. Otherwise it builds the hash table on the left input if that is possible and the left
// input has less than half the rows of the right.
func (p *planner) chooseSides(j *plan.Join) *plan.Join {
	j.Lookup = p.lookupSide(j)
	j.BuildLeft = j.Lookup == plan.NoSide && !j.Lateral && !j.NullAware && j.Asof == nil && len(j.LeftKeys) > 0 && !hasSubquery(j.Residual) &&
		p.est.Cardinality(j.Left).Rows*2 < p.est.Cardinality(j.Right).Rows
	return j
}

// hasSubquery reports whether e contains a subquery. A join with such a predicate cannot swap its
// sides, because the subquery's plan references the joined columns by position.
func hasSubquery(e plan.Expr) bool {
	return plan.Contains(e, func(e plan.Expr) bool { _, ok := e.(*plan.Subquery); return ok })
}

// extendedJoin plans ASOF, SEMI and ANTI JOIN. Predicates on the right side alone are applied
// before matching.
func (p *planner) extendedJoin(j *logical.JoinItem, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	lrels, rrels := logical.RelsOf(j.Left), logical.RelsOf(j.Right)
	all := lrels.Union(rrels)
	if len(logical.DependsOn(j.Right, lrels)) > 0 {
		return nil, nil, sqlerr.Unsupported("LATERAL in an ASOF, SEMI or ANTI JOIN")
	}
	keepsAll := j.Kind == plan.JoinLeft || j.Kind == plan.JoinAnti // left rows that fail ON are preserved
	var lown, rown, on, above []plan.Expr
	for _, c := range where {
		if lrels.ContainsAll(all.Used(c)) && p.pushesPastJoin(c) {
			lown = append(lown, c)
		} else {
			above = append(above, c)
		}
	}
	for _, c := range j.On {
		used := all.Used(c)
		switch {
		case len(used) > 0 && rrels.ContainsAll(used):
			rown = append(rown, c)
		case len(used) > 0 && lrels.ContainsAll(used) && !keepsAll:
			lown = append(lown, c)
		default:
			on = append(on, c)
		}
	}
	ln, ll, err := p.planFrom([]logical.FromItem{j.Left}, lown, outer)
	if err != nil {
		return nil, nil, err
	}
	rn, rl, err := p.planFrom([]logical.FromItem{j.Right}, rown, outer)
	if err != nil {
		return nil, nil, err
	}
	join, l, err := p.join(j.Kind, ln, ll, lrels, rn, rl, rrels, on)
	if err != nil {
		return nil, nil, err
	}
	var n plan.Node = join
	if j.Asof {
		if err := join.ExtractAsof(); err != nil {
			return nil, nil, err
		}
	} else {
		join.Out = join.Out[:len(ln.Columns())]
		n, l = p.fuse(join, ll)
	}
	n, err = p.filter(n, l, above)
	return n, l, err
}
