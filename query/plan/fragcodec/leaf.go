package fragcodec

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// joins appends the joins of a leaf and the origin of each column. Build rows are sent separately.
func (enc *encoder) joins(l *plan.Leaf) {
	if len(l.Joins) == 0 && l.After == nil {
		enc.uvarint(0)
		return
	}
	enc.uvarint(uint64(len(l.Joins)) + 1)
	for i := range l.Cols {
		enc.uvarint(uint64(l.Cols[i].Join))
		enc.uvarint(uint64(l.Cols[i].BuildCol))
	}
	for i := range l.Joins {
		j := &l.Joins[i]
		enc.byte(byte(j.Kind))
		enc.bool(j.NullAware)
		enc.exprs(j.Keys)
		for _, k := range j.BuildKeys {
			enc.uvarint(uint64(k))
		}
		enc.optional(j.Residual)
	}
	enc.optional(l.After)
}

func (d *decoder) joins(l *plan.Leaf) {
	n := d.length(1)
	if n == 0 {
		return
	}
	for i := range l.Cols {
		c := &l.Cols[i]
		if c.Join, c.BuildCol = d.uint32(), d.uint32(); c.Join > uint32(n-1) || c.Join > 0 && (c.ID != 0 || c.Pseudo != "") {
			d.fail("invalid column reference to join %d (the leaf has %d joins)", c.Join, n-1)
		}
	}
	for range n - 1 {
		j := plan.LeafJoin{Kind: plan.JoinKind(d.byte()), NullAware: d.bool(), Keys: d.exprs()}
		for range j.Keys {
			j.BuildKeys = append(j.BuildKeys, int(d.uint32()))
		}
		j.Residual = d.condition()
		if d.err != nil {
			return
		}
		if j.Kind > plan.JoinAnti {
			d.fail("unknown join type %d", j.Kind)
		}
		l.Joins = append(l.Joins, j)
	}
	l.After = d.condition()
}

// condition reads an optional condition.
func (d *decoder) condition() plan.Expr {
	e := d.optional()
	if e != nil && d.err == nil && e.Type() != schema.Bool {
		d.fail("invalid condition type %v", e.Type())
	}
	return e
}

// sample appends the TABLESAMPLE clause of a leaf, if it has one.
func (enc *encoder) sample(s *plan.Sample) {
	if enc.bool(s != nil); s != nil {
		enc.uvarint(math.Float64bits(s.Share))
		enc.bool(s.Blocks)
		enc.uvarint(s.Seed)
	}
}

func (d *decoder) sample() *plan.Sample {
	if !d.bool() {
		return nil
	}
	s := &plan.Sample{Share: math.Float64frombits(d.uvarint()), Blocks: d.bool(), Seed: d.uvarint()}
	if !(s.Share >= 0 && s.Share <= 1) {
		d.fail("invalid sample fraction %g", s.Share)
	}
	return s
}

func (enc *encoder) pushdown(x *plan.GroupPushdown) {
	enc.optional(x.Having)
	enc.keys(x.OrderBy)
	enc.varint(x.Limit)
}

// pushdown decodes a GroupPushdown over the finalized groups of l.
func (d *decoder) pushdown(l *plan.Leaf) *plan.GroupPushdown {
	d.cols = plan.FinishedColumns(l)
	return &plan.GroupPushdown{Having: d.optional(), OrderBy: d.keys(), Limit: d.varint()}
}

// first appends the per-partition top-N.
func (enc *encoder) first(top *plan.PartitionTopN) {
	if enc.bool(top != nil); top == nil {
		return
	}
	enc.exprs(top.PartitionBy)
	enc.keys(top.OrderBy)
	enc.varint(top.Rows)
	enc.bool(top.Ties)
}

func (d *decoder) first() *plan.PartitionTopN {
	if !d.bool() {
		return nil
	}
	top := &plan.PartitionTopN{PartitionBy: d.exprs(), OrderBy: d.keys(), Rows: d.varint(), Ties: d.bool()}
	if top.Rows < 1 || top.Rows > plan.MaxPartitionTopN {
		d.fail("invalid limit of %d rows per partition", top.Rows)
	}
	return top
}

// leaf appends l without its output names and the rows of its build sides.
func (enc *encoder) leaf(l *plan.Leaf) {
	enc.uvarint(uint64(l.Table.ID))
	enc.uvarint(uint64(l.Table.Version))
	enc.string(l.Table.Name)
	enc.string(string(l.Table.Type))
	enc.uvarint(uint64(len(l.Cols)))
	for i := range l.Cols {
		c := &l.Cols[i]
		enc.uvarint(uint64(c.ID))
		enc.string(c.Name)
		enc.typ(c.Type)
		enc.string(c.Pseudo)
		enc.string(c.Missing)
		enc.bool(c.Protected)
	}
	enc.joins(l)
	enc.optional(l.Filter)
	enc.bool(l.HasPolicy)
	enc.bool(l.Aggregate)
	if l.Aggregate {
		enc.exprs(l.GroupBy)
		enc.aggs(l.Aggs)
	} else {
		enc.exprs(l.Output)
		enc.keys(l.OrderBy)
		enc.first(l.First)
	}
	enc.varint(l.Limit)
	enc.temporal(l.Temporal)
	enc.sample(l.Sample)
}

func (d *decoder) leaf() *plan.Leaf {
	l := &plan.Leaf{Table: &schema.Table{}}
	l.Table.ID, l.Table.Version = d.uint32(), d.uint32()
	l.Table.Name = d.string()
	l.Table.Type = schema.TableType(d.string())
	for range d.length(4) {
		l.Cols = append(l.Cols, plan.LeafCol{
			ID: d.uint32(), Name: d.string(), Type: d.typ(), Pseudo: d.string(), Missing: d.string(), Protected: d.bool(),
		})
	}
	d.cols = l.Cols
	d.joins(l)
	l.Filter = d.optional()
	l.HasPolicy = d.bool()
	if l.Aggregate = d.bool(); l.Aggregate {
		l.GroupBy = d.exprs()
		l.Aggs = d.aggs()
	} else {
		l.Output = d.exprs()
		l.OrderBy = d.keys()
		l.First = d.first()
	}
	l.Limit = d.varint()
	l.Temporal = d.temporal()
	l.Sample = d.sample()
	if d.err == nil {
		l.Out = plan.LeafColumns(l)
	}
	return l
}
