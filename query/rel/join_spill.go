package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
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
	rest          operator
	hasNull       bool // NOT IN has found a NULL in a right key
	// undecided holds the left rows of a NOT IN that must be compared with every partition: those with a NULL key, or
	// all rows if a right key is NULL. It is nil if there are none.
	undecided *rowFile
	marked    *rowFile // the output of a mark join for the rows that have left undecided, or nil
}

// shouldSpill reports whether to start spilling before adding b.
func (s *buildSide) shouldSpill(b *column.Batch) bool {
	j := s.j
	return j.parts == nil && (len(s.keys) > 0 || j.node.Asof != nil) && j.rt.CanSpill() && j.level < maxSpillLevel && s.isFull(b)
}

// isFull reports whether memory is too short to add b to the buffered rows.
func (s *buildSide) isFull(b *column.Batch) bool {
	// Besides the hash table, leave memory for concatenating the buffered batches, which
	// temporarily duplicates part of them.
	return s.input.Rows > 0 && s.j.rt.Mem.UnderPressure(s.input.Held/2+join.MaxBuildBytes(s.input.Rows+b.N))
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
	gj.hasNull = gj.hasNull || gj.j.node.NullAware && slices.ContainsFunc(keys, (*column.Vector).HasNulls)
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
	if err != nil {
		return err
	}
	if !gj.j.node.NullAware {
		return gj.lefts.Add(b, keys)
	}
	var known, unknown []uint32
	for i := range b.N {
		if !gj.hasNull && !kernel.AnyNull(keys, i) {
			known = append(known, uint32(i))
		} else if len(keys) > 1 || gj.j.node.Mark { // with one key, a NULL on either side rejects the row
			unknown = append(unknown, uint32(i))
		}
	}
	if err := gj.lefts.AddSelected(b, keys, known); err != nil || len(unknown) == 0 {
		return err
	}
	return gj.addUndecided(reduce.Take(&column.Batch{N: b.N, Cols: b.Cols[:len(gj.j.leftTypes)]}, unknown))
}

func (gj *graceJoin) addUndecided(b *column.Batch) (err error) {
	if gj.undecided == nil {
		if gj.undecided, err = gj.j.rt.NewRowFile("join", gj.j.leftTypes); err != nil {
			return err
		}
	}
	return gj.undecided.Add(b)
}

func (gj *graceJoin) next() (*column.Batch, error) {
	if !gj.read {
		if err := gj.readLeft(); err != nil {
			return nil, err
		}
	}
	if gj.hasNull && len(gj.j.leftKeys) == 1 && !gj.j.node.Mark {
		return nil, nil // the NULL has rejected every left row, so no partition needs a hash table
	}
	for {
		if gj.rest != nil {
			if b, err := gj.rest.Next(); b != nil || err != nil {
				return b, err
			}
			gj.rest.Close()
			gj.rest = nil
		}
		switch {
		case gj.part < partitionCount:
			right := gj.rights.Partition(gj.part)
			gj.rest = gj.j.over(gj.lefts.Partition(gj.part), right)
			gj.part++
			if err := gj.rejectUndecided(right); err != nil {
				return nil, err
			}
		case gj.undecided != nil:
			gj.rest, gj.undecided = gj.undecided, nil
		case gj.marked != nil:
			gj.rest, gj.marked = gj.marked, nil
		default:
			return nil, nil
		}
		if err := gj.rest.Open(); err != nil {
			return nil, err
		}
	}
}

// rejectUndecided removes the undecided rows that match a row of the partition right, which it leaves open.
func (gj *graceJoin) rejectUndecided(right operator) error {
	if gj.undecided == nil {
		return nil
	}
	survivors := gj.j.over(gj.undecided, keptOpen{right})
	defer survivors.Close()
	gj.undecided = nil
	if err := survivors.Open(); err != nil {
		return err
	}
	return drain(gj.j.rt, survivors, func(b *column.Batch, _ bool) error {
		if gj.j.node.Mark {
			return gj.addMarked(b)
		}
		return gj.addUndecided(b)
	})
}

// addMarked takes the output of a mark join with one partition. A row without a match is undecided until the last one.
func (gj *graceJoin) addMarked(b *column.Batch) (err error) {
	if gj.marked == nil {
		if gj.marked, err = gj.j.rt.NewRowFile("join", typesOf(gj.j.node.Out)); err != nil {
			return err
		}
	}
	var decided, undecided []uint32
	width := len(gj.j.leftTypes)
	for i := range b.N {
		if gj.part == partitionCount || b.Cols[width].Value(i).I != 0 {
			decided = append(decided, uint32(i))
		} else {
			undecided = append(undecided, uint32(i))
		}
	}
	if err := gj.marked.Add(reduce.Take(b, decided)); err != nil || len(undecided) == 0 {
		return err
	}
	return gj.addUndecided(reduce.Take(&column.Batch{N: b.N, Cols: b.Cols[:width]}, undecided))
}

// keptOpen is an input that its owner reads again after its consumer has been closed.
type keptOpen struct{ operator }

func (keptOpen) Close() {}

func (gj *graceJoin) close() {
	if gj == nil {
		return
	}
	gj.lefts.Close()
	gj.rights.Close()
	gj.undecided.Close()
	gj.marked.Close()
	if gj.rest != nil {
		gj.rest.Close()
	}
}

// over returns a copy of j that joins one spilled partition of the left input with the
// corresponding partition of the right input.
func (j *joiner) over(left, right operator) *joiner {
	sub := &joiner{rt: j.rt, node: j.node, flipped: j.flipped, left: left, right: right, leftTypes: j.leftTypes, rightTypes: j.rightTypes,
		leftKeys: j.leftKeys, rightKeys: j.rightKeys, residual: j.residual, read: j.read, level: j.level + 1}
	switch m := j.matcher.(type) {
	case *asofMatcher:
		sub.matcher = &asofMatcher{j: sub, left: m.left, right: m.right, op: m.op}
		if len(j.leftKeys) == 0 { // all rows share one partition, which dropLosers reduces
			sub.level = maxSpillLevel
		}
	case *bandMatcher:
		band := &bandMatcher{hashMatcher: hashMatcher{j: sub}, ranges: m.ranges}
		sub.matcher, band.ranges.j = band, sub
	case *notInMatcher:
		sub.matcher = &notInMatcher{hashMatcher: hashMatcher{j: sub}}
	default:
		sub.matcher = &hashMatcher{j: sub}
	}
	return sub
}
