package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/window"
)

// streamedRanks holds the current row_number, rank and dense_rank within a partition.
type streamedRanks struct{ rows, rank, dense int64 }

// evaluate evaluates a ranking function and advances the counters. peers holds peer group boundaries;
// samePeers is true if the first group continues from the previous call.
func (r *streamedRanks) evaluate(memory *resource.Account, function string, peers []uint32, samePeers bool) *column.Vector {
	from := peers[0]
	n := int(peers[len(peers)-1] - from)
	v := column.NewCharged(memory, schema.Int64, n)
	v.Resize(n)
	for i := 1; i < len(peers); i++ {
		if i > 1 || !samePeers {
			r.rank = r.rows + 1
			r.dense++
		}
		for row := peers[i-1]; row < peers[i]; row++ {
			r.rows++
			switch function {
			case "rank":
				v.Int64s[row-from] = r.rank
			case "dense_rank":
				v.Int64s[row-from] = r.dense
			default:
				v.Int64s[row-from] = r.rows
			}
		}
	}
	return v
}

// running computes a running aggregate. Each row's result covers the partition up to that row in
// ROWS mode, and up to the row's last peer otherwise.
func (c *streamedCall) running(peers []uint32, limits agg.Limits) (*column.Vector, error) {
	from, to := peers[0], peers[len(peers)-1]
	out := column.NewCharged(limits.Memory, c.node.Typ, int(to-from))
	for i := 1; from < to; i++ {
		next := from + 1
		if c.node.Frame.Mode != window.RowsMode {
			next = peers[i]
		}
		if err := c.fold(int(from), int(next), limits); err != nil {
			return nil, err
		}
		if err := c.node.Agg.Spec.Final(c.acc, 0, 1, out, limits); err != nil {
			return nil, err
		}
		for from++; from < next; from++ {
			kernel.AppendRow(out, out, out.N-1)
		}
	}
	return out, nil
}

// fold updates the accumulator with the rows in [from, to) that satisfy FILTER.
func (c *streamedCall) fold(from, to int, limits agg.Limits) error {
	args, n := make([]*column.Vector, len(c.in)), to-from
	for i, v := range c.in {
		args[i] = v.Slice(from, to)
	}
	if c.passes != nil {
		var rows []uint32
		for i := kernel.FirstSet(c.passes, from); i >= 0 && i < to; i = kernel.FirstSet(c.passes, i+1) {
			rows = append(rows, uint32(i-from))
		}
		if n = len(rows); n == 0 {
			return nil
		}
		for i, v := range args {
			args[i] = &column.Vector{}
			kernel.Gather(v, rows, args[i])
		}
	}
	var groups []uint32
	if c.how == streamedTotal {
		groups = make([]uint32, n) // a bounded accumulator does not accept nil
	}
	return agg.Update(c.acc, groups, n, args, limits)
}

// hold sets the memory that is reserved for c to n bytes.
func (c *streamedCall) hold(rt *queryRuntime, n int64) error {
	grown := n - c.held
	if grown == 0 {
		return nil
	}
	c.held = n
	return rt.Mem.Reserve(grown)
}
