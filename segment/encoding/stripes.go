package encoding

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/segment"
)

// A column's per-row data (its forward buffer) consists of an optional header and a body in row
// order. A stripe is the part of the body for a range of rows, and can be fetched separately.
// Stripe.Buffer combines a stripe with the header into a standalone buffer, which the regular
// readers open and validate.

// Cut is the start of a stripe, a separately readable part of an encoded column. It holds the
// stripe's first row and its byte offset in the buffer.
type Cut struct {
	Row    uint32
	Offset int
}

// stripeRows is the alignment of stripes in rows. It is a multiple of the rows that a scan reads at once.
const stripeRows = 8192

// Cuts splits a trusted forward buffer of n rows into stripes of at least size bytes; the last may
// be smaller. Stripes of fixed-width encodings are aligned to stripeRows. width is the value
// size if it is 4 or 8, and otherwise 0. Cuts returns nil if the encoding cannot be split or there
// would be only one stripe.
func Cuts(enc segment.Encoding, buf []byte, n, width, size int) []Cut {
	var cuts []Cut
	for _, c := range possibleCuts(enc, buf, n, width) {
		if len(cuts) == 0 || c.Offset-cuts[len(cuts)-1].Offset >= size && len(buf)-c.Offset >= size/4 {
			cuts = append(cuts, c)
		}
	}
	if len(cuts) < 2 {
		return nil
	}
	return cuts
}

// possibleCuts returns all places at which a stripe may begin.
func possibleCuts(enc segment.Encoding, buf []byte, n, width int) (cuts []Cut) {
	var offset func(block int) int
	switch enc {
	case segment.EncodingDict:
		offset = func(b int) int { return b * (len(buf) / blocks(n)) }
	case segment.EncodingRaw:
		if width == 0 {
			return nil
		}
		offset = func(b int) int { return b * BlockLen * width }
	case segment.EncodingFOR:
		offset = forOffsets(buf, 0, n)
	case segment.EncodingALP:
		_, _, ints := alpParts(buf, n, width)
		offset = forOffsets(buf, ints, n)
	case segment.EncodingDelta:
		offset = func(b int) int {
			return align64(blocks(n)*deltaHeaderBytes) + 64*int(View[deltaHeader](buf)[b].Offset)
		}
	case segment.EncodingChunked:
		count := int(binary.LittleEndian.Uint32(buf))
		for _, e := range View[chunkEntry](buf[chunkHead:])[:count] {
			cuts = append(cuts, Cut{e.First, chunkHead + align64(count*chunkEntryBytes) + int(e.Offset)})
		}
		return cuts
	default:
		return nil
	}
	for row := 0; row < n; row += stripeRows {
		cuts = append(cuts, Cut{uint32(row), offset(row / BlockLen)})
	}
	return cuts
}

// forOffsets returns a function that maps a block to its byte offset in buf, for FOR data that
// starts at byte at.
func forOffsets(buf []byte, at, n int) func(block int) int {
	headers := View[forHeader](buf[at:])
	return func(b int) int { return at + align64(blocks(n)*forHeaderBytes) + 64*int(headers[b].Offset) }
}

// alpParts returns the byte offsets of three sections of an ALP-encoded buffer: the exception
// values, the exception positions and the scaled integers. The buffer holds n floats of width bytes
// each.
func alpParts(buf []byte, n, width int) (values, positions, ints int) {
	count := int(binary.LittleEndian.Uint32(buf))
	values = alpHead + align64(blocks(n)*alpEntryBytes)
	positions = values + align64(count*width)
	return values, positions, positions + align64(count*2)
}

// Stripe is the part of an encoded column (a forward buffer) that covers a range of rows.
type Stripe struct {
	Encoding segment.Encoding
	// Rows is the row count of the whole buffer. Width is the size of a value in bytes if it is 4
	// or 8, and otherwise 0.
	Rows, Width int
	// Head holds the bytes of the buffer that precede its first stripe. It must be 8-byte aligned.
	Head []byte
	// The stripe covers the rows [From, To). Body holds their encoded bytes and must be aligned in
	// memory. Skip is the distance in the original buffer from the end of Head to the start of
	// Body.
	From, To int
	Skip     int
	Body     []byte
}

