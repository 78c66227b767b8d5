package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// open creates a sink with an empty group table and new accumulators, to aggregate one radix
// partition.
func (pt *partitioner) open() *Sink {
	s := &Sink{op: pt.s.op, r: pt.s.r, parent: pt.s, table: pt.s.table.cloneEmpty()}
	for i := range pt.s.op.Calls {
		s.aggs = append(s.aggs, s.newState(&pt.s.op.Calls[i]))
	}
	return s
}

// foldAll aggregates the buffered rows of all radix partitions. The resulting groups can take
// several times the memory of the rows. A worker near its memory quota therefore calls flush
// instead, which emits and frees each partition after aggregating it.
func (pt *partitioner) foldAll() error {
	quota := pt.s.op.workerQuota()
	for i := range pt.parts {
		if quota > 0 && pt.s.op.canFlush() && pt.s.Bytes() > quota-quota/4 {
			return pt.s.flush()
		}
		if err := pt.fold(&pt.parts[i]); err != nil {
			return err
		}
	}
	pt.buffered, pt.nextCheck = 0, memoryCheckRows
	return nil
}

// fold aggregates the buffered rows of p into its own sink.
func (pt *partitioner) fold(p *partition) error {
	if p.n == 0 {
		return nil
	}
	if p.sink == nil {
		p.sink = pt.open()
	}
	return pt.foldInto(p.sink, p)
}

// foldInto aggregates the buffered rows of p into s.
func (pt *partitioner) foldInto(s *Sink, p *partition) error {
	width := s.table.p.width
	vecs := make([]*column.Vector, len(pt.cols))
	for from := 0; from < p.n; from += scan.ChunkRows {
		to := min(from+scan.ChunkRows, p.n)
		for i := range vecs {
			vecs[i] = p.cols[i].Slice(from, to)
		}
		groups, err := s.findBuffered(pt, p.words[from*width:to*width], vecs[pt.values:])
		if err != nil {
			return err
		}
		if err := s.reserve(s.growth(to - from)); err != nil {
			return err
		}
		if err := s.updateEach(func(i int, a *aggState) error { return a.foldBuffered(&pt.use[i], groups, vecs) }); err != nil {
			return err
		}
	}
	p.clearBuffer()
	return nil
}

// findBuffered finds or creates the group of each buffered row, for at most one chunk of rows.
// words holds their packed keys. values holds the values of the keyLazy keys, which are encoded
// here with the sink's own dictionaries.
func (s *Sink) findBuffered(pt *partitioner, words []uint64, values []*column.Vector) ([]uint32, error) {
	t := s.table
	n := len(words) / t.p.width
	if err := s.reserve(t.growth(n)); err != nil {
		return nil, err
	}
	if len(pt.lazy) > 0 {
		own := t.scratch(n)
		copy(own, words)
		for i, k := range pt.lazy {
			codes := t.keys[k].buffer(n)
			t.keys[k].intern(values[i], codes)
			t.p.fields[k].add(own, t.p.width, codes)
		}
		words = own
	}
	t.find(words)
	return t.gids[:n], s.grow()
}

// foldBuffered aggregates buffered rows.
func (a *aggState) foldBuffered(u *aggColumns, groups []uint32, vecs []*column.Vector) error {
	for k, at := range u.args {
		a.vecs[k] = vecs[at]
	}
	if u.filter < 0 {
		return agg.Update(a.acc, groups, len(groups), a.vecs, a.limits)
	}
	if a.passing(vecs[u.filter], groups, len(groups)); len(a.pos) == 0 {
		return nil
	}
	for k, v := range a.vecs {
		a.vecs[k] = &column.Vector{}
		kernel.Gather(v, a.pos, a.vecs[k])
	}
	return agg.Update(a.acc, a.groups, len(a.pos), a.vecs, a.limits)
}

// takeGroups moves the groups of the sink's own table to the partitions.
func (pt *partitioner) takeGroups() error {
	s := pt.s
	t := s.table
	for from := 0; from < t.n; from += scan.ChunkRows {
		n := min(scan.ChunkRows, t.n-from)
		states := make([][]*column.Vector, len(s.aggs))
		for i, a := range s.aggs {
			states[i] = a.call.Call.Spec.NewStatesFor(s.op.inp.Ctx.Account(), n)
			if err := a.acc.State(from, from+n, states[i]); err != nil {
				return err
			}
		}
		words := t.words[from*t.p.width : (from+n)*t.p.width]
		for i, k := range pt.lazy {
			pt.cols[pt.values+i].vec = t.keyValues(k, groupRange(from, from+n))
			// A group must hash to the same partition in every worker, but keyLazy codes differ
			// between tables. Zero them before hashing.
			t.p.fields[k].clear(words, t.p.width)
		}
		pt.sort(words, n)
		for i := range pt.parts {
			if err := pt.mergeGroups(&pt.parts[i], words, pt.order[pt.starts[i]:pt.starts[i+1]], states); err != nil {
				return err
			}
		}
	}
	t.reset()
	s.grown = 0
	for _, a := range s.aggs {
		a.acc = a.call.Call.Spec.New()
	}
	return s.updateMemory()
}

// mergeGroups merges already aggregated groups into partition p. rows selects the groups from
// words, their packed keys, and states, their aggregate states.
func (pt *partitioner) mergeGroups(p *partition, words []uint64, rows []uint32, states [][]*column.Vector) error {
	if len(rows) == 0 {
		return nil
	}
	if p.sink == nil {
		p.sink = pt.open()
	}
	groups, err := p.sink.findBuffered(pt, appendWords(nil, words, pt.s.table.p.width, rows), gatherAll(pt.lazyValues(), rows))
	if err != nil {
		return err
	}
	return p.sink.updateEach(func(i int, a *aggState) error {
		return agg.Merge(a.acc, groups, len(rows), gatherAll(states[i], rows), a.limits)
	})
}

// lazyValues returns the current chunk's values for each GROUP BY key in pt.lazy. These keys are
// buffered as values rather than as codes.
func (pt *partitioner) lazyValues() []*column.Vector {
	out := make([]*column.Vector, len(pt.lazy))
	for i := range out {
		out[i] = pt.cols[pt.values+i].vec
	}
	return out
}

func gatherAll(vecs []*column.Vector, rows []uint32) []*column.Vector {
	out := make([]*column.Vector, len(vecs))
	for i, v := range vecs {
		out[i] = &column.Vector{}
		kernel.Gather(v, rows, out[i])
	}
	return out
}
