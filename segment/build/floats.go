package build

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// encodeALP encodes v with ALP (adaptive lossless floating-point compression). It returns nil if
// that saves less than 25% or compression is disabled.
func encodeALP[T encoding.Float](v []T, d *data, p *plan) []byte {
	if p.hasCodec && p.codec == encoding.CodecNone {
		return nil
	}
	// Cache the encoded bytes, which are needed first to choose the encoding and then to write it.
	if d.chunksOf != d.values {
		plain := encoding.SizeRaw(v)
		d.chunks, _ = encoding.AppendALP(nil, fillNulls(v, d.nullBits()), plain-plain/4)
		d.chunksOf = d.values
	}
	return d.chunks
}

// floatSize returns the size of floats without a dictionary.
func floatSize[T encoding.Float](v []T, d *data, p *plan) int {
	if b := encodeALP(v, d, p); b != nil {
		return len(b)
	}
	return encoding.SizeRaw(v)
}

// encodeFloats chooses between ALP and raw encoding.
func encodeFloats[T encoding.Float](e *encodedColumn, v []T, d *data, p *plan) {
	m := e.entry.Meta
	m.Sorted = d.nulls == nil && slices.IsSortedFunc(v, segment.CompareFloat[T])
	if b := encodeALP(v, d, p); b != nil {
		m.Encoding = segment.EncodingALP
		e.buffer(format.RoleForward, b)
	} else {
		m.Encoding = segment.EncodingRaw
		e.buffer(format.RoleForward, encoding.AppendRaw(nil, v))
	}
	if d.n > segment.BlockRows {
		e.buffer(format.RoleZones, index.AppendFloatZones(nil, v, d.isNull()))
	}
}
