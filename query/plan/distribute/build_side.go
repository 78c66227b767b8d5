package distribute

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// buildSide returns the cheapest way to bring the rows of n to the servers that scan probe: through the
// broker, or from a stage.
func (d *distributor) buildSide(probe *plan.Leaf, n plan.Node) *placement {
	relayed := *d.placements(n)[0]
	if relayed.cost += relayed.buildCost(); plan.IsPlainScan(relayed.node) {
		return &relayed // if the scan is large, its servers send the rows themselves
	}
	relayed.cost += relayed.transferCost()*(d.servers+1) + relayed.rows*partitionCost*d.servers
	if in := d.inAnyOrder(n); len(in) > 0 && !plan.IsCorrelated(probe) {
		tooLarge := d.servers > 1 && relayed.rows*rowWidth(n.Columns()) > maxBroadcastBytes
		if sent := d.sendToLeaf(in[0]); sent != nil && (sent.cost < relayed.cost || tooLarge || d.opt.Always || d.readsStage(n)) {
			return sent
		}
	}
	return &relayed
}

// sendToLeaf broadcasts the output of a stage as the build side of a leaf. It returns nil if that is impossible.
func (d *distributor) sendToLeaf(p *placement) *placement {
	// Only a Gather or the broker can start over if collected values do not fit in a leaf's memory.
	if isLeaf(p.node) || isUnionAll(p.node) || plan.HasCollectingLeaf(p.node) {
		return nil
	}
	return d.replicate(p)
}

// filterByKeys adds a runtime filter to one input of a shuffled join, so that its senders drop the rows
// that have no match. The filter is a semi join in the leaf with the keys of the other input, so it uses
// indexes and zone maps. filterByKeys returns the new placements of both inputs, or nil if there are none.
func (d *distributor) filterByKeys(scan, other *placement, scanKeys, otherKeys []plan.Expr) (filtered, shared *placement) {
	l, ok := scan.node.(*plan.Leaf)
	if !ok || !plan.IsPlainScan(l) || l.First != nil || l.Temporal != nil || other.rows*exprsWidth(otherKeys) > maxBroadcastBytes {
		return nil, nil
	}
	semi, keys := plan.LeafJoin{Kind: plan.JoinSemi, BuildKeys: firstColumns(len(scanKeys))}, &plan.Project{Exprs: otherKeys}
	for i, k := range scanKeys {
		// Other expressions could fail for rows that Leaf.After rejects.
		if k = plan.OverLeaf(l, k); !isColumn(k) || !isColumn(otherKeys[i]) {
			return nil, nil
		}
		semi.Keys, keys.Out = append(semi.Keys, k), append(keys.Out, plan.OutCol{Name: nameOf(otherKeys[i]), Type: otherKeys[i].Type()})
	}
	kept := costmodel.GroupCount(d.est.Cardinality(other.node), otherKeys) / costmodel.GroupCount(d.est.Cardinality(l), scanKeys)
	if kept > maxFilteredShare {
		return nil, nil
	}
	shared = d.share(plan.CTE{Name: "join input"}, other)
	sent := d.sendToLeaf(d.place(keys, other.rows, shared.readAgain()))
	if sent == nil {
		return nil, nil
	}
	leaf, p := plan.CopyWithHints(l).(*plan.Leaf), *scan
	semi.Build = sent.node
	leaf.Joins = append(leaf.Joins, semi)
	p.node, p.rows, p.cost = leaf, scan.rows*kept, scan.cost+sent.cost+scan.rows*hashCost*scan.share
	return &p, shared
}

// maxFilteredShare is the largest estimated fraction of rows that a runtime filter may keep.
const maxFilteredShare = 0.5

func isColumn(e plan.Expr) bool {
	_, ok := e.(*plan.ColRef)
	return ok
}
