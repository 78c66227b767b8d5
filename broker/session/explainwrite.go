package session

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
)

// prepareExplainWrite prepares EXPLAIN of a statement that writes. Only with ANALYZE it is carried out.
func (s *Session) prepareExplainWrite(ctx context.Context, p *Prepared, opt *explainOptions) error {
	own, err := s.prepare(ctx, opt.inner, p.given)
	if err != nil {
		return err
	}
	if own.writing == nil {
		return sqlerr.Unsupported("EXPLAIN " + statementName(opt.inner.Node))
	}
	p.ParamTypes, opt.write = own.ParamTypes, own
	return nil
}

// explainWrite prints what a statement that writes would do, with ANALYZE after doing it.
func (s *Session) explainWrite(ctx context.Context, r *Result, p *Prepared, params []column.Value) error {
	w := p.explain.write
	if w.catalog != s.version() {
		var err error
		if w, err = s.prepare(ctx, p.explain.inner, w.ParamTypes); err != nil {
			return err
		}
	}
	var tail []string
	if p.explain.analyze {
		start := s.eng.now()
		r.prepared = w
		if err := w.writing.write(ctx, s, r, w, params); err != nil {
			return err
		}
		tail = []string{"Rows: " + r.tag[strings.LastIndexByte(r.tag, ' ')+1:],
			fmt.Sprintf("Execution Time: %.3f ms", float64(s.eng.now().Sub(start))/float64(time.Millisecond))}
	} else {
		s.arm(ctx, r, p.Text(), false)
	}
	t := writeTree{s: s, r: r, params: params, opt: s.explainedWith(r, p.explain, planprint.ExplainOptions{})}
	root, err := t.of(w)
	if err != nil {
		return err
	}
	return r.explained(p, root, tail)
}

// writeTree describes statements that write, over the plans of the queries that they run.
type writeTree struct {
	s      *Session
	r      *Result
	params []column.Value
	opt    planprint.ExplainOptions
}

// of describes a statement, or a query.
func (t *writeTree) of(p *Prepared) (*planprint.Explained, error) {
	switch w := p.writing.(type) {
	case nil:
		root, err := t.s.bound(t.r, p, t.params[:min(len(p.ParamTypes), len(t.params))])
		if err != nil {
			return nil, err
		}
		e := planprint.ExplainTree(root, t.opt)
		nameWith(e)
		return e, nil
	case *insertion:
		out, err := t.change("Insert", w.table, w.query)
		if err == nil && w.conflict != nil {
			resolution := "NOTHING"
			if w.conflict.update != nil {
				resolution = "UPDATE"
			}
			out.Details = append(out.Details, "Conflict Resolution: "+resolution)
		}
		return out, err
	case *replacement:
		return t.change(map[string]string{"UPDATE": "Update", "DELETE": "Delete"}[w.verb], w.table, w.query)
	case *revision:
		return t.change(map[string]string{"UPDATE": "Update", "DELETE": "Delete"}[w.verb], w.table, w.pieces.rows.query)
	case *merging:
		return t.change("Merge", w.table, w.query)
	case *combined:
		return t.parts(w)
	}
	return nil, sqlerr.Unsupported("EXPLAIN " + statementName(p.stmt.Node))
}

// nameWith names the rows of other parts of a statement as its WITH does.
func nameWith(e *planprint.Explained) {
	if name, ok := strings.CutPrefix(e.Title, "Virtual Scan on "+partPrefix+"."); ok {
		e.Title = "CTE Scan on " + name
	}
	for _, i := range e.Inputs {
		nameWith(i)
	}
}

// change describes an operator that writes the rows of a query to a table; nil are rows of VALUES.
func (t *writeTree) change(verb string, table *schema.Table, query *Prepared) (*planprint.Explained, error) {
	input := &planprint.Explained{Title: "Result"}
	if query != nil {
		var err error
		if input, err = t.of(query); err != nil {
			return nil, err
		}
	}
	out := &planprint.Explained{Title: verb + " on " + nameIn(table.Name), Inputs: []*planprint.Explained{input}}
	if t.opt.Costs {
		if input.Cost == nil {
			input.Cost = &costmodel.Cost{Total: 0.01, Rows: 1}
		}
		out.Cost = &costmodel.Cost{Startup: input.Cost.Startup, Total: input.Cost.Total}
	}
	return out, nil
}

// parts describes a statement over those in its WITH.
func (t *writeTree) parts(c *combined) (*planprint.Explained, error) {
	var out *planprint.Explained
	var with []*planprint.Explained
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
