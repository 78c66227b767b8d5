package stmt

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/plan"
)

// BindPlan binds the parameters of a query and adds exchange operators, which shuffle rows among
// servers. It does not apply admission control.
func (env *Env) BindPlan(ex *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	root, err := env.bindParams(ex, p, params)
	if err != nil || !env.mayExchange(p) {
		return root, err
	}
	return env.addExchanges(ex, root)
}

// bindParams binds the parameters of a query. If leaf_joins is off, it also moves joins from the
// servers to the broker.
func (env *Env) bindParams(ex *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	if err := env.watchPrivileges(ex, p.Query); err != nil {
		return nil, err
	}
	if env.bypassesRestrictions(p) {
		ex.HasHiddenData, ex.hidesAboveScans = true, true
	}
	if len(p.Query.Repeated) > 0 {
		ex.Runner.SetRepeatedTables(p.Query.Repeated)
	}
	root, err := p.Query.Bind(ex.FnCtx, params)
	if err != nil || len(p.Query.JoinsInLeaves()) == 0 {
		return root, err
	}
	if env.Settings.Parsed().LeafJoins {
		return root, nil
	}
	return withoutLeafJoins(ex, root)
}

// bypassesRestrictions reports whether p is an internal query, such as the check of a key, that reads rows or columns
// which the user may not read. Its statistics then depend on hidden values.
func (env *Env) bypassesRestrictions(p *Prepared) bool {
	if p.Parsed == nil || !p.Parsed.Unguarded {
		return false
	}
	privileges := env.Authz.Privileges()
	return privileges.Key() != "" && slices.ContainsFunc(plan.TablesBelow(p.Query.Root), func(table uint32) bool {
		o, ok := env.Catalog().ProtectedStorage(table)
		return !ok || !privileges.ReadsAll(o)
	})
}

// BindAndAdmit applies the cluster's workload rules, binds the parameters, and waits for an
// admission slot. The workload class can depend on the number of rows that the bound plan scans.
func (env *Env) BindAndAdmit(ex *Execution, p *Prepared, params []column.Value) (plan.Node, error) {
	if err := env.GuardAltered(ex.Ctx, ex, p.Query.Tables...); err != nil {
		return nil, err
	}
	rules := env.Rules()
	if rules.None() {
		root, err := env.BindPlan(ex, p, params)
		if err != nil {
			return nil, err
		}
		return root, ex.Admit()
	}
	st := resource.Statement{User: env.Authz.User, Application: ex.Running.App, Text: ex.Running.Text, Shape: p.Shape}
	if err := rules.Blocked(st); err != nil {
		return nil, err
	}
	root, err := env.BindPlan(ex, p, params)
	if err != nil {
		return nil, err
	}
	st.Rows = sync.OnceValue(func() int64 { return ex.estimate(root) })
	ex.workloadClass = rules.Lane(st)
	return root, ex.Admit()
}

// estimate returns the number of rows that the leaves below n will scan.
func (ex *Execution) estimate(n plan.Node) (rows int64) {
	plan.EachLeaf(n, map[*plan.CTE]bool{}, func(l *plan.Leaf) { rows += ex.Runner.Rows(ex.FnCtx, l) })
	return rows
}

// Admit waits for an admission slot. A statement that runs several queries needs only one slot.
func (ex *Execution) Admit() (err error) {
	ex.Running.slot.Lock()
	defer ex.Running.slot.Unlock()
	if ex.Admitted() {
		return nil
	}
	enter := ex.env.Admission.Enter
	if p := ex.env.Authz.Principal; p != nil && p.ApplicationSigned() {
		enter = ex.env.Admission.EnterCustomer
	}
	ex.releaseSlot, err = enter(ex.Ctx, ex.env.Authz.User, ex.workloadClass)
	return err
}

// LeaveAdmission releases the admission slot, and reports whether the statement had one.
func (ex *Execution) LeaveAdmission() bool {
	if ex.Running == nil {
		return false
	}
	ex.Running.slot.Lock()
	defer ex.Running.slot.Unlock()
	if !ex.Admitted() {
		return false
	}
	ex.releaseSlot()
	ex.releaseSlot = nil
	return true
}
