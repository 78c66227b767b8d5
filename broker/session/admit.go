package session

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
)

// bindPlan puts parameters into the plan of a statement. Where servers of an older release
// are among the others, or the session does not want it, no leaf joins.
func (env *Env) bindPlan(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	root, err := env.bindParams(r, p, params)
	if err != nil || !env.mayExchange(p) {
		return root, err
	}
	return env.addExchanges(r, root), nil
}

// bindParams is bound without exchanges.
func (env *Env) bindParams(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	if err := env.watchPrivileges(r, p.query); err != nil {
		return nil, err
	}
	if len(p.query.Repeated) > 0 {
		r.runner.Repeats(p.query.Repeated)
	}
	root, err := p.query.Bind(r.fnCtx, params)
	if err != nil || len(p.query.JoinsInLeaves()) == 0 {
		return root, err
	}
	if env.settings.parsed().leafJoins && plan.LeavesJoin(r.runner.FragmentVersion(p.query.JoinsInLeaves())) {
		return root, nil
	}
	return plan.WithoutLeafJoins(root), nil
}

// bindAndAdmit asks the cluster's rules about a statement, puts its parameters into its plan,
// and waits until it may run. A lane may depend on what the plan costs; a blocked
// statement gets no further than here.
func (env *Env) bindAndAdmit(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	rules := env.Rules()
	if rules.None() {
		root, err := env.bindPlan(r, p, params)
		if err != nil {
			return nil, err
		}
		return root, r.admit()
	}
	st := resource.Statement{User: env.authz.User, Application: r.running.app, Text: r.running.text, Shape: p.Shape}
	if err := rules.Blocked(st); err != nil {
		return nil, err
	}
	root, err := env.bindPlan(r, p, params)
	if err != nil {
		return nil, err
	}
	st.Rows = sync.OnceValue(func() int64 { return r.estimate(root) })
	r.lane = rules.Lane(st)
	return root, r.admit()
}

// estimate returns how many rows the leaves below a node will look at.
func (r *Execution) estimate(n plan.Node) (rows int64) {
	if leaf, ok := n.(*plan.Leaf); ok {
		rows = r.runner.Rows(leaf)
	}
	for _, in := range n.Inputs() {
		rows += r.estimate(in)
	}
	return rows
}

// admit takes a place among the running statements; one that runs several queries has one.
func (r *Execution) admit() (err error) {
	r.running.slot.Lock()
	defer r.running.slot.Unlock()
	if r.admitted() {
		return nil
	}
	r.releaseSlot, err = r.env.gate.Enter(r.ctx, r.lane)
	return err
}

// leaveAdmission gives the place to another statement, and reports whether the statement had one.
func (r *Execution) leaveAdmission() bool {
	if r.running == nil {
		return false
	}
	r.running.slot.Lock()
	defer r.running.slot.Unlock()
	if !r.admitted() {
		return false
	}
	r.releaseSlot()
	r.releaseSlot = nil
	return true
}

// payer returns to whom the statements of the session are charged. SET ROLE adds roles and takes none away: it is no
// way around a quota.
func (az *Checker) payer() resource.Payer {
	a := az.identity()
	roles := a.session.Roles()
	if len(roles) > 0 && roles[0] == az.User {
		roles = roles[1:]
	}
	if a.current != a.session {
		roles = slices.Concat(roles, a.current.Roles())
	}
	return resource.Payer{User: az.User, Roles: roles}
}

// openQuotaCharge returns what charges a statement to quotas, nil where there are none for it.
func (s *Session) openQuotaCharge() *resource.Tab {
	rules := s.eng.cfg.Rules()
	if rules == nil || len(rules.Quotas) == 0 || s.eng.cfg.Budgets == nil {
		return nil
	}
	return s.eng.cfg.Budgets.Open(rules, s.authz.payer())
}

// SeesUsageOf implements fn.Session.
func (f sessionFuncs) SeesUsageOf(user string) bool {
	return user == f.s.opt.User || f.s.authz.rights().Can(access.Monitor)
}
