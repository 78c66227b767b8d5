package build

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// addParams records in the footer what a remote reader needs to fetch only a part of the column.
func addParams(c *format.Column, e *encodedColumn, d *data) (err error) {
	for i, p := range e.buffers {
		switch b := &c.Buffers[i]; {
		case p.role == format.RoleForward && c.Meta.Encoding == segment.EncodingDerived:
			b.Params = slices.Clone(p.bytes[:4]) // the id of the base column
		case p.role == format.RoleForward && len(p.bytes) > format.StripeBytes:
			b.Params = stripes(c, p.bytes, d.n)
		case b == c.Dictionary() && len(p.bytes) > 2*format.StripeBytes:
			b.Params, err = dictionaryBlocks(p, d.dict)
		}
	}
	return err
}

// stripes divides a forward buffer into checksummed row ranges. It returns their directory, or nil
// if the buffer cannot be divided.
func stripes(c *format.Column, buf []byte, rows int) []byte {
	cuts := encoding.Cuts(c.Meta.Encoding, buf, rows, c.Width(), format.StripeBytes)
	if cuts == nil {
		return nil
	}
	run := func(row uint32, from, to int) format.Stripe {
		return format.Stripe{Row: row, Length: uint64(to - from), CRC: crc32c.Sum(buf[from:to])}
	}
	cuts = append(cuts, encoding.Cut{Offset: len(buf)})
	all := make([]format.Stripe, len(cuts)-1)
	for k := range all {
		all[k] = run(cuts[k].Row, cuts[k].Offset, cuts[k+1].Offset)
	}
	return format.AppendStripes(run(0, 0, cuts[0].Offset), all)
}

// bytesPerSeparatorByte keeps the footer small if the strings of a dictionary have long common prefixes.
const bytesPerSeparatorByte = 512

// dictionaryBlocks divides the dictionary of values into checksummed blocks, on average of half a
// stripe to one stripe. It returns their directory, or nil if there would be only one block.
func dictionaryBlocks(p pendingBuffer, values vector) ([]byte, error) {
	open := index.OpenDictionary
	if p.role == format.RoleTexts {
		open = index.OpenPackedDictionary
	}
	dict, err := open(p.bytes, values.N, values.Type)
	if err != nil {
		return nil, err
	}
	dir := format.DictionaryBlocks{Shift: dict.MinBlockShift()}
	for ; ; dir.Shift++ {
		if values.N <= 1<<dir.Shift {
			return nil, nil
		}
		if len(p.bytes)<<dir.Shift/values.N < format.StripeBytes/2 {
			continue
		}
		if dir.Separators = index.Separators(values, dir.Shift); len(dir.Separators) <= len(p.bytes)/bytesPerSeparatorByte {
			break
		}
	}
	extent := func(s encoding.Span) format.Extent {
		return format.Extent{Offset: uint64(s.From), Length: uint64(s.To - s.From), CRC: crc32c.Sum(p.bytes[s.From:s.To])}
	}
	var block format.DictionaryBlock
	var last encoding.Span
	for from := 0; from < values.N; from += 1 << dir.Shift {
		data, table := dict.Spans(from, min(from+1<<dir.Shift, values.N))
		if block.Values = extent(data); table != last {
			block.Table, last = extent(table), table
		}
		dir.Blocks = append(dir.Blocks, block)
	}
	return dir.Params(), nil
}