// Buffer returns the stripe as a standalone buffer of To-From rows. The input is untrusted, and the
// encoding's reader must validate the result.
func (s *Stripe) Buffer() ([]byte, error) {
	if s.From < 0 || s.From >= s.To || s.To > s.Rows || s.Skip < 0 {
		return nil, s.corrupt()
	}
	if s.Encoding == segment.EncodingChunked {
		return s.chunks()
	}
	if s.From%BlockLen != 0 || s.Skip%64 != 0 {
		return nil, s.corrupt()
	}
	switch s.Encoding {
	case segment.EncodingDict, segment.EncodingRaw:
		return s.Body, nil
	case segment.EncodingFOR:
		return s.appendFOR(nil, s.Head)
	case segment.EncodingDelta:
		return s.deltas()
	case segment.EncodingALP:
		return s.scaled()
	}
	return nil, s.corrupt()
}

func (s *Stripe) corrupt() error {
	return segment.Corruptf("could not decode the column stripe for rows %d to %d (encoding %d)", s.From, s.To, s.Encoding)
}

// entriesOf takes a table with one entry per block and returns a copy of the entries for the blocks
// of stripe s. It returns false if the table is too short.
func entriesOf[T view](s *Stripe, table []byte) ([]T, bool) {
	all := View[T](table)
	if len(all) < blocks(s.To) {
		return nil, false
	}
	return slices.Clone(all[s.From/BlockLen : blocks(s.To)]), true
}

func (s *Stripe) appendFOR(dst, table []byte) ([]byte, error) {
	headers, ok := entriesOf[forHeader](s, table)
	if !ok {
		return nil, s.corrupt()
	}
	for i := range headers {
		headers[i].Offset -= uint32(s.Skip / 64)
	}
	return append(appendPadded(dst, Bytes(headers)), s.Body...), nil
}

func (s *Stripe) deltas() ([]byte, error) {
	headers, ok := entriesOf[deltaHeader](s, s.Head)
	if !ok {
		return nil, s.corrupt()
	}
	for i := range headers {
		headers[i].Offset -= uint32(s.Skip / 64)
	}
	return append(appendPadded(nil, Bytes(headers)), s.Body...), nil
}

// countHeader returns a 64-byte header that contains n.
func countHeader(n int) []byte {
	return appendPadded(nil, binary.LittleEndian.AppendUint32(nil, uint32(n)))
}

func (s *Stripe) scaled() ([]byte, error) {
	if len(s.Head) < alpHead || s.Width == 0 {
		return nil, s.corrupt()
	}
	values, positions, ints := alpParts(s.Head, s.Rows, s.Width)
	entries, ok := entriesOf[alpEntry](s, s.Head[alpHead:])
	if !ok || ints > len(s.Head) {
		return nil, s.corrupt()
	}
	last := entries[len(entries)-1]
	first, end := int(entries[0].First), int(last.First)+int(last.N)
	if first > end || end > int(binary.LittleEndian.Uint32(s.Head)) {
		return nil, s.corrupt()
	}
	for i := range entries {
		entries[i].First -= uint32(first)
	}
	dst := appendPadded(countHeader(end-first), Bytes(entries))
	dst = appendPadded(dst, s.Head[values+first*s.Width:values+end*s.Width])
	dst = appendPadded(dst, s.Head[positions+first*2:positions+end*2])
	return s.appendFOR(dst, s.Head[ints:])
}

func (s *Stripe) chunks() ([]byte, error) {
	if len(s.Head) < chunkHead {
		return nil, s.corrupt()
	}
	all, count := View[chunkEntry](s.Head[chunkHead:]), int(binary.LittleEndian.Uint32(s.Head))
	if count > len(all) {
		return nil, s.corrupt()
	}
	at := func(row int) int { return sort.Search(count, func(i int) bool { return int(all[i].First) >= row }) }
	first := at(s.From)
	entries := slices.Clone(all[first:max(first, at(s.To))])
	for i := range entries {
		entries[i].First -= uint32(s.From)
		entries[i].Offset -= uint64(s.Skip)
	}
	return append(appendPadded(countHeader(len(entries)), Bytes(entries)), s.Body...), nil
}
