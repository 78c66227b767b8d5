package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// groupLaterals nests the FROM items of an inner join into groups, such that join ordering applies
// in spite of lateral items. It returns items itself if there is nothing to group.
//
// A lateral item runs once per row, so it should follow the joins that can filter those rows. Only a
// table that is joined with its output has to wait for it. For example, in
//
//	FROM baskets b, articles a, shops s, unnest(b.items) i WHERE s.id = b.shop AND a.id = i
//
// the first call returns (b, s, i) and a. These have no lateral references to each other, and are
// ordered by cost. Planning the group calls groupLaterals again, which returns (b, s) and i.
func groupLaterals(items []logical.FromItem, where []plan.Expr) []logical.FromItem {
	if len(items) < 3 || len(items) > maxReorderedItems {
		return items
	}
	g := newItemGraph(items)
	if g.lateral == 0 {
		return items
	}
	for r := range g.local {
		if r.Table != nil && r.Table.Virtual != nil {
			return items // key lookups in the system catalog cannot reach into a group
		}
	}
	waiting := g.joinedWithLaterals(where)
	for _, c := range where {
		if set := g.itemsIn(g.local.Used(c)); set&(g.lateral|waiting) == 0 {
			g.merge(set)
		}
	}
	inputs := slices.Clone(g.groups)
	for i, deps := range g.deps {
		g.merge(1<<i | deps)
	}
	switch {
	case len(g.groups) > 1:
		return nestItems(items, g.groups)
	case len(inputs) < len(items):
		return nestItems(items, inputs)
	}
	return items
}

// itemGraph partitions FROM items into groups.
type itemGraph struct {
	rels    []logical.RelSet // relations of each item
	local   logical.RelSet   // relations of all items
	deps    []itemSet        // for each item, the items that it references laterally
	lateral itemSet          // the items that have such references
	groups  []itemSet        // disjoint, in the order of their first items
}

// newItemGraph returns a graph with one group per item.
func newItemGraph(items []logical.FromItem) *itemGraph {
	g := &itemGraph{local: logical.RelSet{}}
	for i, it := range items {
		g.rels, g.groups = append(g.rels, logical.RelsOf(it)), append(g.groups, 1<<i)
		g.local = g.local.Union(g.rels[i])
	}
	for i, it := range items {
		if g.deps = append(g.deps, g.itemsIn(logical.DependsOn(it, g.local))); g.deps[i] != 0 {
			g.lateral |= 1 << i
		}
	}
	return g
}

func (g *itemGraph) itemsIn(rels logical.RelSet) itemSet { return itemsIn(g.rels, rels) }

// joinedWithLaterals returns the items that an equality joins with the output of a lateral item, except for
// its inputs: the items that it references, and those that are written before it and joined with these by
// equalities. Such a join may remove most of the rows for which the lateral item would run.
func (g *itemGraph) joinedWithLaterals(where []plan.Expr) (joined itemSet) {
	leading := g.lateral&-g.lateral - 1 // the items before the first lateral one
	var edges []itemSet
	for _, c := range where {
		switch set := g.itemsIn(g.local.Used(c)); {
		case !norm.IsJoinEquality(c):
		case set&g.lateral != 0:
			joined |= set &^ g.lateral
		case set&^leading == 0:
			edges = append(edges, set)
		}
	}
	var inputs itemSet
	for _, deps := range g.deps {
		inputs |= deps
	}
	for range g.rels { // no chain of joins is longer
		for _, edge := range edges {
			if edge&inputs != 0 {
				inputs |= edge
			}
		}
	}
	return joined &^ inputs
}

// merge combines the groups that contain any of the items.
func (g *itemGraph) merge(items itemSet) {
	first := slices.IndexFunc(g.groups, func(group itemSet) bool { return group&items != 0 })
	for i := len(g.groups) - 1; i > first; i-- {
		if g.groups[i]&items != 0 {
			g.groups[first] |= g.groups[i]
			g.groups = slices.Delete(g.groups, i, i+1)
		}
	}
}

// nestItems returns one FROM item for each group.
func nestItems(items []logical.FromItem, groups []itemSet) []logical.FromItem {
	out := make([]logical.FromItem, len(groups))
	for k, group := range groups {
		var members []logical.FromItem
		for i, it := range items {
			if group&(1<<i) != 0 {
				members = append(members, it)
			}
		}
		if out[k] = members[0]; len(members) > 1 {
			out[k] = &logical.FromGroup{Items: members}
		}
	}
	return out
}
