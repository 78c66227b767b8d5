package plan

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// scan plans one relation and the conditions on it.
func (p *planner) scan(r *relation, where []Expr, outer *outerLink) (Node, *layout, error) {
	switch {
	case r.table != nil && r.table.Table != nil:
		return p.scanTable(r, where, outer)
	case r.table != nil:
		return p.scanVirtual(r, where, outer)
	}
	var n Node
	var err error
	switch {
	case r.query != nil:
		n, err = p.query(r.query, outer)
	case r.cte != nil:
		n, err = p.scanCTE(r, outer)
	default:
		n, err = p.scanFunction(r, outer)
	}
	if err != nil {
		return nil, nil, err
	}
	l := relationLayout(r, outer)
	n, err = p.filter(n, l, where)
	return n, l, err
}

// relationLayout returns the layout with all columns of r in order.
func relationLayout(r *relation, outer *outerLink) *layout {
	exprs := make([]Expr, len(r.cols))
	for i := range r.cols {
		exprs[i] = &columnVar{rel: r, col: i, typ: r.cols[i].typ}
	}
	return newLayout(exprs, outer)
}

// scanTable builds a leaf over the referenced columns, and pushes down the predicates that servers
// can evaluate. Columns that only those predicates use are not returned.
func (p *planner) scanTable(r *relation, where []Expr, outer *outerLink) (Node, *layout, error) {
	leaf := &Leaf{Table: r.table.Table, Offline: r.table.Offline, TableOID: r.table.OID, AsOf: r.asOf, Sample: r.sample, Limit: -1, Temporal: r.temporal.clone(), hasPolicy: r.hasPolicy, rules: p.rules}
	if err := p.lowerTimes(leaf.Temporal, outer); err != nil {
		return nil, nil, err
	}
	var all, read []Expr
	for i := range r.cols {
		if p.uses.count(r, i) <= 0 {
			continue
		}
		c, place := r.leafCol(i), -1
		if r.cols[i].stored || r.restricted { // a variant of the column may already be read
			place = slices.Index(leaf.Cols, c)
		}
		if place < 0 {
			place, leaf.Cols = len(leaf.Cols), append(leaf.Cols, c)
		}
		all, read = append(all, &columnVar{rel: r, col: i, typ: r.cols[i].typ}), append(read, r.scanColumn(p.ctx, i, place))
	}
	scan := newLayout(all, outer)
	var pushed, rest []Expr
	for _, c := range where {
		settles := p.canPrecompute(c)
		if !settles && !leafSafe(c, p.dialect) || refersOutside(c, r) && !p.shouldParameterize(leaf) {
			rest = append(rest, c)
			continue
		}
		p.eager = p.eager || settles
		x, err := p.lower(c, scan)
		if err != nil {
			return nil, nil, err
		}
		if r.defaulted || r.restricted {
			x = overLeaf(&Leaf{Output: read}, x)
		}
		pushed = append(pushed, x)
		p.uses.release(c, relSet{r: true}, nil)
	}
	leaf.Filter = conjoin(pushed)
	var kept []Expr
	for i, e := range all {
		v := e.(*columnVar)
		if p.uses.count(r, v.col) <= 0 {
			continue
		}
		c := &r.cols[v.col]
		kept = append(kept, e)
		leaf.Output = append(leaf.Output, read[i])
		leaf.OutNames = append(leaf.OutNames, c.name)
		leaf.Out = append(leaf.Out, OutCol{Name: c.name, Type: c.typ, TableOID: c.tableOID, AttNum: c.attNum})
	}
	l := newLayout(kept, outer)
	n, err := p.filter(leaf, l, rest)
	return n, l, err
}

// refersOutside reports whether an expression has columns of other relations.
func refersOutside(e Expr, r *relation) bool {
	return contains(e, func(x Expr) bool { v, ok := x.(*columnVar); return ok && v.rel != r })
}

func (r *relation) leafCol(i int) LeafCol {
	c := &r.cols[i]
	if c.pseudo == schema.OpColumn && r.events {
		return LeafCol{ID: schema.OpColumnID, Name: c.pseudo, Type: c.typ}
	}
	switch c.pseudo {
	case "":
	case "_sys_from_at", "_sys_to_at": // the column type selects commit timestamps instead of commit numbers
		return LeafCol{Name: c.pseudo, Type: c.typ, Pseudo: strings.TrimSuffix(c.pseudo, "_at")}
	default:
		return LeafCol{Name: c.pseudo, Type: c.typ, Pseudo: c.pseudo}
	}
	f := &r.table.Table.Schema.Fields[c.source]
	return LeafCol{ID: f.ID, Name: f.Name, Type: c.typ}
}

