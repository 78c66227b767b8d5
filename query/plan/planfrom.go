package plan

import "slices"

// joiner plans an inner join of any number of FROM items.
type joiner struct {
	p     *planner
	outer *outerLink
	items []fromItem
	rels  []relSet // relations of each item
	deps  []relSet // siblings that an item refers to laterally
	local relSet   // all relations of the group

	own     [][]Expr // single-item predicates, by item
	joins   []Expr   // predicates on several items
	tops    []Expr   // predicates on no item
	semis   []*plannedSemi
	classes []*equivalenceClass
}

// planFrom plans a list of FROM items and their predicates.
func (p *planner) planFrom(items []fromItem, where []Expr, outer *outerLink) (Node, *layout, error) {
	items, where = flatten(items, where, p.rules)
	if p.rules.enabled(ruleFactorOr) {
		where = factorOrs(where, p.uses)
	}
	j := joiner{p: p, outer: outer, items: items, local: relSet{}}
	for _, it := range items {
		r := relsOf(it)
		j.rels = append(j.rels, r)
		j.local = j.local.union(r)
	}
	for _, it := range items {
		j.deps = append(j.deps, dependsOn(it, j.local))
	}
	j.own = make([][]Expr, len(items))
	for _, c := range where {
		j.place(c)
	}
	return j.plan()
}

// flatten merges inner joins and nested groups into one list of items and one list of predicates.
// It first reduces outer joins under NULL-rejecting predicates.
func flatten(items []fromItem, where []Expr, rules ruleConfig) ([]fromItem, []Expr) {
	var out []fromItem
	conds := slices.Clone(where)
	for i := 0; i < len(items); i++ {
		switch it := items[i].(type) {
		case *fromGroup:
			items = slices.Concat(items[:i], it.items, items[i+1:])
			conds = append(conds, it.where...)
			i--
		case *joinItem:
			join := *it
			if rules.enabled(ruleReduceOuterJoin) {
				join.kind = reduceJoin(it, conds)
			}
			if join.flattens() && rules.enabled(ruleFlattenJoins) {
				items = slices.Concat(items[:i], []fromItem{it.left, it.right}, items[i+1:])
				conds = append(conds, it.on...)
				i--
				continue
			}
			out = append(out, &join)
		default:
			out = append(out, it)
		}
	}
	return out, conds
}

// flattens reports whether the join is no more than a product with a filter.
func (j joinItem) flattens() bool {
	j.keepOuter = false // it only keeps an outer join from being reduced
	return j.kind == JoinInner && j.plain() && !slices.ContainsFunc(j.on, hasVolatile)
}

// reduceJoin returns the kind to which the predicates above an outer join reduce it.
func reduceJoin(j *joinItem, conds []Expr) JoinKind {
	if j.keepOuter {
		return j.kind
	}
	left, right := false, false // a predicate rejects the NULL-extended rows of that side
	l, r := relsOf(j.left), relsOf(j.right)
	for _, c := range conds {
		left = left || rejectsNulls(c, l)
		right = right || rejectsNulls(c, r)
	}
	switch {
	case j.kind == JoinLeft && right, j.kind == JoinRight && left, j.kind == JoinFull && left && right:
		return JoinInner
	case j.kind == JoinFull && left:
		return JoinLeft
	case j.kind == JoinFull && right:
		return JoinRight
	}
	return j.kind
}

// rejectsNulls reports whether c cannot be true when all columns of rels are NULL.
func rejectsNulls(c Expr, rels relSet) bool {
	switch c := c.(type) {
	case *IsNull:
		return c.Negated && isStrictIn(c.Arg, rels)
	case *And:
		return slices.ContainsFunc(c.Args, func(e Expr) bool { return rejectsNulls(e, rels) })
	case *Or:
		return !slices.ContainsFunc(c.Args, func(e Expr) bool { return !rejectsNulls(e, rels) })
	case *Not:
		return isStrictIn(c.Arg, rels)
	}
	return isStrictIn(c, rels)
}

// isStrictIn reports whether e is NULL whenever all columns of rels are NULL.
func isStrictIn(e Expr, rels relSet) bool {
	switch e := e.(type) {
	case *columnVar:
		return rels[e.rel]
	case *Call:
		if e.Fn.NullCall || e.Fn.Set {
			return false
		}
		return slices.ContainsFunc(e.Args, func(a Expr) bool { return isStrictIn(a, rels) })
	case *Cast:
		return isStrictIn(e.Arg, rels)
	case *In:
		return isStrictIn(e.Arg, rels)
	case *Not:
		return isStrictIn(e.Arg, rels)
	}
	return false
}

