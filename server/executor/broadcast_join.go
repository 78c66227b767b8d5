package executor

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// buildJoinTables builds the hash tables of a leaf's joins from the broadcast build sides. The
// caller owns leaf, but leaf.Joins may be shared and is copied.
func buildJoinTables(ctx *fn.Context, leaf *plan.Leaf, sides [][]byte) error {
	if len(sides) == 0 {
		return nil // an in-process broker passes built hash tables
	}
	if len(sides) != len(leaf.Joins) {
		return sqlerr.New(sqlerr.InternalError, "invalid query fragment: it has %d joins but %d build sides", len(leaf.Joins), len(sides))
	}
	leaf.Joins = slices.Clone(leaf.Joins)
	for i, raw := range sides {
		j := &leaf.Joins[i]
		if len(raw) == 0 {
			continue // the broker did not broadcast this build side; other servers send it
		}
		rows, err := batchcodec.DecodeCharged(raw, ctx.Memory)
		if err != nil {
			return err
		}
		if err := ctx.Memory.Reserve(column.MemoryBytes(rows.Cols)); err != nil {
			return err
		}
		for _, k := range j.BuildKeys {
			if k >= len(rows.Cols) {
				return sqlerr.New(sqlerr.InternalError, "the build side of join %d has %d columns, so key column %d is out of range", i+1, len(rows.Cols), k)
			}
		}
		need := join.MaxBuildBytes(rows.N)
		if err := ctx.Memory.Reserve(need); err != nil {
			return err
		}
		j.Table = join.Build(rows, j.BuildKeys)
		ctx.Memory.Release(need - j.Table.Bytes())
	}
	return nil
}
