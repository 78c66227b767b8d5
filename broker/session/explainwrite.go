package session

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// prepareExplainWrite prepares EXPLAIN of a statement that writes. Only with ANALYZE it is carried out.
func prepareExplainWrite(ctx context.Context, env *Env, p *Prepared, opt *explainPlan) error {
	own, err := env.Prepare(ctx, opt.inner, p.declaredTypes)
	if err != nil {
		return err
	}
	if !own.isWrite() {
		return sqlerr.Unsupported("EXPLAIN " + statementName(opt.inner.Node))
	}
	p.ParamTypes, opt.mutation = own.ParamTypes, own
	return nil
}

// explainWrite prints what a statement that writes would do, with ANALYZE after doing it.
func (o *explainPlan) explainWrite(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error {
	w := o.mutation
	if w.catalogVersion != env.txn.catalogVersion() {
		var err error
		if w, err = env.Prepare(ctx, o.inner, w.ParamTypes); err != nil {
			return err
		}
	}
	var tail []string
	if o.analyze {
		start := env.now()
		r.prepared = w
		if err := w.statement.Execute(ctx, env, r, w, params); err != nil {
			return err
		}
		tail = []string{"Rows: " + r.tag[strings.LastIndexByte(r.tag, ' ')+1:],
			fmt.Sprintf("Execution Time: %.3f ms", float64(env.now().Sub(start))/float64(time.Millisecond))}
	} else {
		env.beginWithRunner(ctx, r, p.Text(), false)
	}
	root, err := explainMutation(env, r, w, params, addPlanDetails(env, r, o, plan.ExplainOptions{}))
	if err != nil {
		return err
	}
	return o.setResult(r, p, root, tail)
}

// explainMutation describes a data-modifying statement and the plans of its queries.
func explainMutation(env *Env, r *Execution, p *Prepared, params []column.Value, opt plan.ExplainOptions) (*plan.Explained, error) {
	return (&writeTree{env: env, r: r, params: params, opt: opt}).of(p)
}

// writeTree describes statements that write, over the plans of the queries that they run.
type writeTree struct {
	env    *Env
	r      *Execution
	params []column.Value
	opt    plan.ExplainOptions
}

// of describes a statement, or a query.
func (t *writeTree) of(p *Prepared) (*plan.Explained, error) {
	switch w := p.statement.(type) {
	case nil:
		root, err := t.env.bindPlan(t.r, p, t.params[:min(len(p.ParamTypes), len(t.params))])
		if err != nil {
			return nil, err
		}
		e := plan.ExplainTree(root, t.opt)
		nameWith(e)
		return e, nil
	case *insertPlan:
		out, err := t.change("Insert", w.table, w.query)
		if err == nil && w.conflict != nil {
			resolution := "NOTHING"
			if w.conflict.update != nil {
				resolution = "UPDATE"
			}
			out.Details = append(out.Details, "Conflict Resolution: "+resolution)
		}
		return out, err
	case *updatePlan:
		return t.change(map[string]string{"UPDATE": "Update", "DELETE": "Delete"}[w.verb], w.table, w.query)
	case *versionedUpdate:
		return t.change(map[string]string{"UPDATE": "Update", "DELETE": "Delete"}[w.verb], w.table, w.pieces.rows.query)
	case *mergePlan:
		return t.change("Merge", w.table, w.query)
	case *ctePlan:
		return t.parts(w)
	}
	return nil, sqlerr.Unsupported("EXPLAIN " + statementName(p.Parsed.Node))
}

// nameWith names the rows of other parts of a statement as its WITH does.
func nameWith(e *plan.Explained) {
	if name, ok := strings.CutPrefix(e.Title, "Virtual Scan on "+partPrefix+"."); ok {
		e.Title = "CTE Scan on " + name
	}
	for _, i := range e.Inputs {
		nameWith(i)
	}
}

// change describes an operator that writes the rows of a query to a table; nil are rows of VALUES.
func (t *writeTree) change(verb string, table *schema.Table, query *Prepared) (*plan.Explained, error) {
	input := &plan.Explained{Title: "Result"}
	if query != nil {
		var err error
		if input, err = t.of(query); err != nil {
			return nil, err
		}
	}
	out := &plan.Explained{Title: verb + " on " + baseName(table.Name), Inputs: []*plan.Explained{input}}
	if t.opt.Costs {
		if input.Cost == nil {
			input.Cost = &plan.Cost{Total: 0.01, Rows: 1}
		}
		out.Cost = &plan.Cost{Startup: input.Cost.Startup, Total: input.Cost.Total}
	}
	return out, nil
}

// parts describes a statement over those in its WITH.
func (t *writeTree) parts(c *ctePlan) (*plan.Explained, error) {
	var out *plan.Explained
	var with []*plan.Explained
	for _, x := range c.parts {
		e, err := t.of(x.Prepared)
		if err != nil {
			return nil, err
		}
		if out = e; x.name != "" {
			e.Part = "CTE " + x.name
			with = append(with, e)
		}
	}
	out.Inputs = append(out.Inputs, with...)
	return out, nil
}
