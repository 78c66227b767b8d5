package stmt

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
)

// BindPlan binds the parameters of a query and adds exchange operators, which shuffle rows among
// servers. It does not apply admission control.
func (env *Env) BindPlan(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	root, err := env.bindParams(r, p, params)
	if err != nil || !env.mayExchange(p) {
		return root, err
	}
	return env.addExchanges(r, root), nil
}

// bindParams binds the parameters of a query. If leaf_joins is off, it also moves joins from the
// servers to the broker.
func (env *Env) bindParams(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	if err := env.watchPrivileges(r, p.Query); err != nil {
		return nil, err
	}
	if len(p.Query.Repeated) > 0 {
		r.Runner.SetRepeatedTables(p.Query.Repeated)
	}
	root, err := p.Query.Bind(r.FnCtx, params)
	if err != nil || len(p.Query.JoinsInLeaves()) == 0 {
		return root, err
	}
	if env.Settings.Parsed().LeafJoins {
		return root, nil
	}
	return distribute.WithoutLeafJoins(root), nil
}

// BindAndAdmit applies the cluster's workload rules, binds the parameters, and waits for an
// admission slot. The workload class can depend on the number of rows that the bound plan scans.
func (env *Env) BindAndAdmit(r *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	rules := env.Rules()
	if rules.None() {
		root, err := env.BindPlan(r, p, params)
		if err != nil {
			return nil, err
		}
		return root, r.Admit()
	}
	st := resource.Statement{User: env.Authz.User, Application: r.Running.App, Text: r.Running.Text, Shape: p.Shape}
	if err := rules.Blocked(st); err != nil {
		return nil, err
	}
	root, err := env.BindPlan(r, p, params)
	if err != nil {
		return nil, err
	}
	st.Rows = sync.OnceValue(func() int64 { return r.estimate(root) })
	r.workloadClass = rules.Lane(st)
	return root, r.Admit()
}

// estimate returns the number of rows that the leaves below n will scan.
func (r *Execution) estimate(n plan.Node) (rows int64) {
	if leaf, ok := n.(*plan.Leaf); ok {
		rows = r.Runner.Rows(leaf)
	}
	for _, in := range n.Inputs() {
		rows += r.estimate(in)
	}
	return rows
}

// Admit waits for an admission slot. A statement that runs several queries needs only one slot.
func (r *Execution) Admit() (err error) {
	r.Running.slot.Lock()
	defer r.Running.slot.Unlock()
	if r.Admitted() {
		return nil
	}
	r.releaseSlot, err = r.env.Admission.Enter(r.Ctx, r.workloadClass)
	return err
}

// LeaveAdmission releases the admission slot, and reports whether the statement had one.
func (r *Execution) LeaveAdmission() bool {
	if r.Running == nil {
		return false
	}
	r.Running.slot.Lock()
	defer r.Running.slot.Unlock()
	if !r.Admitted() {
		return false
	}
	r.releaseSlot()
	r.releaseSlot = nil
	return true
}
