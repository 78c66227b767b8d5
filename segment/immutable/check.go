package immutable

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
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
	if err := cmp.Or(c.checkStripes(), c.checkBlocks()); err != nil {
		return err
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

// checkStripes verifies the checksums of the stripes, which only remote readers use.
func (c *Column) checkStripes() error {
	b := c.entry.Buffer(format.RoleForward)
	if b == nil || c.meta.Encoding == segment.EncodingDerived {
		return nil
	}
	head, stripes, err := b.Stripes(c.rows)
	if stripes == nil {
		return err
	}
	raw, err := c.seg.bytes(b)
	if err != nil {
		return err
	}
	for _, s := range append(stripes, head) {
		if crc32c.Sum(raw[s.Offset:][:s.Length]) != s.CRC {
			return segment.Corruptf("checksum mismatch in the stripe at row %d", s.Row)
		}
	}
	return nil
}

// checkBlocks verifies that a remote reader finds the same dictionary in its blocks.
func (c *Column) checkBlocks() error {
	blocks, extents, err := openBlocks(c.entry)
	if blocks == nil || !c.hasIDs() {
		return err
	}
	raw, err := c.seg.bytes(c.entry.Dictionary())
	if err != nil {
		return err
	}
	var table []byte
	for i, e := range extents {
		values := encoding.AlignedCopy(raw[e.Values.Offset:][:e.Values.Length])
		valid := crc32c.Sum(values) == e.Values.CRC
		if i == 0 || e.Table != extents[i-1].Table {
			table = encoding.AlignedCopy(raw[e.Table.Offset:][:e.Table.Length])
			valid = valid && crc32c.Sum(table) == e.Table.CRC
		}
		if _, err := blocks.Open(i, values, table); err != nil {
			return err
		}
		from, to := blocks.IDs(i)
		wantValues, wantTable := c.dict.Spans(from, to)
		valid = valid && spanOf(e.Values) == wantValues && spanOf(e.Table) == wantTable
		if all := c.dict.Values(); !valid || blocks.Find(all.Value(from)) != i || blocks.Find(all.Value(to-1)) != i {
			return segment.Corruptf("dictionary block %d does not match the dictionary", i)
		}
	}
	return nil
}

func spanOf(e format.Extent) encoding.Span {
	return encoding.Span{From: int(e.Offset), To: int(e.Offset + e.Length)}
}

// buffers returns all buffers in the order of their offsets.
func (s *Segment) buffers() (all []format.Buffer) {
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
	return all
}

// checkGaps verifies that only zeros lie between the buffers.
func (s *Segment) checkGaps() error {
	if err := s.fill(0, s.end); err != nil {
		return err
	}
	pos := uint64(format.HeaderBytes)
	for _, b := range s.buffers() {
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
