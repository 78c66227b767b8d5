package plan

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// joins appends the joins of a leaf and the origin of each column. Build rows are sent separately.
func (w *encoder) joins(l *Leaf) {
	if len(l.Joins) == 0 && l.After == nil {
		if w.version >= joinFragment {
			w.uvarint(0)
		}
		return
	}
	if w.version < joinFragment {
		w.err = fmt.Errorf("%w: joins require version %d or later", ErrFragment, joinFragment)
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

func (d *decoder) joins(l *Leaf) {
	if d.version < joinFragment {
		return
	}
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
		j := LeafJoin{Kind: JoinKind(d.byte()), NullAware: d.bool(), Keys: d.exprs()}
		for range j.Keys {
			j.BuildKeys = append(j.BuildKeys, int(d.uint32()))
		}
		j.Residual = d.condition()
		if d.err != nil {
			return
		}
		if j.Kind > JoinAnti {
			d.fail("unknown join type %d", j.Kind)
		}
		l.Joins = append(l.Joins, j)
	}
	l.After = d.condition()
}

// condition reads an optional condition.
func (d *decoder) condition() Expr {
	e := d.optional()
	if e != nil && d.err == nil && e.Type() != schema.Bool {
		d.fail("invalid condition type %v", e.Type())
	}
	return e
}
