package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// graceJoin is a Grace hash join, used when the build side does not fit in memory. Both inputs are
// hash-partitioned to disk and joined one pair of partitions at a time.
//
// See Kitsuregawa, Tanaka and Moto-oka, "Application of Hash to Data Base Machine and Its
// Architecture", 1983.
type graceJoin struct {
	j             *joiner
	lefts, rights *flow.SpillPartitions
	read          bool // the left input has been partitioned
	part          int
	rest          *joiner
	empty         bool // NOT IN found a NULL build key, so the result is empty
}

// shouldSpill reports whether to start spilling before adding b.
func (s *buildSide) shouldSpill(b *column.Batch) bool {
	j := s.j
	if j.parts != nil || len(s.keys) == 0 || s.input.Rows == 0 || !j.q.CanSpill() || j.level == flow.MaxSpillLevel {
		return false
	}
	// Besides the hash table, leave memory for concatenating the buffered batches, which
	// temporarily duplicates part of them.
	return j.q.Mem.UnderPressure(s.input.Held/2 + join.MaxBuildBytes(s.input.Rows+b.N))
}

// startSpilling moves the buffered build rows to disk.
func (j *joiner) startSpilling() error {
	j.parts = &graceJoin{j: j, lefts: j.q.NewSpillPartitions("join", j.leftTypes, j.level), rights: j.q.NewSpillPartitions("join", j.rightTypes, j.level)}
	for _, b := range j.side.input.Parts {
		if err := j.parts.addRight(b, j.side.keysOf(b)); err != nil {
			return err
		}
	}
	j.side.input.Free()
	return nil
}

func (p *graceJoin) addRight(b *column.Batch, keys []*column.Vector) error {
	p.empty = p.empty || p.j.node.NullAware && keys[0].HasNulls()
	return p.rights.Add(b, keys)
}

// readLeft partitions the left input.
func (p *graceJoin) readLeft() error {
	j := p.j
	p.read = true
	if j.firstLeftBatch != nil {
		if err := p.addLeft(j.firstLeftBatch); err != nil {
			return err
		}
	}
	if j.ahead != nil {
		if err := p.addLeft(j.ahead.Batch); err != nil {
			return err
		}
	}
	if !j.ended && !j.aheadAll {
		if err := flow.Drain(j.q, j.left, func(b *column.Batch, _ bool) error { return p.addLeft(b) }); err != nil {
			return err
		}
	}
	if err := p.lefts.Flush(); err != nil {
		return err
	}
	return p.rights.Flush()
}

func (p *graceJoin) addLeft(b *column.Batch) error {
	keys, err := flow.EvalAll(p.j.q.Ctx, p.j.leftKeys, b)
	if err != nil || p.empty {
		return err
	}
	if !p.j.node.NullAware {
		return p.lefts.Add(b, keys)
	}
	// Drop the rows with a NULL key, because NULL NOT IN (a non-empty set) is never true.
	var known []uint32
	for i := range b.N {
		if !keys[0].IsNull(i) {
			known = append(known, uint32(i))
		}
	}
	return p.lefts.AddSelected(b, keys, known)
}

func (p *graceJoin) next() (*column.Batch, error) {
	if !p.read {
		if err := p.readLeft(); err != nil {
			return nil, err
		}
	}
	for !p.empty {
		if p.rest != nil {
			if b, err := p.rest.Next(); b != nil || err != nil {
				return b, err
			}
			p.rest.Close()
			p.rest = nil
		}
		if p.part == flow.PartitionCount {
			break
		}
		p.rest = p.j.over(p.lefts.Partition(p.part), p.rights.Partition(p.part))
		p.part++
		if err := p.rest.Open(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (p *graceJoin) close() {
	if p == nil {
		return
	}
	p.lefts.Close()
	p.rights.Close()
	if p.rest != nil {
		p.rest.Close()
	}
}

// over returns a copy of j that joins one spilled partition of the left input with the
// corresponding partition of the right input.
func (j *joiner) over(left, right flow.Operator) *joiner {
	node := *j.node
	node.NullAware = false // graceJoin has already applied the NULL rules of NOT IN
	sub := &joiner{q: j.q, node: &node, flipped: j.flipped, left: left, right: right, leftTypes: j.leftTypes, rightTypes: j.rightTypes,
		leftKeys: j.leftKeys, rightKeys: j.rightKeys, residual: j.residual, read: j.read, level: j.level + 1}
	if p, ok := j.matcher.(*asofMatcher); ok {
		sub.matcher = &asofMatcher{j: sub, left: p.left, right: p.right, op: p.op}
	} else {
		sub.matcher = &hashMatcher{j: sub}
	}
	return sub
}
