package format

import "github.com/alluviumdb/alluvium/segment"

// DictionaryBlocks is the directory of a large dictionary, stored in the Params of its buffer. It
// divides the ids into blocks that can be fetched and verified independently.
type DictionaryBlocks struct {
	// Block i holds the ids from i<<Shift on. There are at least two blocks.
	Shift  uint8
	Blocks []DictionaryBlock
	// Separators is a dictionary with one value for each block but the first. The value is above
	// those of all earlier blocks, and at most the block's first value.
	Separators []byte
}

// DictionaryBlock locates one block of a dictionary. Table holds what is needed to decode Values,
// such as string offsets. It may be empty, and blocks may share it.
type DictionaryBlock struct{ Values, Table Extent }

// Extent is a checksummed range of a buffer. Offset is counted from the beginning of the buffer.
type Extent struct {
	Offset, Length uint64
	CRC            uint32
}

// Params encodes the directory.
func (d *DictionaryBlocks) Params() []byte {
	var w writer
	w.byte(d.Shift)
	w.uvarint(uint64(len(d.Blocks)))
	for _, b := range d.Blocks {
		for _, e := range [...]Extent{b.Values, b.Table} {
			w.uvarint(e.Offset)
			w.uvarint(e.Length)
			w.uint32(e.CRC)
		}
	}
	w.bytes(d.Separators)
	return w.b
}

// DictionaryBlocks decodes the directory of a dictionary of n values, or returns nil if the buffer
// has none. It verifies that the blocks cover all ids and lie within the buffer.
func (b *Buffer) DictionaryBlocks(n uint32) (*DictionaryBlocks, error) {
	if len(b.Params) == 0 {
		return nil, nil
	}
	r := &reader{b: b.Params}
	d := &DictionaryBlocks{Shift: r.byte()}
	d.Blocks = make([]DictionaryBlock, r.count(12))
	valid := n > 0 && len(d.Blocks) > 1 && len(d.Blocks) == int((n-1)>>d.Shift)+1
	for i := range d.Blocks {
		for _, e := range [...]*Extent{&d.Blocks[i].Values, &d.Blocks[i].Table} {
			e.Offset, e.Length, e.CRC = r.uvarint(), r.uvarint(), r.uint32()
			valid = valid && e.Offset <= b.Length && e.Length <= b.Length-e.Offset
		}
	}
	if d.Separators = r.bytes(); r.err != nil || !valid || len(r.b) > 0 {
		return nil, segment.Corruptf("the blocks of a dictionary do not match its size")
	}
	return d, nil
}

// Dictionary returns the column's plain or packed dictionary, or nil.
func (c *Column) Dictionary() *Buffer {
	if b := c.Buffer(RoleTexts); b != nil {
		return b
	}
	return c.Buffer(RoleDictionary)
}
