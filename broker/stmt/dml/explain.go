package dml

import (
	"strings"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
)

// Explain describes a data-modifying statement and the plans of its queries.
func Explain(env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value, opt planprint.ExplainOptions) (*planprint.Explained, error) {
	return (&writeTree{env: env, ex: ex, params: params, opt: opt}).of(p)
}

// writeTree builds the EXPLAIN tree of a data-modifying statement.
type writeTree struct {
	env    *stmt.Env
	ex     *stmt.Execution
	params []column.Value
	opt    planprint.ExplainOptions
}

// of returns the EXPLAIN tree of a data-modifying statement or a query.
func (t *writeTree) of(p *stmt.Prepared) (*planprint.Explained, error) {
	switch w := p.Statement.(type) {
	case nil:
		root, err := t.env.BindPlan(t.ex, p, t.params[:min(len(p.ParamTypes), len(t.params))])
		if err != nil {
			return nil, err
		}
		e := planprint.ExplainTree(root, t.opt)
		labelCTEScans(e)
		return e, nil
	case *insertPlan:
		out, err := t.change("Insert", w.table, w.query)
		if c, ok := w.conflict.(*onConflict); ok && err == nil {
			resolution := "NOTHING"
			if c.update != nil {
				resolution = "UPDATE"
			}
			out.Details = append(out.Details, "Conflict Resolution: "+resolution)
		}
		return out, err
	case *updatePlan:
		return t.change(map[string]string{"UPDATE": "Update", "DELETE": "Delete"}[w.verb], w.table, w.query)
	case *mergePlan:
		return t.change("Merge", w.table, w.query)
	case *ctePlan:
		return t.parts(w)
	}
	return nil, sqlerr.Unsupported("EXPLAIN " + syntax.StatementName(p.Parsed.Node))
}

// labelCTEScans relabels scans of CTE results with the names of the CTEs.
func labelCTEScans(e *planprint.Explained) {
	if name, ok := strings.CutPrefix(e.Title, "Virtual Scan on "+partPrefix+"."); ok {
		e.Title = "CTE Scan on " + name
	}
	for _, i := range e.Inputs {
		labelCTEScans(i)
	}
}

// change returns the EXPLAIN node that writes to a table, such as "Insert on t". query supplies the
// rows, and is nil for INSERT … VALUES.
func (t *writeTree) change(verb string, table *schema.Table, query *stmt.Prepared) (*planprint.Explained, error) {
	input := &planprint.Explained{Title: "Result"}
	if query != nil {
		var err error
		if input, err = t.of(query); err != nil {
			return nil, err
		}
	}
	out := &planprint.Explained{Title: verb + " on " + catalog.BaseName(table.Name), Inputs: []*planprint.Explained{input}}
	if t.opt.Costs {
		if input.Cost == nil {
			input.Cost = &costmodel.Cost{Total: 0.01, Rows: 1}
		}
		out.Cost = &costmodel.Cost{Startup: input.Cost.Startup, Total: input.Cost.Total}
	}
	return out, nil
}

// parts returns the EXPLAIN tree of a statement with data-modifying CTEs. The CTEs appear as
// additional inputs of the main statement.
func (t *writeTree) parts(c *ctePlan) (*planprint.Explained, error) {
	var out *planprint.Explained
	var with []*planprint.Explained
	for _, p := range c.parts {
		e, err := t.of(p.Prepared)
		if err != nil {
			return nil, err
		}
		if out = e; p.name != "" {
			e.Part = "CTE " + p.name
			with = append(with, e)
		}
	}
	out.Inputs = append(out.Inputs, with...)
	return out, nil
}
