package stmt

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
)

// mayExchange reports whether the query might need to shuffle rows among servers. It is a cheap
// test that lets most queries skip addExchanges.
func (env *Env) mayExchange(p *Prepared) bool {
	set := env.Settings.Parsed()
	return p.Query.Exchanges || set.Exchange == "on" || !set.LeafJoins && len(p.Query.JoinsInLeaves()) > 0
}

// addExchanges moves operators from the broker to the servers where that is faster. With
// allow_partial they stay on the broker, because the broker tracks which segments are missing from
// the result.
func (env *Env) addExchanges(ex *Execution, root plan.Node) (plan.Node, error) {
	p := env.Settings.Parsed()
	e := ex.Runner
	if p.Exchange == "off" || p.AllowPartial {
		return root, nil
	}
	always := p.Exchange == "on"
	servers := e.Exchanging(plan.TablesBelow(root))
	if servers == 0 {
		return root, nil
	}
	stats := env.Statistics
	if ex.HasHiddenData {
		// Plan without value distributions. Otherwise the exchanges shown by EXPLAIN could reveal
		// which values are common in rows that a security policy hides.
		stats = costmodel.WithoutValues(stats)
	}
	finished := func(l *plan.Leaf) bool { return e.Finished(ex.FnCtx, l) }
	err := plan.Interruptible(ex.FnCtx, func() error {
		root = distribute.AddExchanges(root, distribute.Options{
			Statistics: stats, Dialect: p.Dialect, Servers: servers, Always: always, HasHiddenData: ex.HasHiddenData, Finished: finished,
			MemoryLimit: ex.FnCtx.Memory.Limit(), HidesAboveScans: ex.hidesAboveScans,
		})
		return nil
	})
	return root, err
}

// withoutLeafJoins moves the joins of root out of its leaves.
func withoutLeafJoins(ex *Execution, root plan.Node) (plan.Node, error) {
	err := plan.Interruptible(ex.FnCtx, func() error {
		root = distribute.WithoutLeafJoins(root)
		return nil
	})
	return root, err
}
