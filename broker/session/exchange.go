package session

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Exchanger is the part of LeafRunner that has servers send each other rows.
type Exchanger interface {
	rel.Leaves
	// Exchanging returns how many servers tables are read from, 0 if one of them is of a
	// release that exchanges nothing.
	Exchanging(tables []uint32) int
	// Finished reports whether servers can finish most groups of a leaf without each other.
	Finished(l *plan.Leaf) bool
	// ExplainGather says where the operators below a Gather run.
	ExplainGather(g *plan.Gather) []string
}

// mayExchange tells at little cost that a statement has no use for exchanges, as most.
func (env *Env) mayExchange(p *Prepared) bool {
	k := env.settings.parsed()
	return p.query.Exchanges || k.exchange == "on" || !k.leafJoins && len(p.query.JoinsInLeaves()) > 0
}

// addExchanges has servers do what the broker would do with many rows. Where a part of the
// answer will do, the broker does it: it knows what is missing.
func (env *Env) addExchanges(r *Execution, root plan.Node) plan.Node {
	k := env.settings.parsed()
	e := r.runner
	if k.exchange == "off" || k.allowPartial {
		return root
	}
	always := k.exchange == "on"
	if n := e.Exchanging(plan.TablesBelow(root)); n == 0 || n == 1 && !always {
		return root
	}
	return plan.Distribute(root, plan.ExchangeOptions{Statistics: env.Statistics, Dialect: k.dialect, Always: always, Finished: e.Finished})
}
