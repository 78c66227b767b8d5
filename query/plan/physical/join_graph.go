package physical

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// subplan is a planned FROM item, or a join of several.
type subplan struct {
	node   plan.Node
	layout *layout
	rels   logical.RelSet
}

// byCost plans the FROM items and joins them in the order with the lowest estimated cost.
func (j *joiner) byCost() (plan.Node, *layout, error) {
	if j.p.rules.Enabled(optrule.FactorOr) {
		j.deriveOrFilters()
	}
	if j.p.rules.Enabled(optrule.PropagateEqualities) {
		j.buildClasses()
	}
	parts := make([]subplan, len(j.items))
	for i, it := range j.items {
		n, l, err := j.p.item(it, j.own[i], j.outer)
		if err != nil {
			return nil, nil, err
		}
		parts[i] = subplan{n, l, j.rels[i]}
	}
	if err := j.pushSemiJoins(parts); err != nil {
		return nil, nil, err
	}
	o := j.orderer(parts)
	order := o.order
	if inCatalog(parts) {
		order = o.lookupOrder
	}
	out, err := j.assemble(order(), parts)
	return out.node, out.layout, err
}

// orderer builds the join graph.
func (j *joiner) orderer(parts []subplan) *orderer {
	o := &orderer{}
	for i := range parts {
		o.rows = append(o.rows, j.p.est.Cardinality(parts[i].node).Rows)
		o.leaves = append(o.leaves, j.p.probeLeaves(parts[i].node))
		o.reads = append(o.reads, j.p.scanRows(parts[i].node))
		if l, ok := parts[i].node.(*plan.Leaf); ok && 2*j.p.est.Cardinality(l).Rows > j.p.est.Table(l).Rows {
			o.unfiltered |= 1 << i
		}
	}
	for _, ec := range j.classes {
		var e joinEdge
		for i, v := range ec.vars {
			if ec.held[i] {
				e.addKey(j.keyOf(v, parts))
			}
		}
		o.edges = append(o.edges, e)
	}
	for _, c := range j.joins {
		o.edges = append(o.edges, j.edge(c, parts))
	}
	return o
}

func (e *joinEdge) addKey(k joinKey) {
	e.keys = append(e.keys, k)
	e.set |= k.set
}

// edge converts a join predicate to an edge of the join graph.
func (j *joiner) edge(c plan.Expr, parts []subplan) joinEdge {
	e := joinEdge{set: j.itemsOf(c), selectivity: costmodel.RangeSelectivity}
	eq, ok := c.(*plan.Call)
	if !ok || eq.Fn.Name != "=" || len(eq.Args) != 2 {
		return e
	}
	l, r := j.keyOf(eq.Args[0], parts), j.keyOf(eq.Args[1], parts)
	if _, _, ok := logical.EquiJoinKeys(c, j.relsIn(l.set), j.relsIn(r.set)); ok && l.set&r.set == 0 {
		return joinEdge{set: l.set | r.set, keys: []joinKey{l, r}}
	}
	e.selectivity = 0.01
	return e
}

func (j *joiner) itemsOf(e plan.Expr) itemSet { return itemsIn(j.rels, j.local.Used(e)) }

// itemsIn returns the items that contain any of the used relations. rels has the relations of each item.
func itemsIn(rels []logical.RelSet, used logical.RelSet) (set itemSet) {
	for i, r := range rels {
		if r.Intersects(used) {
			set |= 1 << i
		}
	}
	return set
}

func (j *joiner) relsIn(set itemSet) logical.RelSet {
	out := logical.RelSet{}
	for s := set; s != 0; s &= s - 1 {
		out = out.Union(j.rels[bits.TrailingZeros64(uint64(s))])
	}
	return out
}

// keyOf describes e, one operand of a join equality: the FROM items that it reads and its estimated
// number of distinct values.
func (j *joiner) keyOf(e plan.Expr, parts []subplan) joinKey {
	k := joinKey{set: j.itemsOf(e), distinct: 1}
	plan.Walk(e, func(x plan.Expr) bool {
		if v, ok := x.(*logical.ColumnVar); ok && j.local[v.Rel] {
			part := &parts[j.itemOf(v)]
			if i := part.layout.find(v); i >= 0 {
				k.distinct *= j.p.est.Cardinality(part.node).DistinctOf(i)
				if x == e {
					k.domain = j.p.est.Cardinality(part.node).KeyDomain(i)
					k.lookupRows, _ = lookupRows(part.node, i)
				}
			}
		}
		return true
	})
	return k
}

// assemble builds the operators for a join tree.
func (j *joiner) assemble(t *joinTree, parts []subplan) (subplan, error) {
	if t.probe == nil {
		return parts[bits.TrailingZeros64(uint64(t.set))], nil
	}
	probe, err := j.assemble(t.probe, parts)
	if err != nil {
		return probe, err
	}
	build, err := j.assemble(t.build, parts)
	if err != nil {
		return build, err
	}
	conds := j.takePredicates(probe.rels, build.rels)
	join, l, err := j.p.join(plan.JoinInner, probe.node, probe.layout, probe.rels, build.node, build.layout, build.rels, conds)
	if err != nil {
		return probe, err
	}
	out := subplan{rels: probe.rels.Union(build.rels)}
	out.node, out.layout = j.p.fuse(join, l)
	return out, nil
}

// takePredicates removes and returns the predicates that become evaluable when two subtrees are
// joined.
func (j *joiner) takePredicates(left, right logical.RelSet) []plan.Expr {
	var out []plan.Expr
	for _, ec := range j.classes {
		if c := ec.joinPredicate(left, right, j.p.uses); c != nil {
			out = append(out, c)
		}
	}
	both := left.Union(right)
	j.joins = slices.DeleteFunc(j.joins, func(c plan.Expr) bool {
		if !both.ContainsAll(j.local.Used(c)) {
			return false
		}
		out = append(out, c)
		return true
	})
	return out
}
