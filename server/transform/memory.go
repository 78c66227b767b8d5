package transform

import (
	"cmp"
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
)

// An expression can compute far more than its record contains. Two fixed limits decide whether a record is
// rejected, so that replicas agree: one for each step's evaluation (fn.Background), and one for all results.
// The memory comes from the scope of the pipeline's context, which is canceled if the process has too little.

// maxComputedBytes limits the results of all steps. A larger batch is split, and a larger record is rejected.
const maxComputedBytes = ingest.MaxRepeatedBytes

// maxKeptBytes limits the buffers that a pipeline keeps between batches, when no account covers them.
const maxKeptBytes = 32 << 20

var errTooMuchComputed = fmt.Errorf("the computed values of the record exceed %d MB", maxComputedBytes>>20)

// maxConstantBytes limits the constants of all expressions, which every decoder keeps without an account. Binding
// computes some of them, so they can be far larger than their text.
const maxConstantBytes = 4 << 20

var errConstantsTooLarge = fmt.Errorf("the constants in the table's expressions exceed %d MB", maxConstantBytes>>20)

// The memory that a pipeline takes for each row: its record's index in two buffers, and a typical result of a step.
const originBytes, resultBytes = 8, 8

// reserve reports n more bytes of rows to decode.Options.Reserve. Once it has returned false, the batch is discarded.
func (p *pipeline) reserve(n int) bool {
	if reserve := p.readOptions.Reserve; reserve != nil && !p.refused {
		p.refused = !reserve(n)
	}
	return !p.refused
}

// openAccounts gives the steps their accounts for one batch. They stay open until closeAccounts, because a step
// keeps its buffers while later steps run.
func (p *pipeline) openAccounts() {
	ctx := cmp.Or(p.ctx, context.Background())
	p.computed, p.refused, p.results = 0, false, resource.OpenScoped(ctx, 0)
	for _, s := range p.steps {
		if s.ctx.Context, s.computed = ctx, 0; s.program != nil {
			s.ctx.Memory = fn.Background(ctx, s.ctx.Dialect).Memory
		}
	}
}

// countResult accounts for a result of s before it is copied. It fails if the batch has become too large.
func (p *pipeline) countResult(s *step, v *column.Vector, rows int) error {
	const copies = 3 // a column is copied as it grows, and again when rows are dropped or repeated
	n := fn.TextBytes(v, 0, rows)
	if to := s.to.typ; to.ID == schema.TypeChar && !to.List { // the column pads the result
		n = max(n, rows*int(to.Length))
	}
	if p.computed += n; p.computed > maxComputedBytes || !p.reserve(n) {
		return errTooMuchComputed
	}
	s.computed += n
	return p.results.Reserve(copies * int64(n))
}

// countDefaults accounts for the defaults that will replace NULLs, and reports whether the batch has room for them.
func (p *pipeline) countDefaults() bool {
	n := 0
	for _, c := range p.columns {
		if v := c.defaultValue; v != nil {
			n += c.vec.Nulls.Count() * (len(v.Data) + decode.VectorBytes(v.Elems))
		}
	}
	p.computed += n
	return n == 0 || p.computed <= maxComputedBytes && p.reserve(n)
}

// closeAccounts ends a batch. The output stays valid.
func (p *pipeline) closeAccounts() {
	p.results.Close()
	for _, s := range p.steps {
		// An account is charged only for the growth of the buffers that it finds.
		p.keptBytes += int(s.ctx.Memory.Peak()) + max(s.computed-s.mostComputed, 0)
		s.mostComputed = max(s.mostComputed, s.computed)
		s.ctx.Memory.Close()
	}
	if p.keptBytes > maxKeptBytes {
		for _, s := range p.steps {
			s.dropBuffers()
		}
		p.keptBytes = 0
	}
}

// dropBuffers replaces everything that keeps memory from earlier batches.
func (s *step) dropBuffers() {
	// The same calls have succeeded when the step was compiled.
	if s.program != nil {
		s.program, _ = eval.Compile(s.expr, nil)
	}
	s.fill, _ = decode.NewFiller(&s.field, s.options)
	s.text, s.to.copies, s.mostComputed = nil, nil, 0
}

// KeptBytes estimates the buffers that the expressions of dec keep after a call of Decode.
func KeptBytes(dec ingest.Decoder) (n int) {
	if d, ok := dec.(*cancelableDecoder); ok {
		for _, p := range d.pipelines {
			n += p.keptBytes
		}
	}
	return n
}
