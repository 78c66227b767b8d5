package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// buildSide is the materialized right input of a join: its columns, followed by any computed keys.
type buildSide struct {
	j     *joiner
	input batchAccumulator
	rows  *column.Batch // all input batches, concatenated
	keys  []int         // indexes of the key columns in rows
	table *join.Table
	held  int64 // bytes reserved for indexes
}

func newBuildSide(j *joiner) *buildSide {
	s := &buildSide{j: j}
	types := append([]schema.Type{}, j.rightTypes...)
	for _, p := range j.extraKeys() {
		types = append(types, p.Type())
	}
	extra := len(j.rightTypes)
	for _, k := range j.node.RightKeys {
		if c, ok := columnOf(k); ok {
			s.keys = append(s.keys, c)
			continue
		}
		s.keys = append(s.keys, extra)
		extra++
	}
	s.input = newBatchAccumulator(j.rt, types)
	return s
}

// extraKeys returns the right keys that are not plain column references.
func (j *joiner) extraKeys() []*eval.Program {
	var out []*eval.Program
	for i, k := range j.node.RightKeys {
		if _, ok := columnOf(k); !ok {
			out = append(out, j.rightKeys[i])
		}
	}
	return out
}

// fill reads the right side to its end.
func (s *buildSide) fill(right operator) error {
	extra, width := s.j.extraKeys(), len(s.j.rightTypes)
	winners := 0 // the rows that an ASOF join has last kept
	err := drain(s.j.rt, right, func(b *column.Batch, owned bool) error {
		vecs, err := evalAll(s.j.rt.Ctx, extra, b)
		if err != nil {
			return err
		}
		if owned && len(vecs) > 0 {
			// The batch will be retained without a copy, so copy the computed keys, which the next
			// evaluation overwrites.
			vecs = reduce.Concat([]*column.Batch{{N: b.N, Cols: vecs}}).Cols
		}
		keyed := &column.Batch{N: b.N, Cols: append(b.Cols[:width:width], vecs...)}
		if s.shouldSpill(keyed) {
			if err := s.j.startSpilling(); err != nil {
				return err
			}
		}
		if s.j.parts != nil {
			return s.j.parts.addRight(keyed, s.keysOf(keyed))
		}
		// Waiting for the rows to grow by a quarter bounds the work if most of them are winners.
		if asof, ok := s.j.matcher.(*asofMatcher); ok && s.j.level == maxSpillLevel && s.input.Rows > winners+winners/4 && s.isFull(keyed) {
			if err := asof.dropLosers(); err != nil {
				return err
			}
			winners = s.input.Rows
		}
		return s.input.Add(keyed, owned)
	})
	if err != nil || s.j.parts != nil {
		return err
	}
	s.rows, err = s.input.Batch()
	return err
}

// index builds the hash table if the join has equality keys.
func (s *buildSide) index() error {
	if len(s.keys) == 0 {
		return nil
	}
	if err := s.hold(join.MaxBuildBytes(s.rows.N)); err != nil {
		return err
	}
	s.table = join.Build(s.rows, s.keys)
	return s.hold(s.table.Bytes())
}

// hold sets the memory reserved for indexes to n bytes.
func (s *buildSide) hold(n int64) error {
	grown := n - s.held
	s.held = n
	return s.j.rt.Mem.Reserve(grown)
}

func (s *buildSide) keysOf(b *column.Batch) []*column.Vector {
	out := make([]*column.Vector, len(s.keys))
	for i, k := range s.keys {
		out[i] = b.Cols[k]
	}
	return out
}

func (s *buildSide) free() {
	s.input.Free()
	s.j.rt.Mem.Release(s.held)
	s.held, s.table, s.rows = 0, nil, nil
}
