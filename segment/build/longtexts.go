package build

import (
	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// needlessDictionary tells of long texts that hardly repeat that dictionaryPays would reject their dictionary. Making
// that first would take several times their memory, and longer than all else. d has the values form.
func (d *data) needlessDictionary(p *plan) (bool, error) {
	if p.dict || d.typ.Kind() != schema.KindBytes || len(d.values.Data) <= shortText*d.n {
		return false, nil
	}
	count, bytes := d.leastDistinct(p)
	if count <= max(smallCardinality, d.n/2) || bytes <= shortText*d.n {
		return false, nil
	}
	chunks, err := d.chunked(p)
	return bytes >= 2*len(chunks) || isDocument(d.typ) && bytes > len(chunks), err
}

// leastDistinct returns the number of different texts and their bytes, or less: it goes by their hashes.
func (d *data) leastDistinct(p *plan) (count, bytes int) {
	nulls, seen := d.nullBits(), map[uint64]struct{}{}
	for i := range d.n {
		if i%4096 == 0 {
			p.yield()
		}
		if text := d.values.Bytes(i); !nulls.Get(i) {
			if seen[xxhash.Sum64(text)] = struct{}{}; len(seen) > count {
				count, bytes = count+1, bytes+len(text)
			}
		}
	}
	return count, bytes
}

// chunked returns the encoding of texts in the values form. It is made once, to choose a form and to be written.
func (d *data) chunked(p *plan) (_ []byte, err error) {
	if d.chunksOf != d.values {
		d.chunks, err = encoding.AppendChunkedYielding(nil, d.values, p.codec, p.yield)
		d.chunksOf = d.values
	}
	return d.chunks, err
}
