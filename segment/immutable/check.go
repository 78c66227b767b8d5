package immutable

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// check runs the validations that are too expensive for opening a column.
func (c *Column) check() error {
	if c.dict != nil {
		if err := c.dict.CheckOrder(); err != nil {
			return err
		}
	}
	switch x := c.Inverted().(type) {
	case nil:
	case *index.Inverted:
		if err := x.Check(); err != nil {
			return err
		}
	case brokenIndex:
		return x.err
	}
	if err := c.checkRange(); err != nil {
		return err
	}
	for _, t := range indextype.Pruning {
		if err := c.checkPruningIndex(t); err != nil {
			return err
		}
	}
	if err := c.checkText(); err != nil {
		return err
	}
	if err := c.checkGeo(); err != nil {
		return err
	}
	if err := c.checkVectors(); err != nil {
		return err
	}
	if err := c.checkJSON(); err != nil {
		return err
	}
	return c.checkLists()
}

// checkGaps verifies that only zeros lie between the buffers.
func (s *Segment) checkGaps() error {
	if err := s.fill(0, s.end); err != nil {
		return err
	}
	var all []format.Buffer
	for i := range s.footer.Columns {
		for c := &s.footer.Columns[i]; c != nil; c = c.Child {
			all = append(all, c.Buffers...)
		}
	}
	for i := range s.footer.StarTrees {
		t := &s.footer.StarTrees[i]
		all = append(all, t.Nodes)
		t.EachColumn(func(c *format.Column) { all = append(all, c.Buffers...) })
	}
	slices.SortFunc(all, func(a, b format.Buffer) int { return cmp.Compare(a.Offset, b.Offset) })
	pos := uint64(format.HeaderBytes)
	for _, b := range all {
		if b.Offset > pos && !zero(s.data[pos:b.Offset]) {
			return segment.Corruptf("unexpected bytes between buffers at offset %d", pos)
		}
		pos = max(pos, b.Offset+b.Length)
	}
	if !zero(s.data[pos:s.end]) {
		return segment.Corruptf("unexpected bytes between buffers at offset %d", pos)
	}
	return nil
}

func zero(b []byte) bool {
	for _, x := range b {
		if x != 0 {
			return false
		}
	}
	return true
}
