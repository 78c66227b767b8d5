package fragcodec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func (enc *encoder) exchange(f *plan.Fragment) {
	enc.bool(f.Stage != nil)
	if s := f.Stage; s != nil {
		enc.string(s.ID)
		enc.inStage = true
		enc.node(s.Root)
		enc.inStage = false
		enc.uvarint(uint64(len(s.Senders)))
		for _, n := range s.Senders {
			enc.uvarint(uint64(n))
		}
	}
	enc.uvarint(uint64(len(f.Sends)))
	for _, s := range f.Sends {
		enc.send(s)
	}
}

func (enc *encoder) send(s *plan.Send) {
	enc.uvarint(uint64(s.Port))
	enc.exprs(s.Keys)
	enc.keys(s.SampleKeys)
	enc.uvarint(uint64(s.Servers))
	enc.uvarint(uint64(len(s.Compared)))
	for _, col := range s.Compared {
		enc.uvarint(uint64(col))
	}
	enc.uvarint(uint64(len(s.To)))
	for _, r := range s.To {
		enc.string(r.Instance)
		enc.string(r.Stage)
	}
	enc.split(s.Split)
	if enc.bool(s.Heavy != nil); s.Heavy != nil {
		enc.bool(s.Heavy.Copy)
		enc.uvarint(uint64(len(s.Heavy.Hashes)))
		for _, h := range s.Heavy.Hashes {
			enc.uvarint(h)
		}
	}
	enc.uvarint(uint64(len(s.Filters)))
	for _, n := range s.Filters {
		enc.rangeFilter(n)
	}
}

func (d *decoder) exchange(f *plan.Fragment) {
	if d.bool() {
		d.inStage = true
		s := &plan.Stage{ID: d.string(), Root: d.node()}
		d.inStage = false
		for range d.length(1) {
			s.Senders = append(s.Senders, int(d.uint32()))
		}
		if f.Stage = s; d.err == nil && len(plan.Ports(s.Root)) > len(s.Senders) {
			d.fail("input count %d exceeds sender count %d", len(plan.Ports(s.Root)), len(s.Senders))
		}
	}
	if d.err == nil && (f.Leaf == nil) == (f.Stage == nil) {
		d.fail("a fragment must contain either a table scan or a stage, but not both")
	}
	var from plan.Node = f.Leaf
	if f.Stage != nil {
		from = f.Stage.Root
	}
	for n := d.length(1); n > 0 && d.err == nil; n-- {
		f.Sends = append(f.Sends, d.send(from))
	}
}

// send decodes a destination of the rows of from.
func (d *decoder) send(from plan.Node) *plan.Send {
	d.cols = inputCols(from)
	s := &plan.Send{Port: int(d.uint32()), Keys: d.exprs(), SampleKeys: d.keys(), Servers: int(d.uint32())}
	for range d.length(1) {
		s.Compared = append(s.Compared, int(d.uint32()))
	}
	for range d.length(2) {
		s.To = append(s.To, plan.Receiver{Instance: d.string(), Stage: d.string()})
	}
	if len(s.To) == 0 {
		d.fail("the fragment's output has no receivers")
	}
	s.Split = d.split(s)
	if d.bool() {
		s.Heavy = &plan.HeavyKeys{Copy: d.bool()}
		for range d.length(1) {
			s.Heavy.Hashes = append(s.Heavy.Hashes, d.uvarint())
		}
	}
	sent := from.Columns()
	if len(s.SampleKeys) > 0 {
		sent = plan.KeySampleColumns()
	}
	for range d.length(1) {
		s.Filters = append(s.Filters, d.rangeFilter(sent))
	}
	if (s.Filters != nil || len(s.SampleKeys) > 0) && len(s.Filters) != len(s.To) {
		d.fail("a broadcast has %d filters for %d receivers", len(s.Filters), len(s.To))
	}
	return s
}

func (enc *encoder) split(s *plan.Split) {
	if s == nil {
		enc.uvarint(0)
		return
	}
	enc.uvarint(uint64(len(s.Owners)))
	enc.uvarint(uint64(s.Key))
	for _, o := range s.Owners {
		enc.uvarint(uint64(o))
	}
	for _, b := range s.Bounds {
		enc.varint(b)
	}
}

func (d *decoder) split(send *plan.Send) *plan.Split {
	n := d.length(1)
	if n == 0 {
		return nil
	}
	s := &plan.Split{Key: int(d.uint32())}
	for range n {
		s.Owners = append(s.Owners, int(d.uint32()))
	}
	for range n - 1 {
		s.Bounds = append(s.Bounds, d.varint())
	}
	if s.Key >= len(send.Keys) || slices.Max(s.Owners) >= len(send.To) || !slices.IsSorted(s.Bounds) {
		d.fail("invalid range partitioning: key index %d, %d keys, %d receivers", s.Key, len(send.Keys), len(send.To))
	}
	return s
}

// inputCols returns the concatenated output columns of the given operators, in the form that the
// decoder uses to resolve column references.
func inputCols(of ...plan.Node) []plan.LeafCol {
	var out []plan.LeafCol
	for _, n := range of {
		for _, c := range n.Columns() {
			out = append(out, plan.LeafCol{Name: c.Name, Type: c.Type})
		}
	}
	return out
}

// inputs encodes f.Inputs, which describes the join build sides that other servers will send.
func (enc *encoder) inputs(f *plan.Fragment) {
	enc.bool(f.Inputs != nil)
	if in := f.Inputs; in != nil {
		enc.string(in.ID)
		enc.uvarint(uint64(len(in.BuildSides)))
		for _, s := range in.BuildSides {
			enc.uvarint(uint64(s.Join))
			enc.uvarint(uint64(s.Senders))
			enc.uvarint(uint64(len(s.Types)))
			for _, t := range s.Types {
				enc.typ(t)
			}
		}
	}
}

func (d *decoder) inputs(f *plan.Fragment) {
	if d.bool() {
		f.Inputs = &plan.Inputs{ID: d.string()}
		for range d.length(3) {
			s := plan.Input{Join: int(d.uint32()), Senders: int(d.uint32())}
			for range d.length(1) {
				s.Types = append(s.Types, d.typ())
			}
			if d.err == nil &&
				(f.Leaf == nil || s.Join >= len(f.Leaf.Joins) ||
					slices.ContainsFunc(f.Leaf.Joins[s.Join].BuildKeys, func(k int) bool { return k >= len(s.Types) })) {
				d.fail("invalid input for join %d", s.Join)
			}
			f.Inputs.BuildSides = append(f.Inputs.BuildSides, s)
		}
	}
}

func (enc *encoder) rangeFilter(n *plan.RangeFilter) {
	if enc.bool(n != nil); n == nil {
		return
	}
	enc.uvarint(uint64(n.Col))
	enc.uvarint(uint64(len(n.In)))
	for _, r := range n.In {
		enc.varint(r.Min)
		enc.varint(r.Max)
	}
}

// rangeFilter decodes a receiver's filter over rows with the given columns.
func (d *decoder) rangeFilter(cols []plan.OutCol) *plan.RangeFilter {
	if !d.bool() {
		return nil
	}
	n := &plan.RangeFilter{Col: int(d.uint32())}
	for range d.length(2) {
		n.In = append(n.In, plan.Interval{Min: d.varint(), Max: d.varint()})
	}
	apart := slices.IsSortedFunc(n.In, func(a, b plan.Interval) int {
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
