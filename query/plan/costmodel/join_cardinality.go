package costmodel

import "github.com/alluviumdb/alluvium/query/plan"

// JoinSelectivity returns the selectivity of an equi-join from the distinct key counts of its
// inputs. It assumes that the smaller key set is contained in the larger (Selinger et al., 1979).
func JoinSelectivity(left, right float64) float64 { return 1 / max(left, right, 1) }

// minUniqueShare is the minimum ratio of distinct values to rows for a column to count as unique.
const minUniqueShare = 0.95

// KeyDomain describes the values from which a join key is drawn. The zero value means unknown.
type KeyDomain struct {
	lo, hi float64
	keys   float64 // distinct count if the column is a unique key, otherwise 0
}

// KeyDomain returns the domain of column i.
func (card *Cardinality) KeyDomain(i int) KeyDomain {
	if c := &card.Cols[i]; c.ranged && c.lo < c.hi && !c.restricted {
		return KeyDomain{c.lo, c.hi, c.keys}
	}
	return KeyDomain{}
}

// KeysWithin estimates how many values of the unique key d lie between the minimum and the maximum
// of a foreign key, ignoring filters, or returns 0 if that is unknown. For example, sales may cover
// only 5 of the 200 years in a date dimension. A filter for one of those years then keeps 1/5 of
// the sales, not 1/200.
func (d KeyDomain) KeysWithin(foreign KeyDomain) float64 {
	// Halving avoids an overflow of the differences.
	overlap := min(d.hi, foreign.hi)/2 - max(d.lo, foreign.lo)/2
	if overlap <= 0 {
		return 0
	}
	return d.keys * (overlap / (d.hi/2 - d.lo/2))
}

// leafJoin updates the estimate card with the effect of the leaf's join i.
func (e *Estimator) leafJoin(card *Cardinality, l *plan.Leaf, i int) {
	j := &l.Joins[i]
	if j.Build == nil {
		return
	}
	build := e.Cardinality(j.Build)
	left, right := 1.0, 1.0
	for k, key := range j.Keys {
		left *= DistinctValues(card, key)
		right *= build.DistinctOf(j.BuildKeys[k])
	}
	share := JoinSelectivity(min(left, card.Rows), min(right, build.Rows))
	extended := e.applyJoin(card, build, j.Kind, share, min(left, card.Rows), min(right, build.Rows))
	for c := range l.Cols {
		if lc := &l.Cols[c]; lc.Join == uint32(i+1) && int(lc.BuildCol) < len(build.Cols) {
			card.Cols[c] = build.Cols[lc.BuildCol].nullExtended(extended)
		}
	}
	if j.Residual != nil && (j.Kind == plan.JoinInner || j.Kind == plan.JoinSemi) {
		card.scale(e.Selectivity(card, j.Residual))
	}
}

// applyJoin turns card, the estimate of the left input, into that of the join, without adding the
// right columns. share is the join selectivity, and left and right are the distinct key counts. It
// returns the fraction of the output in which the right side is NULL-extended.
func (e *Estimator) applyJoin(card, build *Cardinality, kind plan.JoinKind, share, left, right float64) (extended float64) {
	before := card.Rows
	some := min(right/max(left, 1), 1) // fraction of left rows that have a match
	switch kind {
	case plan.JoinSemi:
		card.scale(some)
	case plan.JoinAnti:
		card.scale(max(1-some, minUnmatched))
	case plan.JoinCross:
		card.Rows *= build.Rows
	default:
		matches := max(before*build.Rows*share, 1)
		if kind == plan.JoinLeft || kind == plan.JoinFull {
			card.Rows = max(matches, before)
			extended = before * max(1-some, minUnmatched) / max(card.Rows, 1)
		} else {
			card.scale(some)
			card.Rows = matches
		}
		if kind == plan.JoinRight || kind == plan.JoinFull {
			card.Rows = max(card.Rows, build.Rows)
		}
	}
	return extended
}

// minUnmatched is the smallest estimated fraction of left rows without a join match. The
// containment assumption often predicts that all rows match, but a query with an outer or anti join
// suggests that some do not.
const minUnmatched = 0.05

// nullExtended returns the estimate for a column that an outer join sets to NULL in a fraction of
// the rows.
func (c *columnEstimate) nullExtended(fraction float64) columnEstimate {
	out := *c
	out.nulls += (1 - c.nulls) * fraction
	return out
}

func (e *Estimator) join(n *plan.Join) *Cardinality {
	card, right := e.copyOf(n.Left), e.Cardinality(n.Right)
	if n.Mark {
		card.Cols = append(card.Cols[:len(n.Left.Columns())], columnEstimate{Distinct: 2})
		return card
	}
	ld, rd := 1.0, 1.0
	for i := range n.LeftKeys {
		ld *= DistinctValues(card, n.LeftKeys[i])
		rd *= DistinctValues(right, n.RightKeys[i])
	}
	ld, rd = min(ld, card.Rows), min(rd, right.Rows)
	kind := n.Kind
	if len(n.LeftKeys) == 0 && kind == plan.JoinInner {
		kind = plan.JoinCross
	}
	extended := e.applyJoin(card, right, kind, JoinSelectivity(ld, rd), ld, rd)
	if n.Kind != plan.JoinSemi && n.Kind != plan.JoinAnti {
		card.Cols = card.Cols[:len(n.Left.Columns())]
		for _, c := range right.Cols {
			card.Cols = append(card.Cols, c.nullExtended(extended))
		}
	}
	if n.Asof != nil {
		card.Rows = min(card.Rows, e.Cardinality(n.Left).Rows)
		return card
	}
	if n.Residual != nil && (n.Kind == plan.JoinInner || n.Kind == plan.JoinCross) {
		return e.Filter(card, n.Residual)
	}
	if n.Residual != nil && n.Kind == plan.JoinLeft && len(n.LeftKeys) == 0 {
		card.Rows = max(card.Rows*e.Selectivity(card, n.Residual), e.Cardinality(n.Left).Rows)
	}
	return card
}
