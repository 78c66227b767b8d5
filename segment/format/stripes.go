package format

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// StripeBytes is the minimum size of a stripe, except the last one of a buffer. Transferring it
// takes about a twentieth of an object store's request latency.
const StripeBytes = 128 << 10

// DirectoryBytes estimates how much of the footer of a file of the given size is taken by the directories
// of stripes and dictionary blocks. It is rarely too low.
func DirectoryBytes(fileBytes uint64) uint64 { return fileBytes / 2048 }

// Stripe is a range of a forward buffer that can be fetched and verified independently.
type Stripe struct {
	// Row is the first row of the stripe.
	Row uint32
	// Offset is counted from the beginning of the buffer.
	Offset, Length uint64
	CRC            uint32
}

// stripesVersion is the version of the stripe directory, stored in the first byte of Buffer.Params.
// A reader that finds an unknown version ignores the stripes and reads the whole buffer.
const stripesVersion = 1

// AppendStripes encodes the Params of a forward buffer that consists of head, which may be empty,
// followed by stripes.
func AppendStripes(head Stripe, stripes []Stripe) []byte {
	var w writer
	w.byte(stripesVersion)
	w.uvarint(head.Length)
	w.uint32(head.CRC)
	w.uvarint(uint64(len(stripes)))
	for _, s := range stripes {
		w.uvarint(uint64(s.Row))
		w.uvarint(s.Length)
		w.uint32(s.CRC)
	}
	return w.b
}

// Stripes decodes the stripe directory of a forward buffer; stripes is nil if it has none. It
// verifies that the stripes are non-empty and cover all bytes and rows.
func (b *Buffer) Stripes(rows uint32) (head Stripe, stripes []Stripe, err error) {
	if len(b.Params) == 0 || b.Params[0] != stripesVersion {
		return head, nil, nil
	}
	r := &reader{b: b.Params[1:]}
	head.Length, head.CRC = r.uvarint(), r.uint32()
	stripes = make([]Stripe, r.count(6))
	at, valid := head.Length, head.Length <= b.Length && len(stripes) > 0
	for i := 0; i < len(stripes) && valid; i++ {
		s := &stripes[i]
		s.Row, s.Offset, s.Length, s.CRC = r.uint32v(), at, r.uvarint(), r.uint32()
		valid = s.Length <= b.Length-at && s.Row < rows && (i == 0 && s.Row == 0 || i > 0 && s.Row > stripes[i-1].Row)
		at += s.Length
	}
	if r.err != nil || !valid || at != b.Length || len(r.b) > 0 {
		return head, nil, segment.Corruptf("the total size of a column's stripes does not match its buffer size")
	}
	return head, stripes, nil
}

// Width returns the size in bytes of one value for 32-bit and 64-bit numeric columns, and 0 for
// other columns.
func (c *Column) Width() int {
	switch c.Meta.Type.Kind() {
	case schema.KindInt32, schema.KindFloat32:
		return 4
	case schema.KindInt64, schema.KindFloat64:
		return 8
	}
	return 0
}
