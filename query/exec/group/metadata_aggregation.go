package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// aggregateFromMetadata computes count, min and max from the metadata of sealed segments in which
// all rows match.
func (op *Operator) aggregateFromMetadata() error {
	for _, flt := range op.inp.segs {
		if !flt.All() || flt.Stored != nil || flt.Meta.Consuming || len(op.Calls) == 0 {
			continue
		}
		states, ok := op.knownStates(flt)
		if !ok {
			continue
		}
		if op.metadataStates == nil {
			op.openKnown()
		}
		for i, acc := range op.metadataStates {
			if err := acc.Merge([]uint32{0}, 1, states[i]); err != nil {
				return err
			}
		}
		flt.FromMetadata = true
	}
	return nil
}

// KnownFromMetadata reports whether all aggregates can be computed from the segment's metadata.
func (op *Operator) KnownFromMetadata(flt *filter.Filter) bool {
	if !flt.All() || len(op.Keys) > 0 || len(op.Calls) == 0 {
		return false
	}
	_, ok := op.knownStates(flt)
	return ok
}

func (op *Operator) openKnown() {
	for i := range op.Calls {
		acc := op.Calls[i].Call.Spec.New()
		acc.Grow(1)
		op.metadataStates = append(op.metadataStates, acc)
	}
}

// knownStates derives the states of all aggregates over a whole segment from its metadata, if
// possible.
func (op *Operator) knownStates(flt *filter.Filter) ([][]*column.Vector, bool) {
	var out [][]*column.Vector
	for i := range op.Calls {
		v, ok := stateFromMetadata(flt, op.Calls[i].Call)
		if !ok {
			return nil, false
		}
		out = append(out, []*column.Vector{column.NewConst(v, 1).Flatten()})
	}
	return out, true
}

// stateFromMetadata derives the state of one aggregate over a whole segment from its metadata, if
// possible.
func stateFromMetadata(flt *filter.Filter, call *plan.AggCall) (column.Value, bool) {
	if call.Filter != nil || call.Spec.Distinct {
		return column.Value{}, false
	}
	if call.Spec.Name == "count" && len(call.Args) == 0 {
		return column.IntValue(schema.Int64, int64(flt.Docs)), true
	}
	if len(call.Args) != 1 {
		return column.Value{}, false
	}
	ref, ok := call.Args[0].(*plan.ColRef)
	if !ok || flt.Cols[ref.Index].Seq || flt.Cols[ref.Index].Cast {
		return column.Value{}, false
	}
	c := flt.Cols[ref.Index]
	switch call.Spec.Name {
	case "count":
		return column.IntValue(schema.Int64, int64(flt.Docs)-nullCount(flt, c)), true
	case "min":
		return extreme(c, call.Spec, false)
	case "max":
		return extreme(c, call.Spec, true)
	}
	return column.Value{}, false
}

func nullCount(flt *filter.Filter, c *scan.Column) int64 {
	switch {
	case c.Const != nil && c.Const.IsNull(0):
		return int64(flt.Docs)
	case c.Const != nil || !c.HasNulls():
		return 0
	}
	return int64(c.Source.Nulls().GetCardinality())
}

// extreme returns a column's min or max from its sorted dictionary or its integer bounds, which are
// exact.
func extreme(c *scan.Column, spec *agg.Spec, greatest bool) (column.Value, bool) {
	switch {
	case c.Const != nil:
		return c.Const.Value(0), true
	case c.IsDict() && c.Ordered && c.Values.N > 0 && (c.Type.Kind() != schema.KindBytes || kernel.SortsBytewise(c.Type)):
		v := c.Values.Value(0)
		if greatest {
			v = c.Values.Value(c.Values.N - 1)
		}
		v.Type = spec.Args[0]
		return v, true
	case c.IsDict() || !c.Meta.HasRange:
		return column.Value{}, false
	}
	if k := c.Type.Kind(); k != schema.KindInt32 && k != schema.KindInt64 {
		return column.Value{}, false
	}
	v := c.Meta.Min
	if greatest {
		v = c.Meta.Max
	}
	v.Type = spec.Args[0]
	return v, true
}
