package build

import (
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
)

// preferRLE requires a 25% saving, because RLE makes random access slower.
func preferRLE(runs, plain int) bool { return runs < plain-plain/4 }

// idRuns run-length encodes the ids, which must be in their final order, and returns the stored
// size. runs is nil if plain bit-packing is preferable.
func (d *data) idRuns() (runs *encoding.RunLengths[uint32], size int) {
	w := encoding.Width(d.dict.N)
	size = encoding.PackedBytes(d.n, w)
	if !d.runsComputed {
		d.runs, d.runsComputed = encoding.EncodeRuns(d.ids, d.n/2), true
	}
	if d.runs != nil {
		if short := d.runs.MapBytes() + encoding.PackedBytes(len(d.runs.Values), w); preferRLE(short, size) {
			return d.runs, short
		}
	}
	return nil, size
}

// intRuns run-length encodes v. It returns nil unless RLE is preferable to an encoding of best
// bytes.
func intRuns[T int32 | int64](v []T, best int) *encoding.RunLengths[T] {
	runs := encoding.EncodeRuns(v, len(v)/2)
	if runs == nil || !preferRLE(runs.MapBytes()+encoding.SizeFOR(runs.Values), best) {
		return nil
	}
	return runs
}

// ids writes the dictionary ids using derived encoding, RLE or bit-packing.
func (e *encodedColumn) ids(d *data, p *plan) {
	if e.derived(d, p) {
		return
	}
	p.bases.add(p.field.ID, d)
	if runs, _ := d.idRuns(); runs != nil {
		e.entry.Meta.Encoding = segment.EncodingRLE
		b := runs.AppendMap(nil)
		e.buffer(format.RoleForward, encoding.AppendPacked(b, runs.Values, encoding.Width(d.dict.N)))
		return
	}
	e.entry.Meta.Encoding = segment.EncodingDict
	e.buffer(format.RoleForward, encoding.AppendPacked(nil, d.ids, encoding.Width(d.dict.N)))
}
