package fragcodec

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// joins appends the joins of a leaf and the origin of each column. Build rows are sent separately.
func (w *encoder) joins(l *plan.Leaf) {
	if len(l.Joins) == 0 && l.After == nil {
		w.uvarint(0)
		return
	}
	w.uvarint(uint64(len(l.Joins)) + 1)
	for i := range l.Cols {
		w.uvarint(uint64(l.Cols[i].Join))
		w.uvarint(uint64(l.Cols[i].BuildCol))
	}
	for i := range l.Joins {
		j := &l.Joins[i]
		w.byte(byte(j.Kind))
		w.bool(j.NullAware)
		w.exprs(j.Keys)
		for _, k := range j.BuildKeys {
			w.uvarint(uint64(k))
		}
		w.optional(j.Residual)
	}
	w.optional(l.After)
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
func (w *encoder) sample(s *plan.Sample) {
	if w.bool(s != nil); s != nil {
		w.uvarint(math.Float64bits(s.Share))
		w.bool(s.Blocks)
		w.uvarint(s.Seed)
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

// AppendPushdown appends the canonical encoding of x, for use as a cache key.
func AppendPushdown(dst []byte, x *plan.GroupPushdown) ([]byte, error) {
	w := encoder{dst: dst}
	w.pushdown(x)
	return w.dst, w.err
}

func (w *encoder) pushdown(x *plan.GroupPushdown) {
	w.optional(x.Having)
	w.keys(x.OrderBy)
	w.varint(x.Limit)
}

// pushdown decodes a GroupPushdown over the finalized groups of l.
func (d *decoder) pushdown(l *plan.Leaf) *plan.GroupPushdown {
	d.cols = plan.FinishedColumns(l)
	return &plan.GroupPushdown{Having: d.optional(), OrderBy: d.keys(), Limit: d.varint()}
}

// first appends the per-partition top-N.
func (w *encoder) first(f *plan.PartitionTopN) {
	if w.bool(f != nil); f == nil {
		return
	}
	w.exprs(f.PartitionBy)
	w.keys(f.OrderBy)
	w.varint(f.Rows)
	w.bool(f.Ties)
}

func (d *decoder) first() *plan.PartitionTopN {
	if !d.bool() {
		return nil
	}
	f := &plan.PartitionTopN{PartitionBy: d.exprs(), OrderBy: d.keys(), Rows: d.varint(), Ties: d.bool()}
	if f.Rows < 1 || f.Rows > plan.MaxPartitionTopN {
		d.fail("invalid limit of %d rows per partition", f.Rows)
	}
	return f
}

// AppendLeaf appends the canonical encoding of a leaf, for use as a cache key. It omits output
// names and the rows of build sides.
func AppendLeaf(dst []byte, l *plan.Leaf) ([]byte, error) {
	w := encoder{dst: dst}
	w.uvarint(uint64(l.Table.ID))
	w.uvarint(uint64(l.Table.Version))
	w.string(l.Table.Name)
	w.string(string(l.Table.Type))
	w.uvarint(uint64(len(l.Cols)))
	for i := range l.Cols {
		c := &l.Cols[i]
		w.uvarint(uint64(c.ID))
		w.string(c.Name)
		w.typ(c.Type)
		w.string(c.Pseudo)
	}
	w.joins(l)
	w.optional(l.Filter)
	w.bool(l.HasPolicy)
	w.bool(l.Aggregate)
	if l.Aggregate {
		w.exprs(l.GroupBy)
		w.aggs(l.Aggs)
	} else {
		w.exprs(l.Output)
		w.keys(l.OrderBy)
		w.first(l.First)
	}
	w.varint(l.Limit)
	w.temporal(l.Temporal)
	w.sample(l.Sample)
	return w.dst, w.err
}

func (d *decoder) leaf() *plan.Leaf {
	l := &plan.Leaf{Table: &schema.Table{}}
	l.Table.ID, l.Table.Version = d.uint32(), d.uint32()
	l.Table.Name = d.string()
	l.Table.Type = schema.TableType(d.string())
	for range d.length(4) {
		l.Cols = append(l.Cols, plan.LeafCol{ID: d.uint32(), Name: d.string(), Type: d.typ(), Pseudo: d.string()})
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
