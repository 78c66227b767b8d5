package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Inputs lists the build sides that a server receives from other servers. It builds their hash
// tables before it runs the leaf.
type Inputs struct {
	ID    string  // as Stage.ID
	Sides []Input // by port
}

// Input is a build side that other servers send.
type Input struct {
	Join    int // index in Leaf.Joins
	Senders int // number of sending fragments
	Types   []schema.Type
}

// RangeFilter selects the rows whose integer column Col is in one of the ranges, which are sorted
// and disjoint.
type RangeFilter struct {
	Col int
	In  []Interval
}

// Interval is an inclusive range of integers.
type Interval struct{ Min, Max int64 }

// inputs appends the exchange fields that version 7 added.
func (w *encoder) inputs(f *Fragment, version uint32) {
	var near []*RangeFilter
	if f.Send != nil {
		near = f.Send.Filters
	}
	if version < sidesFragment {
		if f.Inputs != nil || near != nil {
			w.err = olderThan(sidesFragment, "build sides exchanged between servers")
		}
		return
	}
	w.bool(f.Inputs != nil)
	if in := f.Inputs; in != nil {
		w.string(in.ID)
		w.uvarint(uint64(len(in.Sides)))
		for _, s := range in.Sides {
			w.uvarint(uint64(s.Join))
			w.uvarint(uint64(s.Senders))
			w.uvarint(uint64(len(s.Types)))
			for _, t := range s.Types {
				w.typ(t)
			}
		}
	}
	w.uvarint(uint64(len(near)))
	for _, n := range near {
		w.bool(n != nil)
		if n == nil {
			continue
		}
		w.uvarint(uint64(n.Col))
		w.uvarint(uint64(len(n.In)))
		for _, r := range n.In {
			w.varint(r.Min)
			w.varint(r.Max)
		}
	}
}

func (d *decoder) inputs(f *Fragment) {
	if d.bool() {
		f.Inputs = &Inputs{ID: d.string()}
		for range d.length(3) {
			s := Input{Join: int(d.uint32()), Senders: int(d.uint32())}
			for range d.length(1) {
				s.Types = append(s.Types, d.typ())
			}
			if d.err == nil && (f.Leaf == nil || s.Join >= len(f.Leaf.Joins) || slices.ContainsFunc(f.Leaf.Joins[s.Join].BuildKeys, func(k int) bool { return k >= len(s.Types) })) {
				d.fail("invalid input for join %d", s.Join)
			}
			f.Inputs.Sides = append(f.Inputs.Sides, s)
		}
	}
	n := d.length(1)
	if n == 0 || d.err != nil {
		return
	}
	if f.Send == nil || f.Leaf == nil || n != len(f.Send.To) {
		d.fail("invalid local receiver count %d", n)
		return
	}
	for range n {
		f.Send.Filters = append(f.Send.Filters, d.rangeFilter(f.Leaf.Out))
	}
}

// rangeFilter decodes a receiver's filter over rows with the given columns.
func (d *decoder) rangeFilter(cols []OutCol) *RangeFilter {
	if !d.bool() {
		return nil
	}
	n := &RangeFilter{Col: int(d.uint32())}
	for range d.length(2) {
		n.In = append(n.In, Interval{Min: d.varint(), Max: d.varint()})
	}
	apart := slices.IsSortedFunc(n.In, func(a, b Interval) int {
		if a.Min <= b.Max {
			return -1
		}
		return 1
	})
	if d.err == nil && (n.Col >= len(cols) || !isIntegerKind(cols[n.Col].Type) || !apart) {
		d.fail("invalid co-location column %d", n.Col)
	}
	return n
}

func isIntegerKind(t schema.Type) bool {
	return t.Kind() == schema.KindInt32 || t.Kind() == schema.KindInt64
}
