package filter

import "github.com/alluviumdb/alluvium/segment"

// visibleRows is the access method of the visibility mask.
const visibleRows = "visible rows"

// withVisibility ANDs the segment's visibility mask (segment.Mask) to p. As an ordinary predicate,
// it disables optimizations that need every row, such as metadata aggregation and star-trees.
func (flt *Filter) withVisibility(p predicate) predicate {
	visible := segment.VisibleDocs(flt.Source)
	if visible == nil {
		return p
	}
	rows := predicate(&predDocs{docs: visible, method: visibleRows})
	if visible.IsEmpty() {
		rows = predConst(false)
	}
	switch c, isConst := p.(predConst); {
	case isConst && !bool(c):
		return p
	case isConst:
		return rows
	}
	return simplifyAnd(addPredicate([]predicate{rows}, p, true))
}