// place classifies a predicate by the items that it references.
func (j *joiner) place(c Expr) {
	if s, ok := matchSemiJoin(c, j.local, j.p.rules); ok {
		j.semis = append(j.semis, &plannedSemi{semiJoinSpec: s})
		return
	}
	used := j.local.used(c)
	if len(used) == 0 && (len(j.items) == 0 || !foldsAtBind(c)) {
		j.tops = append(j.tops, c)
		return
	}
	for i, r := range j.rels {
		if r.containsAll(used) {
			j.own[i] = append(j.own[i], c)
			return
		}
	}
	j.joins = append(j.joins, c)
}

func (j *joiner) plan() (Node, *layout, error) {
	var n Node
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
	n, err = j.p.filter(n, l, j.tops)
	return n, l, err
}

// keepsWrittenOrder reports whether cost-based ordering is skipped: there are too few or too many
// items, one is lateral, or all are virtual tables without lookups.
func (j *joiner) keepsWrittenOrder() bool {
	if len(j.items) < 2 || len(j.items) > maxOrdered || !j.p.rules.enabled(ruleReorderJoins) {
		return true
	}
	choice := false
	for i, it := range j.items {
		if len(j.deps[i]) > 0 {
			return true
		}
		eachRelation(it, func(r *relation) {
			choice = choice || r.table == nil || r.table.Table != nil || r.table.Virtual != nil && r.table.Virtual.Finds != nil
		})
	}
	return !choice
}

// inOrder joins the items as they are written.
func (j *joiner) inOrder() (Node, *layout, error) {
	n, l := oneRow(), newLayout(nil, j.outer)
	have := relSet{}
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
		have = have.union(j.rels[i])
	}
	return n, l, nil
}

// pick chooses the next item in FROM order, preferring one that avoids a cross join.
func (j *joiner) pick(left []int, have relSet) int {
	fallback := -1
	used := make([]relSet, len(j.joins))
	for i, c := range j.joins {
		used[i] = j.local.used(c)
	}
	for k, i := range left {
		if !have.containsAll(j.deps[i]) {
			continue
		}
		if fallback < 0 {
			fallback = k
		}
		if len(have) == 0 || len(used) == 0 {
			break
		}
		for _, u := range used {
			if j.rels[i].intersects(u) && u.within(have, j.rels[i]) {
				return k
			}
		}
	}
	// Lateral references form no cycles, so one item is always free.
	return max(fallback, 0)
}

// add joins item i to the plan built so far.
func (j *joiner) add(n Node, l *layout, i int, have relSet, first bool) (Node, *layout, error) {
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
	with := have.union(j.rels[i])
	var conds, rest []Expr
	for _, c := range j.joins {
		if with.containsAll(j.local.used(c)) {
			conds = append(conds, c)
		} else {
			rest = append(rest, c)
		}
	}
	j.joins = rest
	join, out, err := j.p.join(JoinInner, n, l, have, rn, rl, j.rels[i], conds)
	if err != nil {
		return nil, nil, err
	}
	if lateral {
		join.Lateral = true
		join.keysToResidual()
		return join, out, nil
	}
	fused, out := j.p.fuse(join, out)
	return fused, out, nil
}

// keysToResidual makes a lateral join check its conditions row by row.
func (j *Join) keysToResidual() {
	if conds, ok := j.keyConditions(); ok {
		j.Residual = conjoin(append(Conjuncts(j.Residual), conds...))
		j.LeftKeys, j.RightKeys = nil, nil
	}
}

// join builds a Join and splits its predicates into keys and a residual.
func (p *planner) join(kind JoinKind, ln Node, ll *layout, lrels relSet, rn Node, rl *layout, rrels relSet, conds []Expr) (*Join, *layout, error) {
	both := newLayout(slices.Concat(ll.exprs, rl.exprs), ll.outer)
	// The right input of a lateral join is one level deeper, but its keys belong to the join. Like all
	// expressions of an operator, they count outer references from the operator's own level.
	if rl.outer != ll.outer {
		rl = newLayout(rl.exprs, ll.outer)
	}
	out := &Join{Kind: kind, Left: ln, Right: rn, Out: append(slices.Clone(ln.Columns()), rn.Columns()...)}
	var residual []Expr
	for _, c := range conds {
		l, r, ok := equiJoinKeys(c, lrels, rrels)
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
		p.uses.release(c, lrels, rrels)
	}
	out.Residual = conjoin(residual)
	if kind == JoinInner && len(conds) == 0 {
		out.Kind = JoinCross
	}
	return out, both, nil
}

