package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// project computes expressions per row.
type project struct {
	sources
	rt    *queryRuntime
	exprs []plan.Expr
	progs []*eval.Program // the compiled exprs
	out   column.Batch
	next  int // the first row of out that has not been returned
}

func (b *builder) project(n *plan.Project) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	for _, e := range n.Exprs {
		if c, ok := e.(*plan.Call); ok && c.Fn.Set {
			return b.projectSet(n, input)
		}
	}
	if op, ok := input.(*instrumentedOperator); ok {
		restrictOutput(op.operator, n.Exprs)
	} else {
		restrictOutput(input, n.Exprs)
	}
	skipUnreadColumns(input, n.Exprs)
	progs, err := b.CompileAll(n.Exprs)
	return &project{rt: b.Runtime(), sources: sourcesOf(input, n.Exprs), exprs: n.Exprs, progs: progs}, err
}

func (p *project) Open() error {
	p.out, p.next = column.Batch{}, 0
	return p.input.Open()
}

func (p *project) Close() { p.input.Close() }

// Next returns fewer rows than its input has if they contain wide constants, which a consumer may
// copy for each row.
func (p *project) Next() (*column.Batch, error) {
	if p.next == p.out.N {
		b, err := p.input.Next()
		if err != nil || b == nil {
			return nil, err
		}
		cols, err := evalAll(p.rt.Ctx, p.progs, b)
		if err != nil {
			return nil, err
		}
		p.out, p.next = column.Batch{N: b.N, Cols: cols}, 0
	}
	from, most := p.next, 1+fn.WideBytes/(1+fn.ConstantBytes(p.out.Cols))
	p.next = min(from+most, p.out.N)
	return p.out.Slice(from, p.next), nil
}

// projectSet is a projection with set-returning functions. The functions of one input row advance
// in lockstep: shorter results are padded with NULL, and scalar columns are repeated.
type projectSet struct {
	sources
	rt    *queryRuntime
	cols  []setColumn
	types []schema.Type

	batch *column.Batch // the current input
	plain []*column.Vector
	row   int
	out   batchScan
}

// setColumn is an output column of a projection with set-returning functions. A scalar column uses
// prog, and a set-returning column uses call and args.
type setColumn struct {
	prog *eval.Program
	call *plan.Call
	args []*eval.Program
	vecs []*column.Vector
}

func (b *builder) projectSet(n *plan.Project, input operator) (operator, error) {
	p := &projectSet{rt: b.Runtime(), sources: sourcesOf(input, n.Exprs), types: typesOf(n.Out)}
	for _, e := range n.Exprs {
		var c setColumn
		var err error
		if call, ok := e.(*plan.Call); ok && call.Fn.Set {
			c.call = call
			c.args, err = b.CompileAll(call.Args)
		} else {
			c.prog, err = b.Compile(e)
		}
		if err != nil {
			return nil, err
		}
		p.cols = append(p.cols, c)
	}
	p.plain = make([]*column.Vector, len(p.cols))
	return p, nil
}

func (p *projectSet) Open() error {
	p.batch, p.out = nil, batchScan{}
	return p.input.Open()
}

func (p *projectSet) Close() {
	p.input.Close()
	p.out = batchScan{}
}

func (p *projectSet) Next() (*column.Batch, error) { return p.out.NextOr(p.expandRows) }

func (p *projectSet) expandRows() (*column.Batch, error) {
	out := p.rt.newOutput(p.types)
	for !isFull(out) {
		if p.batch == nil || p.row >= p.batch.N {
			if out.N > 0 && p.batch != nil {
				p.batch = nil
				return out, nil
			}
			more, err := p.advance()
			if err != nil {
				return nil, err
			}
			if !more {
				break
			}
			continue
		}
		if err := p.expand(out); err != nil {
			return nil, err
		}
		p.row++
	}
	if out.N == 0 {
		return nil, nil
	}
	return out, nil
}

// advance reads the next input batch and evaluates scalar columns and function arguments.
func (p *projectSet) advance() (bool, error) {
	b, err := p.input.Next()
	if err != nil || b == nil {
		p.batch = nil
		return false, err
	}
	p.batch, p.row = b, 0
	for i := range p.cols {
		c := &p.cols[i]
		if c.prog != nil {
			p.plain[i], err = c.prog.Eval(p.rt.Ctx, b, nil)
		} else {
			c.vecs, err = evalAll(p.rt.Ctx, c.args, b)
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// expand appends the output for the current input row.
func (p *projectSet) expand(out *column.Batch) error {
	sets := make([]*column.Batch, len(p.cols))
	n, held := 0, int64(0)
	defer func() { p.rt.Mem.Release(held) }()
	for i := range p.cols {
		c := &p.cols[i]
		if c.call == nil {
			continue
		}
		args := make([]column.Value, len(c.vecs))
		for k, v := range c.vecs {
			args[k] = v.Value(p.row)
		}
		rows, err := c.call.Fn.EvalSet(p.rt.Ctx, args)
		if err != nil {
			return err
		}
		size := batchBytes(rows)
		sets[i], held = rows, held+size
		if err := p.rt.Mem.Reserve(size); err != nil {
			return err
		}
		n = max(n, rows.N)
	}
	for k := range n {
		for i := range p.cols {
			p.appendCell(out.Cols[i], i, sets[i], k)
		}
	}
	out.N += n
	return nil
}

func (p *projectSet) appendCell(dst *column.Vector, i int, set *column.Batch, k int) {
	switch {
	case set == nil:
		dst.AppendFrom(p.plain[i], p.row)
	case k < set.N:
		dst.AppendFrom(set.Cols[0], k)
	default:
		dst.AppendNull()
	}
}
