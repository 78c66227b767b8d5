// Package shred splits jsonb documents into typed sub-columns and reassembles them (FORMAT.md §4.23).
//
// A document becomes its values at frequent paths, a remainder with all other members, and a shape
// that lists both in document order. The design follows Parquet's VARIANT shredding, with paths
// chosen per segment as in JSON Tiles (Durner, Leis and Neumann, SIGMOD 2021).
package shred

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// MaxDepth is the greatest number of keys in the path of a sub-column.
const MaxDepth = 16

// Supports reports whether a column of type t can have sub-columns.
func Supports(t schema.Type) bool { return t == schema.JSON || t == schema.JSONB }

// Directory lists the paths and hidden columns of one shredded column. It is immutable once built.
type Directory struct {
	// Shapes is the id of the column that records each document's structure. Remainder is the id of
	// the column for members whose path is not in Paths, or 0 if there are no such members.
	Shapes, Remainder uint32
	// Verbatim is the id of the column that holds the original document text. For type json, that
	// is the json column itself, which therefore needs no Shapes column, no Remainder column and no
	// sub-columns for the root. For type jsonb, Verbatim is 0.
	Verbatim uint32
	// Paths is a tree in preorder, with the root first.
	Paths []Path
}

var _ segment.JSONPaths = (*Directory)(nil)

// Path is a JSON path that has its own sub-columns. Its values are never stored in the remainder
// column.
type Path struct {
	segment.JSONPath
	end   int    // the index after the last descendant
	label []byte // the text printed before the value: `"key": `
}

// Add appends a path that is depth keys long and ends in key. Paths must be added in preorder,
// starting with the root at depth 0, so the parent is the most recent path of length depth-1. Add
// returns nil if there is no such parent.
func (d *Directory) Add(depth int, key string) *Path {
	n := len(d.Paths)
	p := Path{end: n + 1}
	if n > 0 || depth != 0 {
		if n == 0 || depth < 1 || depth > min(MaxDepth, len(d.Paths[n-1].Keys)+1) {
			return nil
		}
		p.Keys = slices.Concat(d.Paths[n-1].Keys[:depth-1], []string{key})
		p.label = append(appendQuoted(nil, []byte(key)), ": "...)
	}
	for i := range d.Paths {
		if a := &d.Paths[i]; a.end == n && len(a.Keys) < depth {
			a.end++
		}
	}
	d.Paths = append(d.Paths, p)
	return &d.Paths[n]
}

// Key returns the last key of the path, or "" for the root.
func (p *Path) Key() string {
	if len(p.Keys) == 0 {
		return ""
	}
	return p.Keys[len(p.Keys)-1]
}

// descend returns the index of the longest listed prefix of keys, and the keys after that prefix.
func (d *Directory) descend(keys []string) (at int, rest []string) {
	for i := 1; len(keys) > 0 && i < d.Paths[at].end; {
		if d.Paths[i].Key() == keys[0] {
			at, keys, i = i, keys[1:], i+1
		} else {
			i = d.Paths[i].end
		}
	}
	return at, keys
}

// hasRemainder reports whether the JSON objects at d.Paths[at] may have members without their own
// sub-columns.
func (d *Directory) hasRemainder(at int) bool {
	return (d.Remainder != 0 || d.Verbatim != 0) && d.Paths[at].Counts[segment.JSONObject] > 0
}

// Lookup implements segment.JSONPaths.
func (d *Directory) Lookup(_ context.Context, keys []string) (segment.JSONPath, bool, error) {
	at, rest := d.descend(keys)
	if len(rest) == 0 {
		return d.Paths[at].JSONPath, true, nil
	}
	return segment.JSONPath{Keys: keys}, !d.hasRemainder(at), nil
}