// equiJoinKeys matches a hashable equality between two sets of relations and returns the operand of
// each.
func equiJoinKeys(c Expr, lrels, rrels relSet) (l, r Expr, ok bool) {
	eq, isCall := c.(*Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 {
		return nil, nil, false
	}
	a, b := eq.Args[0], eq.Args[1]
	if !hashable(a.Type(), b.Type()) || contains(c, func(e Expr) bool { _, sub := e.(*subqueryExpr); return sub || immovable(e) }) {
		return nil, nil, false
	}
	aRels, bRels := lrels.union(rrels).used(a), lrels.union(rrels).used(b)
	if len(aRels) == 0 || len(bRels) == 0 {
		return nil, nil, false
	}
	switch {
	case lrels.containsAll(aRels) && rrels.containsAll(bRels):
		return a, b, true
	case lrels.containsAll(bRels) && rrels.containsAll(aRels):
		return b, a, true
	}
	return nil, nil, false
}

// item plans one item and the conditions on it alone.
func (p *planner) item(it fromItem, where []Expr, outer *outerLink) (Node, *layout, error) {
	switch it := it.(type) {
	case *relItem:
		return p.scan(it.rel, where, outer)
	case *joinItem:
		if it.asof || it.kind == JoinSemi || it.kind == JoinAnti {
			return p.extendedJoin(it, where, outer)
		}
		return p.outerJoin(it, where, outer)
	}
	g := it.(*fromGroup)
	return p.planFrom(g.items, append(slices.Clone(g.where), where...), outer)
}

// pushesPastJoin reports whether a predicate may be evaluated on an input of a join.
func (p *planner) pushesPastJoin(c Expr) bool {
	return p.rules.enabled(rulePushJoinPredicate) && !hasVolatile(c)
}

// outerJoin plans LEFT, RIGHT and FULL JOIN, and an inner join that was not flattened. Conditions of
// WHERE move to the side whose rows are kept, those of ON to the side whose rows are not. In an
// inner join, both kinds can become join keys or move to either side.
func (p *planner) outerJoin(j *joinItem, where []Expr, outer *outerLink) (Node, *layout, error) {
	lrels, rrels := relsOf(j.left), relsOf(j.right)
	all := lrels.union(rrels)
	var lown, rown, on, above []Expr
	conds, inner := slices.Clip(j.on), j.kind == JoinInner
	for _, c := range where {
		used := all.used(c)
		switch {
		case !p.pushesPastJoin(c):
			above = append(above, c)
		case inner && !hasSubExpr(c):
			conds = append(conds, c)
		case j.kind == JoinLeft && lrels.containsAll(used):
			lown = append(lown, c)
		case j.kind == JoinRight && rrels.containsAll(used):
			rown = append(rown, c)
		default:
			above = append(above, c)
		}
	}
	for _, c := range conds {
		used := all.used(c)
		switch {
		case len(used) == 0 || !p.pushesPastJoin(c):
			on = append(on, c)
		case (inner || j.kind == JoinLeft) && rrels.containsAll(used):
			rown = append(rown, c)
		case (inner || j.kind == JoinRight) && lrels.containsAll(used):
			lown = append(lown, c)
		default:
			on = append(on, c)
		}
	}
	ln, ll, err := p.planFrom([]fromItem{j.left}, lown, outer)
	if err != nil {
		return nil, nil, err
	}
	router := outer
	lateral := len(dependsOn(j.right, lrels)) > 0
	if lateral {
		router = &outerLink{layout: ll}
	}
	rn, rl, err := p.planFrom([]fromItem{j.right}, rown, router)
	if err != nil {
		return nil, nil, err
	}
	if j.kind == JoinRight && !lateral && isPlainScan(rn) && p.rules.enabled(ruleLeafJoin) {
		j = &joinItem{kind: JoinLeft, left: j.right, right: j.left, on: j.on}
		ln, ll, lrels, rn, rl, rrels = rn, rl, rrels, ln, ll, lrels
	}
	join, l, err := p.join(j.kind, ln, ll, lrels, rn, rl, rrels, on)
	if err != nil {
		return nil, nil, err
	}
	if lateral {
		join.Lateral = true
		join.keysToResidual()
		n, err := p.filter(join, l, above)
		return n, l, err
	}
	n, l := p.fuse(join, l)
	n, err = p.filter(n, l, above)
	return n, l, err
}
