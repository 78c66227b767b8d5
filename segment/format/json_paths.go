package format

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/shred"
)

const flagQueriedPath = 1

func appendJSONPaths(d *shred.Directory) []byte {
	var w writer
	w.uvarint(uint64(d.Shapes))
	w.uvarint(uint64(d.Remainder))
	w.uvarint(uint64(len(d.Paths)))
	for i := range d.Paths {
		p := &d.Paths[i]
		w.byte(byte(len(p.Keys)))
		w.string(p.Key())
		var flags byte
		if p.Queried {
			flags = flagQueriedPath
		}
		w.byte(flags)
		for t, count := range p.Counts {
			w.uvarint(uint64(count))
			if count > 0 && segment.JSONType(t) != segment.JSONObject {
				w.uvarint(uint64(p.Columns[t]))
			}
		}
		if p.Counts[segment.JSONNumber] > 0 {
			w.uvarint(uint64(p.Floats))
			w.uvarint(uint64(p.Scales))
		}
		if p.Counts[segment.JSONString] > 0 {
			w.uvarint(uint64(p.Times))
			w.byte(byte(p.Zones))
		}
	}
	return w.b
}

func readJSONPaths(r *reader, c *segment.ColumnMeta) *shred.Directory {
	d := &shred.Directory{Shapes: r.uint32v(), Remainder: r.uint32v()}
	if c.Type == schema.JSON {
		d.Verbatim = c.ID
	}
	n := r.count(3 + uint64(segment.NumJSONTypes))
	if n == 0 || n > shred.MaxPaths {
		r.fail("invalid number of JSON paths")
	}
	for range n {
		p := d.Add(int(r.byte()), r.string())
		if p == nil {
			r.fail("the parent of a JSON path is missing from the path list")
			break
		}
		p.Queried = r.byte()&flagQueriedPath != 0
		for t := range segment.NumJSONTypes {
			if p.Counts[t] = r.uint32v(); p.Counts[t] > 0 && t != segment.JSONObject {
				p.Columns[t] = r.uint32v()
			}
		}
		if p.Counts[segment.JSONNumber] > 0 {
			p.Floats, p.Scales = r.uint32v(), r.uint32v()
		}
		if p.Counts[segment.JSONString] > 0 {
			p.Times, p.Zones = r.uint32v(), segment.ZoneSet(r.byte())
		}
	}
	return d
}

// validSubColumns validates the metadata of a JSON column whose paths are stored in separate hidden
// sub-columns (shredding). The path directory must match the encoding of c, and each sub-column
// must have the expected type. A sub-column may not itself be shredded, which rules out cycles.
func validSubColumns(c *segment.ColumnMeta, byID map[uint32]*segment.ColumnMeta) bool {
	d, ok := c.JSON.(*shred.Directory)
	if !ok {
		return c.Encoding != segment.EncodingShredded
	}
	valid := func(id uint32, t schema.Type) bool {
		sub := byID[id]
		return sub != nil && sub.Type == t && sub.JSON == nil
	}
	for i := range d.Paths {
		if p := &d.Paths[i]; p.Floats|p.Scales != 0 && (!valid(p.Floats, schema.Float64) || !valid(p.Scales, schema.Int64)) {
			return false
		}
		if id := d.Paths[i].Times; id != 0 && !valid(id, schema.TimestampTZ) {
			return false
		}
		for t := range segment.JSONObject {
			if p := &d.Paths[i]; p.Counts[t] > 0 && !valid(p.Columns[t], t.ColumnType()) &&
				(t != segment.JSONNumber || d.Verbatim != 0 || !p.OmitsText()) &&
				(i > 0 || d.Verbatim == 0 || p.Columns[t] != 0) {
				return false
			}
		}
	}
	if d.Verbatim != 0 {
		return c.Encoding != segment.EncodingShredded && d.Shapes == 0 && d.Remainder == 0
	}
	return c.Encoding == segment.EncodingShredded && c.Type == schema.JSONB &&
		valid(d.Shapes, schema.Bytea) && (d.Remainder == 0 || valid(d.Remainder, schema.Bytea))
}
