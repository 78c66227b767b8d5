package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
)

// graceJoin is a Grace hash join, used when the build side does not fit in memory. Both inputs are
// hash-partitioned to disk and joined one pair of partitions at a time.
type graceJoin struct {
	j             *joiner
	lefts, rights *spillPartitions
	read          bool // the left input has been partitioned
	part          int
	rest          *joiner
	empty         bool // NOT IN found a NULL build key, so the result is empty
}

// shouldSpill reports whether to start spilling before adding b.
func (s *buildSide) shouldSpill(b *column.Batch) bool {
	j := s.j
	if j.parts != nil || len(s.keys) == 0 || s.input.rows == 0 || !j.q.canSpill() || j.level == MaxSpillLevel {
		return false
	}
	// Allow for the copy made when the batches are concatenated.
	return j.q.mem.underPressure(s.input.held/2 + join.MaxBuildBytes(s.input.rows+b.N))
}

// startSpilling moves the buffered build rows to disk.
func (j *joiner) startSpilling() error {
	j.parts = &graceJoin{j: j, lefts: j.q.newSpillPartitions("join", j.leftTypes, j.level), rights: j.q.newSpillPartitions("join", j.rightTypes, j.level)}
	for _, b := range j.side.input.parts {
		if err := j.parts.addRight(b, j.side.keysOf(b)); err != nil {
			return err
		}
	}
	j.side.input.free()
	return nil
}

func (p *graceJoin) addRight(b *column.Batch, keys []*column.Vector) error {
	p.empty = p.empty || p.j.node.NullAware && keys[0].HasNulls()
	return p.rights.add(b, keys)
}

// readLeft partitions the left input.
func (p *graceJoin) readLeft() error {
	j := p.j
	p.read = true
	if j.begun != nil {
		if err := p.addLeft(j.begun); err != nil {
			return err
		}
	}
	if j.ahead != nil {
		if err := p.addLeft(j.ahead.batch); err != nil {
			return err
		}
	}
	if !j.ended && !j.aheadAll {
		if err := drain(j.q, j.left, func(b *column.Batch, _ bool) error { return p.addLeft(b) }); err != nil {
			return err
		}
	}
	if err := p.lefts.flush(); err != nil {
		return err
	}
	return p.rights.flush()
}

func (p *graceJoin) addLeft(b *column.Batch) error {
	keys, err := evalAll(p.j.q.ctx, p.j.leftKeys, b)
	if err != nil || p.empty {
		return err
	}
	if !p.j.node.NullAware {
		return p.lefts.add(b, keys)
	}
	var known []uint32 // NULL NOT IN a non-empty set is never true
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
			if b, err := p.rest.next(); b != nil || err != nil {
				return b, err
			}
			p.rest.close()
			p.rest = nil
		}
		if p.part == PartitionCount {
			break
		}
		p.rest = p.j.over(p.lefts.Partition(p.part), p.rights.Partition(p.part))
		p.part++
		if err := p.rest.open(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (p *graceJoin) close() {
	if p == nil {
		return
	}
	p.lefts.close()
	p.rights.close()
	if p.rest != nil {
		p.rest.close()
	}
}

// over returns a copy of the join that reads one pair of partitions.
func (j *joiner) over(left, right operator) *joiner {
	node := *j.node
	node.NullAware = false // graceJoin has already handled NULL keys
	sub := &joiner{q: j.q, node: &node, flipped: j.flipped, left: left, right: right, leftTypes: j.leftTypes, rightTypes: j.rightTypes,
		leftKeys: j.leftKeys, rightKeys: j.rightKeys, residual: j.residual, read: j.read, level: j.level + 1}
	if p, ok := j.matcher.(*asofMatcher); ok {
		sub.matcher = &asofMatcher{j: sub, left: p.left, right: p.right, op: p.op}
	} else {
		sub.matcher = &hashMatcher{j: sub}
	}
	return sub
}
