package exchange

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// ReceiveBuildSides receives from other servers the build sides of the hash joins that are pushed
// into f's table scan, and stores their hash tables in joins. It first emits an empty batch, which
// signals the broker to start the senders.
func (h *Hub) ReceiveBuildSides(ctx *fn.Context, f *plan.Fragment, joins []plan.LeafJoin, spill *resource.Spill, emit func(*column.Batch) error) error {
	cfg := Config{Memory: ctx.Memory, Spill: spill}
	for _, s := range f.Inputs.BuildSides {
		cfg.Senders = append(cfg.Senders, s.Senders)
	}
	in, err := h.Open(ctx, f.Inputs.ID, cfg)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := emit(&column.Batch{}); err != nil {
		return err
	}
	for i, s := range f.Inputs.BuildSides {
		rows, err := readBuildSide(ctx, in.Ports[i], &s)
		if err != nil {
			return err
		}
		need := join.MaxBuildBytes(rows.N)
		if err := ctx.Memory.Reserve(need); err != nil {
			return err
		}
		t := join.Build(rows, joins[s.Join].BuildKeys)
		ctx.Memory.Release(need - t.Bytes())
		joins[s.Join].Table = t
	}
	return nil
}

// readBuildSide drains p into one batch, which stays charged to ctx.Memory.
func readBuildSide(ctx *fn.Context, p *Port, s *plan.Input) (*column.Batch, error) {
	parts, bytes := []*column.Batch{emptyBatch(s)}, int64(0)
	for {
		b, err := p.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			break
		}
		n := (&Rows{Batch: b}).bytes()
		if err := ctx.Memory.Reserve(n); err != nil {
			return nil, err
		}
		parts, bytes = append(parts, b), bytes+n
	}
	if err := ctx.Memory.Reserve(bytes); err != nil { // concatenation briefly holds a second copy
		return nil, err
	}
	defer ctx.Memory.Release(bytes)
	return reduce.Concat(parts), nil
}

func emptyBatch(s *plan.Input) *column.Batch {
	b := &column.Batch{}
	for _, t := range s.Types {
		b.Cols = append(b.Cols, column.New(t, 0))
	}
	return b
}
