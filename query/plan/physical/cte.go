package physical

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// scanCTE plans a CTE reference. The CTE is planned on first use, in the scope of its definition.
func (p *planner) scanCTE(r *logical.Relation, outer *outerLink) (plan.Node, error) {
	c, state := r.CTE, p.cte(r.CTE)
	if state.node == nil {
		if err := p.planCTE(c); err != nil {
			return nil, err
		}
	}
	out := make([]plan.OutCol, len(r.Cols))
	for i, col := range r.Cols {
		out[i] = plan.OutCol{Name: col.Name, Type: col.Typ}
	}
	s := &plan.CTEScan{CTE: state.node, Out: out, Up: outer.depth() - state.defined.depth(), WorkTable: state.inStep}
	if state.link != nil && state.link.used {
		// The CTE is correlated, so mark every subquery between this scan and the CTE's definition
		// as correlated too.
		for o, i := outer, 0; i <= s.Up; o, i = o.layout.outer, i+1 {
			o.used = true
		}
	}
	return s, nil
}

func (p *planner) planCTE(c *logical.CTEDef) error {
	state := p.cte(c)
	defined := state.defined
	state.node = &plan.CTE{Name: c.Name, Recursive: c.Recursive, All: c.All, Out: outCols(c.Cols)}
	state.node.Original = state.node
	// Detect whether the CTE is correlated. Resolving an outer reference sets outerLink.used, so
	// plan the CTE with a fresh link that nothing else shares.
	var probe *outerLink
	if defined != nil {
		probe = &outerLink{layout: defined.layout}
	}
	state.link = probe
	n, err := p.query(c.Query, probe)
	if err != nil {
		return err
	}
	if !c.Recursive {
		state.node.Plan = n
	} else {
		state.node.Base, state.inStep = n, true
		state.node.Step, err = p.query(c.Step, probe)
		if state.inStep = false; err != nil {
			return err
		}
	}
	state.node.Correlated = probe != nil && probe.used
	return nil
}

// cteState is the planner's state for one CTE.
type cteState struct {
	defined *outerLink // resolves outer references at the place where the CTE is defined
	node    *plan.CTE  // the CTE's physical plan; nil until planCTE runs
	link    *outerLink // records whether the CTE has outer references
	inStep  bool       // true while the recursive term is being planned
}

func (p *planner) cte(c *logical.CTEDef) *cteState {
	if p.ctes[c] == nil {
		p.ctes[c] = &cteState{}
	}
	return p.ctes[c]
}
