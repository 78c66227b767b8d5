package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// chargedOutput charges for the part of a node's result that neither the allocator nor Program.reserve covers. That
// is little for one node, but an expression can have thousands of nodes whose values are just too small for the allocator.
// It also checks for cancellation.
type chargedOutput struct {
	node
	program *Program
	copies  int64 // of the result, which all stay in memory
	largest int64 // the most uncharged bytes that a result has had
}

// maxUnchargedBytes is the most that column.Vector.Settle leaves uncharged.
const maxUnchargedBytes = 128 << 10

// chargeOutput wraps x, whose type is t, if its values vary in size.
func (p *Program) chargeOutput(x node, t schema.Type) node {
	if kind := t.Kind(); kind != schema.KindBytes && kind != schema.KindList {
		return x
	}
	if f, ok := x.(*folded); ok { // foldable must still recognize it
		f.x = &chargedOutput{node: f.x, program: p, copies: 2}
		return f
	}
	return &chargedOutput{node: x, program: p, copies: 1}
}

func (x *chargedOutput) eval(fr *frame) (*column.Vector, error) {
	v, err := x.node.eval(fr)
	if err != nil {
		return nil, err
	}
	// Function calls check for cancellation, but an expression can have thousands of nodes and no call.
	if err := fr.ctx.Canceled(); err != nil {
		return nil, err
	}
	// A result with more uncharged bytes is an input column that the node has passed on.
	n := min(v.UnchargedBytes(), maxUnchargedBytes) - column.BufferBytes(v.Type, fr.n)
	if n > x.largest {
		p := x.program
		total := p.outputBytes + x.copies*(n-x.largest)
		if err := p.outputs.Cover(fr.ctx.Account(), total); err != nil {
			return nil, err
		}
		p.outputBytes, x.largest = total, n
	}
	return v, nil
}
