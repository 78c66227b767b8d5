package build

import (
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
)

// pruningPlan is one pruning index of a column.
type pruningPlan struct {
	method  *segment.PruningMethod
	options any
}

// pruningIndexes writes the pruning indexes of a column. A constant column needs none, because
// min/max pruning suffices.
func (e *encodedColumn) pruningIndexes(d *data, p *plan) {
	if len(p.pruning) == 0 || e.entry.Meta.Encoding == segment.EncodingConst {
		return
	}
	values := d.dict
	if values == nil {
		rows := *d.values
		rows.Nulls = d.nullBits()
		values = &rows
	}
	for _, x := range p.pruning {
		e.buffer(format.Role(x.method.Role), x.method.Build(values, d.dict != nil, x.options))
	}
}
