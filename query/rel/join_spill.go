package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
)

// graceJoin is a Grace hash join, used when the build side does not fit in memory. Both inputs are
// hash-partitioned to disk and joined one pair of partitions at a time.
//
// See Kitsuregawa, Tanaka and Moto-oka, "Application of Hash to Data Base Machine and Its
// Architecture", 1983.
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
	if j.parts != nil || len(s.keys) == 0 || s.input.Rows == 0 || !j.rt.CanSpill() || j.level == maxSpillLevel {
		return false
	}
	// Besides the hash table, leave memory for concatenating the buffered batches, which
	// temporarily duplicates part of them.
	return j.rt.Mem.UnderPressure(s.input.Held/2 + join.MaxBuildBytes(s.input.Rows+b.N))
}

// startSpilling moves the buffered build rows to disk.
func (j *joiner) startSpilling() error {
	j.parts = &graceJoin{j: j, lefts: j.rt.NewSpillPartitions("join", j.leftTypes, j.level), rights: j.rt.NewSpillPartitions("join", j.rightTypes, j.level)}
	for _, b := range j.side.input.Parts {
		if err := j.parts.addRight(b, j.side.keysOf(b)); err != nil {
			return err
		}
	}
	j.side.input.Free()
	return nil
}

func (gj *graceJoin) addRight(b *column.Batch, keys []*column.Vector) error {
	gj.empty = gj.empty || gj.j.node.NullAware && keys[0].HasNulls()
	return gj.rights.Add(b, keys)
}

// readLeft partitions the left input.
func (gj *graceJoin) readLeft() error {
	j := gj.j
	gj.read = true
	if j.firstLeftBatch != nil {
		if err := gj.addLeft(j.firstLeftBatch); err != nil {
			return err
		}
	}
	if j.ahead != nil {
		if err := gj.addLeft(j.ahead.Batch); err != nil {
			return err
		}
	}
	if !j.ended && !j.aheadAll {
		if err := drain(j.rt, j.left, func(b *column.Batch, _ bool) error { return gj.addLeft(b) }); err != nil {
			return err
		}
	}
	if err := gj.lefts.Flush(); err != nil {
		return err
	}
	return gj.rights.Flush()
}

func (gj *graceJoin) addLeft(b *column.Batch) error {
	keys, err := evalAll(gj.j.rt.Ctx, gj.j.leftKeys, b)
	if err != nil || gj.empty {
		return err
	}
	if !gj.j.node.NullAware {
		return gj.lefts.Add(b, keys)
	}
	// Drop the rows with a NULL key, because NULL NOT IN (a non-empty set) is never true.
	var known []uint32
	for i := range b.N {
		if !keys[0].IsNull(i) {
			known = append(known, uint32(i))
		}
	}
	return gj.lefts.AddSelected(b, keys, known)
}

func (gj *graceJoin) next() (*column.Batch, error) {
	if !gj.read {
		if err := gj.readLeft(); err != nil {
			return nil, err
		}
	}
	for !gj.empty {
		if gj.rest != nil {
			if b, err := gj.rest.Next(); b != nil || err != nil {
				return b, err
			}
			gj.rest.Close()
			gj.rest = nil
		}
		if gj.part == partitionCount {
			break
		}
		gj.rest = gj.j.over(gj.lefts.Partition(gj.part), gj.rights.Partition(gj.part))
		gj.part++
		if err := gj.rest.Open(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (gj *graceJoin) close() {
	if gj == nil {
		return
	}
	gj.lefts.Close()
	gj.rights.Close()
	if gj.rest != nil {
		gj.rest.Close()
	}
}

// over returns a copy of j that joins one spilled partition of the left input with the
// corresponding partition of the right input.
func (j *joiner) over(left, right operator) *joiner {
	node := *j.node
	node.NullAware = false // graceJoin has already applied the NULL rules of NOT IN
	sub := &joiner{rt: j.rt, node: &node, flipped: j.flipped, left: left, right: right, leftTypes: j.leftTypes, rightTypes: j.rightTypes,
		leftKeys: j.leftKeys, rightKeys: j.rightKeys, residual: j.residual, read: j.read, level: j.level + 1}
	if m, ok := j.matcher.(*asofMatcher); ok {
		sub.matcher = &asofMatcher{j: sub, left: m.left, right: m.right, op: m.op}
	} else {
		sub.matcher = &hashMatcher{j: sub}
	}
	return sub
}