// Inputs implements segment.JSONPaths.
func (d *Directory) Inputs(keys []string) (ids []uint32) {
	if d.Verbatim != 0 {
		return []uint32{d.Verbatim}
	}
	at, rest := d.descend(keys)
	if d.hasRemainder(at) {
		ids = append(ids, d.Remainder)
	}
	if len(rest) > 0 {
		return ids
	}
	for i := at; i < d.Paths[at].end; i++ {
		if p := &d.Paths[i]; p.OmitsText() {
			ids = append(ids, p.Floats, p.Scales)
		}
		for _, id := range d.Paths[i].Columns {
			if id != 0 {
				ids = append(ids, id)
			}
		}
	}
	return append(ids, d.Shapes)
}

// SubColumns returns the ids of all hidden columns of the directory.
func (d *Directory) SubColumns() []uint32 {
	ids := []uint32{d.Shapes, d.Remainder}
	for i := range d.Paths {
		ids = append(ids, d.Paths[i].Columns[:]...)
		ids = append(ids, d.Paths[i].Floats, d.Paths[i].Scales, d.Paths[i].Times)
	}
	return slices.DeleteFunc(ids, func(id uint32) bool { return id == 0 })
}

// Open implements segment.JSONPaths.
func (d *Directory) Open(seg segment.Segment, keys []string) segment.JSONReader {
	at, rest := d.descend(keys)
	switch {
	case d.Verbatim != 0:
		return OpenText(seg, d.Verbatim, keys)
	case len(rest) == 0:
		return &assembler{dir: d, seg: seg, root: at}
	case !d.hasRemainder(at):
		return &extractor{}
	}
	return &extractor{seg: seg, id: d.Remainder, find: func(row []byte) ([]byte, error) {
		for len(row) > 0 {
			var m rareMember
			if row = m.decode(row); row == nil {
				return nil, errCorrupt
			}
			if m.parent == uint64(at) && string(m.key) == rest[0] {
				return Find(m.value, rest[1:]), nil
			}
		}
		return nil, nil
	}}
}

var errCorrupt = segment.Corruptf("the sub-columns of a jsonb column are inconsistent")

// A shape describes a document's structure as a sequence of uint16 operations. Every operation
// other than these two is (path index + 1) << 3 | type, and stands for a value from a sub-column or
// the start of an object.
const (
	opEnd  = 0 // the end of an object
	opRare = 1 // consecutive object members without sub-columns, stored in Directory.Remainder
)

// MaxPaths is the maximum number of paths in a Directory. The 16-bit opcodes that describe a
// document's structure have 13 bits for the path index.
const MaxPaths = 1<<13 - 1

func valueOp(path int, t segment.JSONType) uint16 { return uint16(path+1)<<3 | uint16(t) }

func splitOp(op uint16) (path int, t segment.JSONType) {
	return int(op>>3) - 1, segment.JSONType(op & 7)
}

// rareMember is an object member whose path has no sub-column. It is stored in the remainder
// column.
type rareMember struct {
	parent     uint64 // index of the path of the enclosing object
	continues  bool   // true if it directly follows the previous entry in the same object
	key, value []byte
}

func (m *rareMember) appendTo(dst []byte) []byte {
	head := m.parent << 1
	if m.continues {
		head |= 1
	}
	dst = binary.AppendUvarint(dst, head)
	dst = append(binary.AppendUvarint(dst, uint64(len(m.key))), m.key...)
	return append(binary.AppendUvarint(dst, uint64(len(m.value))), m.value...)
}

// decode reads the first entry of b and returns the other entries, or nil if b is malformed.
func (m *rareMember) decode(b []byte) []byte {
	head, n := binary.Uvarint(b)
	if n <= 0 {
		return nil
	}
	m.parent, m.continues = head>>1, head&1 != 0
	m.key, b = cutField(b[n:])
	if m.value, b = cutField(b); len(m.value) == 0 {
		return nil
	}
	return b
}

func cutField(b []byte) (field, rest []byte) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil
	}
	return b[n : n+int(size)], b[n+int(size):]
}
