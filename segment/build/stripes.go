package build

import (
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
)

// addStripes divides a large forward index into checksummed byte ranges (stripes) and records their
// boundaries, so that remote readers can fetch only the rows they need.
func addStripes(c *format.Column, e *encodedColumn, rows int) {
	for i, p := range e.buffers {
		if p.role != format.RoleForward || len(p.bytes) <= format.StripeBytes {
			continue
		}
		cuts := encoding.Cuts(c.Meta.Encoding, p.bytes, rows, c.Width(), format.StripeBytes)
		if cuts == nil {
			continue
		}
		run := func(row uint32, from, to int) format.Stripe {
			return format.Stripe{Row: row, Length: uint64(to - from), CRC: crc32c.Sum(p.bytes[from:to])}
		}
		cuts = append(cuts, encoding.Cut{Offset: len(p.bytes)})
		stripes := make([]format.Stripe, len(cuts)-1)
		for k := range stripes {
			stripes[k] = run(cuts[k].Row, cuts[k].Offset, cuts[k+1].Offset)
		}
		c.Buffers[i].Params = format.AppendStripes(run(0, 0, cuts[0].Offset), stripes)
	}
}
