package build

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/index"
)

// skipDictionary detects long, mostly distinct strings whose dictionary preferDictionary would
// reject. Building that dictionary would take several times the column's memory and dominate the
// build time. d must hold plain values, not dictionary ids.
func (d *data) skipDictionary(p *plan) (bool, error) {
	if p.dict || d.typ.Kind() != schema.KindBytes || len(d.values.Data) <= shortText*d.n {
		return false, nil
	}
	count, bytes, excess := d.distinctLowerBound(p, d.n)
	if count <= max(smallCardinality, d.n/2) || excess <= 0 {
		return false, nil
	}
	chunks, err := d.chunked(p)
	return bytes >= 2*len(chunks) || isDocument(d.typ) && bytes > len(chunks), err
}

// hasShortStrings reports whether d holds plain strings that will probably get a dictionary.
func (d *data) hasShortStrings(p *plan) bool {
	return d.values != nil && !d.allNull && !p.noDict && d.typ.Kind() == schema.KindBytes && !isDocument(d.typ) && len(d.values.Data) <= shortText*d.n
}

// chunked returns the chunked encoding of a string column. The result is cached, because it is
// needed both to choose the encoding and to write it.
func (d *data) chunked(p *plan) (_ []byte, err error) {
	if d.chunksOf != d.values {
		d.chunks, err = encoding.AppendChunked(nil, d.values, p.codec, p.chunkBytes, p.yield)
		d.chunksOf = d.values
	}
	return d.chunks, err
}

// packedDictionary returns the result of index.PackDictionary, which is cached like that of chunked.
func (d *data) packedDictionary() (_ []byte, err error) {
	if d.packedOf != d.dict {
		d.packed, err = index.PackDictionary(d.dict)
		d.packedOf = d.dict
	}
	return d.packed, err
}
