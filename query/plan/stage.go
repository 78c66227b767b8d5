package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Stage is the part of a plan between two exchanges. A server runs it over rows that other servers
// send.
type Stage struct {
	// ID identifies this server's instance of the stage. It is unique in the cluster and never
	// reused.
	ID string
	// Root is the top operator. The Redistribute nodes at the bottom have no input.
	Root Node
	// Senders says for each port how many fragments send rows to it.
	Senders []int
}

// Send says where the rows of a fragment go.
type Send struct {
	// Port is the input of the receiving stage.
	Port int
	// Keys are the partitioning keys, over the fragment's output.
	Keys []Expr
	To   []Receiver
	// Split, if set, selects range partitioning on one key instead of hash partitioning. All
	// senders of a stage get the same Split.
	Split *Split
	// Filters, if set, selects a filtered broadcast: To[i] gets all rows that match Filters[i]. A
	// nil entry matches every row.
	Filters []*RangeFilter
}

// Split is a range partitioning of an integer key. Owners[i] receives [Bounds[i-1], Bounds[i]), and
// Owners[0] also receives NULLs.
type Split struct {
	Key    int
	Bounds []int64 // ascending
	Owners []int
}

// Owner returns the index of the receiver for key x.
func (s *Split) Owner(x int64) int {
	i, found := slices.BinarySearch(s.Bounds, x)
	if found {
		i++
	}
	return s.Owners[i]
}

// Receiver is a server that runs a stage.
type Receiver struct {
	Instance string
	Stage    string // Stage.ID
}

func (w *encoder) exchange(f *Fragment, version uint32) {
	if version < exchangeFragment {
		if f.Stage != nil || f.Send != nil {
			w.err = olderThan(exchangeFragment, "exchanges")
		}
		return
	}
	w.bool(f.Stage != nil)
	if s := f.Stage; s != nil {
		w.string(s.ID)
		w.node(s.Root)
		w.uvarint(uint64(len(s.Senders)))
		for _, n := range s.Senders {
			w.uvarint(uint64(n))
		}
	}
	w.bool(f.Send != nil)
	if s := f.Send; s != nil {
		if version < structuredKeyFragment && slices.ContainsFunc(s.Keys, hasStructuredType) {
			w.err = olderThan(structuredKeyFragment, "exchanges by jsonb or record keys")
		}
		w.uvarint(uint64(s.Port))
		w.exprs(s.Keys)
		w.uvarint(uint64(len(s.To)))
		for _, r := range s.To {
			w.string(r.Instance)
			w.string(r.Stage)
		}
		w.split(s.Split)
	}
}

// hasStructuredType reports whether e is a jsonb value, a record, or an array of either.
func hasStructuredType(e Expr) bool { return kernel.IsStructured(schema.Type{ID: e.Type().ID}) }

func (d *decoder) exchange(f *Fragment) {
	if d.bool() {
		s := &Stage{ID: d.string(), Root: d.node()}
		for range d.length(1) {
			s.Senders = append(s.Senders, int(d.uint32()))
		}
		if f.Stage = s; d.err == nil && len(Ports(s.Root)) != len(s.Senders) {
			d.fail("input count %d does not match sender count %d", len(Ports(s.Root)), len(s.Senders))
		}
	}
	if d.err == nil && (f.Leaf == nil) == (f.Stage == nil) {
		d.fail("a fragment must contain either a table scan or a stage, but not both")
	}
	if !d.bool() || d.err != nil {
		return
	}
	if f.Stage != nil {
		d.cols = inputCols(f.Stage.Root)
	} else {
		d.cols = inputCols(f.Leaf)
	}
	s := &Send{Port: int(d.uint32()), Keys: d.exprs()}
	for range d.length(2) {
		s.To = append(s.To, Receiver{Instance: d.string(), Stage: d.string()})
	}
	if f.Send = s; len(s.To) == 0 {
		d.fail("output has no receivers")
	}
	s.Split = d.split(s)
}

func (w *encoder) split(s *Split) {
	if s == nil {
		w.uvarint(0)
		return
	}
	w.uvarint(uint64(len(s.Owners)))
	w.uvarint(uint64(s.Key))
	for _, o := range s.Owners {
		w.uvarint(uint64(o))
	}
	for _, b := range s.Bounds {
		w.varint(b)
	}
}

func (d *decoder) split(send *Send) *Split {
	n := d.length(1)
	if n == 0 {
		return nil
	}
	s := &Split{Key: int(d.uint32())}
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

// inputCols describes the columns of an operator to the expressions above it.
func inputCols(of ...Node) []LeafCol {
	var out []LeafCol
	for _, n := range of {
		for _, c := range n.Columns() {
			out = append(out, LeafCol{Name: c.Name, Type: c.Type})
		}
	}
	return out
}
