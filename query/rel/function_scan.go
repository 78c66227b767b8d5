package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// functionScan is a function in FROM.
type functionScan struct {
	rt         *queryRuntime
	call       *plan.Call
	args       []*eval.Program
	scalar     *eval.Program // the compiled call of a scalar function; nil for a set-returning one
	ordinality bool
	scan       batchScan
	read       bool
	held       int64
}

func (b *builder) functionScan(n *plan.FunctionScan) (operator, error) {
	f := &functionScan{rt: b.Runtime(), call: n.Call, ordinality: n.Ordinality}
	var err error
	if !n.Call.Fn.Set {
		f.scalar, err = b.Compile(n.Call)
		return f, err
	}
	f.args, err = b.CompileAll(n.Call.Args)
	return f, err
}

func (f *functionScan) Open() error {
	f.Close()
	return nil
}

func (f *functionScan) Close() {
	f.read, f.scan = false, batchScan{}
	f.rt.Mem.Release(f.held)
	f.held = 0
}

func (f *functionScan) Next() (*column.Batch, error) {
	if !f.read {
		b, err := f.rows()
		if err != nil {
			return nil, err
		}
		f.scan, f.read = batchScan{Batch: b.Attached(f.rt.Ctx.Memory)}, true
	}
	return f.scan.Next(), nil
}

func (f *functionScan) rows() (*column.Batch, error) {
	b, err := f.call1()
	if err != nil {
		return nil, err
	}
	cols := b.Cols
	if f.ordinality {
		n := f.rt.Ctx.NewVector(schema.Int64)
		n.Grow(b.N, 0)
		for i := range b.N {
			n.Int64s = append(n.Int64s, int64(i+1))
		}
		n.N = b.N
		cols = append(cols[:len(cols):len(cols)], n)
	}
	out := &column.Batch{N: b.N, Cols: cols}
	f.held = batchBytes(out)
	return out, f.rt.Mem.Reserve(f.held)
}

// call1 calls the function. One call suffices because the arguments read no input columns.
func (f *functionScan) call1() (*column.Batch, error) {
	one := &column.Batch{N: 1}
	if f.scalar != nil {
		v, err := f.scalar.Eval(f.rt.Ctx, one, nil)
		if err != nil {
			return nil, err
		}
		own := column.New(f.scalar.Type(), 1)
		own.AppendFrom(v, 0)
		return &column.Batch{N: 1, Cols: []*column.Vector{own}}, nil
	}
	vecs, err := evalAll(f.rt.Ctx, f.args, one)
	if err != nil {
		return nil, err
	}
	args := make([]column.Value, len(vecs))
	for i, v := range vecs {
		args[i] = v.Value(0)
	}
	return f.call.Fn.EvalSet(f.rt.Ctx, args)
}
