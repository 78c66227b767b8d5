package rel

import (
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// senders holds the stages of one exchange and the leaves below them. They run on servers, but
// their subqueries, their scatters and some of their build sides run on the broker. The zero value is empty.
type senders struct {
	leaves   map[*plan.Leaf]*leaf
	stages   map[plan.Node]bool
	scatters []*scatter
	h        *hooks
}

// collect builds operators for the leaves and scatters below a stage.
func (s *senders) collect(b *builder, stage plan.Node) (err error) {
	if s.stages[stage] { // a stage with several consumers
		return nil
	}
	if s.stages == nil {
		s.h, s.leaves, s.stages = b.hooks(), map[*plan.Leaf]*leaf{}, map[plan.Node]bool{}
	}
	s.stages[stage] = true
	for _, p := range plan.Ports(stage) {
		switch in := p.Input.(type) {
		case *plan.Leaf:
			s.leaves[in], err = b.leaf(in, s)
		case *plan.Scatter:
			sc := &scatter{rt: b.Runtime(), node: in}
			sc.input, err = b.Build(in.Input)
			s.scatters = append(s.scatters, sc)
		default:
			err = s.collect(b, p.Source())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolve prepares all parts for sending to servers, by evaluating their subqueries, scatters and join build
// sides. The build sides are computed concurrently.
func (s *senders) resolve() (out plan.Resolved, err error) {
	if s.leaves == nil {
		return out, nil
	}
	for _, l := range s.leaves {
		if err := l.beginSides(); err != nil {
			return out, err
		}
	}
	out = plan.Resolved{Leaves: map[*plan.Leaf]*plan.Leaf{}, Stages: map[plan.Node]plan.Node{}, StatesOnly: s.h.q.statesOnly.Load()}
	for n, l := range s.leaves {
		if out.Leaves[n], err = l.resolve(); err != nil {
			return out, err
		}
	}
	s.h.values = nil
	for root := range s.stages {
		if out.Stages[root], err = s.resolveStage(root); err != nil {
			return out, err
		}
	}
	out.Scatters = map[*plan.Scatter][]*io.SectionReader{}
	for _, sc := range s.scatters {
		if err := sc.run(); err != nil && !sc.deferred {
			return out, err
		}
		out.Scatters[sc.node] = sc.parts
	}
	return out, nil
}

// resolveStage returns a copy of a stage in which the subqueries that servers cannot evaluate are replaced by
// their values.
func (s *senders) resolveStage(n plan.Node) (_ plan.Node, err error) {
	if _, isPort := n.(*plan.Redistribute); isPort {
		return n, nil
	}
	out := plan.CopyWithHints(n)
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr {
		return plan.RewriteUp(e, func(x plan.Expr) plan.Expr {
			switch q, ok := x.(*plan.Subquery); {
			case !ok || err != nil:
			case q.RunsOnce():
				x, err = s.h.resolveExpr(q, true)
			default:
				resolved := *q
				resolved.Plan, err = s.resolveStage(q.Plan)
				x = &resolved
			}
			return x
		})
	})
	if err != nil {
		return nil, err
	}
	if m, ok := out.(*plan.Materialize); ok {
		m.Input, err = s.resolveScatter(m.Input)
		return m, err
	}
	return out, plan.EachInput(out, func(in *plan.Node) (err error) {
		*in, err = s.resolveStage(*in)
		return err
	})
}

// resolveScatter returns the input of a Materialize, and computes its rows if they come from the broker. A data error
// counts only if an outer row needs these rows, so the result is then an operator that raises it.
func (s *senders) resolveScatter(input plan.Node) (plan.Node, error) {
	port, _ := input.(*plan.Redistribute)
	i := slices.IndexFunc(s.scatters, func(sc *scatter) bool { return port != nil && sc.node == port.Input })
	if i < 0 {
		return input, nil
	}
	cause := s.scatters[i].run()
	if _, isData := plan.DeferError(cause); !isData {
		return input, cause
	}
	s.scatters[i].deferred = true
	row := plan.ColumnRefs(input)
	for i := range row {
		row[i], _ = deferError(row[i], cause)
	}
	return &plan.Values{Rows: [][]plan.Expr{row}, Out: input.Columns()}, nil
}

func (s *senders) close() {
	for _, l := range s.leaves {
		l.Close()
	}
	for _, sc := range s.scatters {
		sc.free()
	}
}
