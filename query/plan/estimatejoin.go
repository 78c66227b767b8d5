package plan

// joinSelectivity returns the selectivity of an equi-join from the distinct key counts of its
// inputs. It assumes that the smaller key set is contained in the larger (Selinger et al., 1979).
func joinSelectivity(left, right float64) float64 { return 1 / max(left, right, 1) }

// leafJoin applies join i of a leaf to p.
func (e *estimator) leafJoin(p *cardinality, l *Leaf, i int) {
	j := &l.Joins[i]
	if j.Build == nil {
		return
	}
	build := e.cardinality(j.Build)
	left, right := 1.0, 1.0
	for k, key := range j.Keys {
		left *= distinctValues(p, key)
		right *= build.distinctOf(j.BuildKeys[k])
	}
	share := joinSelectivity(min(left, p.rows), min(right, build.rows))
	e.applyJoin(p, build, j.Kind, share, min(left, p.rows), min(right, build.rows))
	for c := range l.Cols {
		if lc := &l.Cols[c]; lc.Join == uint32(i+1) && int(lc.BuildCol) < len(build.cols) {
			p.cols[c] = build.cols[lc.BuildCol]
		}
	}
	if j.Residual != nil && (j.Kind == JoinInner || j.Kind == JoinSemi) {
		p.scale(e.selectivity(p, j.Residual))
	}
}

// applyJoin turns p, the estimate of the left input, into that of the join, without adding the
// right columns. share is the join selectivity, and left and right are the distinct key counts.
func (e *estimator) applyJoin(p, build *cardinality, kind JoinKind, share, left, right float64) {
	before := p.rows
	some := min(right/max(left, 1), 1) // fraction of left rows that have a match
	switch kind {
	case JoinSemi:
		p.scale(some)
	case JoinAnti:
		p.scale(max(1-some, 0.05))
	case JoinCross:
		p.rows *= build.rows
	default:
		p.scale(some)
		p.rows = max(before*build.rows*share, 1)
		if kind == JoinLeft || kind == JoinFull {
			p.rows = max(p.rows, before)
		}
		if kind == JoinRight || kind == JoinFull {
			p.rows = max(p.rows, build.rows)
		}
	}
}

func (e *estimator) join(n *Join) *cardinality {
	p, right := e.copyOf(n.Left), e.cardinality(n.Right)
	ld, rd := 1.0, 1.0
	for i := range n.LeftKeys {
		ld *= distinctValues(p, n.LeftKeys[i])
		rd *= distinctValues(right, n.RightKeys[i])
	}
	ld, rd = min(ld, p.rows), min(rd, right.rows)
	kind := n.Kind
	if len(n.LeftKeys) == 0 && kind == JoinInner {
		kind = JoinCross
	}
	e.applyJoin(p, right, kind, joinSelectivity(ld, rd), ld, rd)
	if n.Kind != JoinSemi && n.Kind != JoinAnti {
		p.cols = append(p.cols[:len(n.Left.Columns()):len(n.Left.Columns())], right.cols...)
	}
	if n.Residual != nil && (n.Kind == JoinInner || n.Kind == JoinCross) {
		return e.filter(p, n.Residual)
	}
	return p
}