// scanVirtual reads a virtual table. Its output has all columns; only those of
// Need are filled.
func (p *planner) scanVirtual(r *relation, where []Expr, outer *outerLink) (Node, *layout, error) {
	v := &VirtualScan{Rel: r.table.Virtual, Need: []int{}}
	for i, c := range r.cols {
		v.Out = append(v.Out, OutCol{Name: c.name, Type: c.typ, TableOID: c.tableOID, AttNum: c.attNum})
		if p.uses.count(r, i) > 0 {
			v.Need = append(v.Need, i)
		}
	}
	l := relationLayout(r, outer)
	isSub := func(e Expr) bool { _, sub := e.(*subqueryExpr); return sub || immovable(e) }
	var own, rest []Expr
	for _, c := range where {
		if contains(c, isSub) {
			rest = append(rest, c)
		} else {
			own = append(own, c)
		}
	}
	list, err := p.lowerAll(own, l)
	if err != nil {
		return nil, nil, err
	}
	v.Filter = conjoin(list)
	n, err := p.filter(v, l, rest)
	return n, l, err
}

func (p *planner) scanFunction(r *relation, outer *outerLink) (Node, error) {
	args, err := p.lowerAll(r.call.Args, newLayout(nil, outer))
	if err != nil {
		return nil, err
	}
	out := make([]OutCol, len(r.cols))
	for i, c := range r.cols {
		out[i] = OutCol{Name: c.name, Type: c.typ}
	}
	return &FunctionScan{Call: &Call{Fn: r.call.Fn, Args: args, Typ: r.call.Typ}, Ordinality: r.ordinal, Out: out}, nil
}

// scanCTE plans a CTE reference. The CTE is planned on first use, in the scope of its definition.
func (p *planner) scanCTE(r *relation, outer *outerLink) (Node, error) {
	c, state := r.cte, p.cte(r.cte)
	if state.node == nil {
		if err := p.planCTE(c); err != nil {
			return nil, err
		}
	}
	out := make([]OutCol, len(r.cols))
	for i, col := range r.cols {
		out[i] = OutCol{Name: col.name, Type: col.typ}
	}
	s := &CTEScan{CTE: state.node, Out: out, Up: outer.depth() - state.defined.depth(), WorkTable: state.inStep}
	if state.link != nil && state.link.used {
		// The scan depends on the row that the CTE reads, through every subquery in between.
		for o, i := outer, 0; i <= s.Up; o, i = o.layout.outer, i+1 {
			o.used = true
		}
	}
	return s, nil
}

// depth counts the enclosing subqueries and lateral joins; o is nil for the statement itself.
func (o *outerLink) depth() int {
	n := 0
	for ; o != nil; o = o.layout.outer {
		n++
	}
	return n
}

func (p *planner) planCTE(c *cteDef) error {
	state := p.cte(c)
	defined := state.defined
	state.node = &CTE{Name: c.name, Recursive: c.recursive, All: c.all, Out: outCols(c.cols)}
	state.node.original = state.node
	// A separate link reveals whether the CTE is correlated.
	var probe *outerLink
	if defined != nil {
		probe = &outerLink{layout: defined.layout}
	}
	state.link = probe
	n, err := p.query(c.query, probe)
	if err != nil {
		return err
	}
	if !c.recursive {
		state.node.Plan = n
	} else {
		state.node.Base, state.inStep = n, true
		state.node.Step, err = p.query(c.step, probe)
		if state.inStep = false; err != nil {
			return err
		}
	}
	state.node.Correlated = probe != nil && probe.used
	return nil
}

// cteState is the planner's state for one CTE.
type cteState struct {
	defined *outerLink // the outer row of the query that defines the CTE
	node    *CTE       // nil until planned
	link    *outerLink // the link with which it was planned
	inStep  bool       // the recursive term is being planned
}

func (p *planner) cte(c *cteDef) *cteState {
	if p.ctes[c] == nil {
		p.ctes[c] = &cteState{}
	}
	return p.ctes[c]
}
