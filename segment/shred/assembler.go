package shred

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// assembler reconstructs the JSON text at one path of a shredded column. For each batch of rows, it
// reads the shapes (the per-row lists of members), then the sub-column values that the shapes refer
// to, and then prints the rows. Shapes come from the file and may be corrupt.
type assembler struct {
	dir  *Directory
	seg  segment.Segment
	root int
}

// assembly is the scratch memory of one read.
type assembly struct {
	docs   []uint32
	shapes cursor
	// spans holds, for each row, the part of the row's shape (its encoded member list) that
	// describes the requested path.
	spans [][]byte
	// inputs holds a cursor for each sub-column, indexed by the opcode that refers to the
	// sub-column in a shape. inputs[opRare] reads the remainder column.
	inputs []*cursor
	used   []uint16 // indexes into inputs of the cursors that the current batch needs

	floats, scales cursor // scratch cursors for loadNumbers
}

var assemblies = sync.Pool{New: func() any { return new(assembly) }}

// cursor iterates over the values of some rows of a column.
type cursor struct {
	docs    []uint32
	values  column.Vector
	isRange bool // true if values also holds the rows between the listed docs
	at      int
}

// load reads the values of c.docs, which must not be empty, from column id. In a sequential scan of
// a compressed column, it reads the whole range from the first document to the last. Such a scan
// decompresses every chunk anyway, and range reads bypass the cache of decompressed chunks.
func (c *cursor) load(seg segment.Segment, id uint32, sequential bool) error {
	col, err := openColumn(seg, id)
	if err != nil {
		return err
	}
	span := int(c.docs[len(c.docs)-1]-c.docs[0]) + 1
	c.at, c.isRange = 0, sequential && (span == len(c.docs) || col.Meta().Encoding == segment.EncodingChunked)
	if c.isRange {
		return col.Read(c.docs[0], span, &c.values)
	}
	return col.Gather(c.docs, &c.values)
}

// next returns the position of the next row in c.values.
func (c *cursor) next() int {
	if c.at++; c.isRange {
		return int(c.docs[c.at-1] - c.docs[0])
	}
	return c.at - 1
}

// Read implements segment.JSONReader.
func (a *assembler) Read(from uint32, n int, dst *column.Vector) error {
	asm := assemblies.Get().(*assembly)
	defer assemblies.Put(asm)
	asm.docs = asm.docs[:0]
	for i := range uint32(n) {
		asm.docs = append(asm.docs, from+i)
	}
	return a.assemble(asm, asm.docs, true, dst)
}

// Gather implements segment.JSONReader.
func (a *assembler) Gather(docs []uint32, dst *column.Vector) error {
	asm := assemblies.Get().(*assembly)
	defer assemblies.Put(asm)
	return a.assemble(asm, docs, false, dst)
}

func (a *assembler) assemble(asm *assembly, docs []uint32, sequential bool, dst *column.Vector) error {
	resetOutput(dst, len(docs))
	for batch := range slices.Chunk(docs, batchRows) {
		if err := a.load(asm, batch, sequential, dst); err != nil {
			return err
		}
		size := 0
		for _, op := range asm.used {
			size += asm.inputs[op].values.DataBytes()
		}
		dst.Grow(0, size) // charges the query for most of what print appends
		for _, span := range asm.spans {
			out, ok := a.print(asm, dst.Data, span)
			if !ok {
				return errCorrupt
			}
			if uint64(len(out)) > math.MaxUint32 {
				return segment.Unsupportedf("more than 4 GiB of text in one block of rows")
			}
			if len(span) == 0 {
				dst.Nulls.Set(dst.N)
			}
			dst.Data = out
			dst.AppendBytes(nil)
		}
	}
	trimNulls(dst)
	return nil
}

// load reads everything needed to print docs: their shapes (encoded member lists) into asm.spans,
// and the sub-column values that the shapes refer to into asm.inputs. It charges those values to the
// statement of dst.
func (a *assembler) load(asm *assembly, docs []uint32, sequential bool, dst *column.Vector) error {
	for _, op := range asm.used {
		asm.inputs[op].docs = asm.inputs[op].docs[:0]
	}
	if need := (len(a.dir.Paths) + 1) << 3; len(asm.inputs) < need {
		asm.inputs = append(asm.inputs, make([]*cursor, need-len(asm.inputs))...)
	}
	asm.used, asm.spans, asm.shapes.docs = asm.used[:0], asm.spans[:0], docs
	if err := asm.shapes.load(a.seg, a.dir.Shapes, sequential); err != nil {
		return err
	}
	for i, doc := range docs {
		var shape []byte
		if !asm.shapes.values.IsNull(i) {
			shape = asm.shapes.values.Bytes(i)
		}
		span, ok := a.plan(asm, doc, shape)
		if !ok {
			return errCorrupt
		}
		asm.spans = append(asm.spans, span)
	}
	for _, op := range asm.used {
		asm.inputs[op].values.Detach() // from the assembly's previous statement
		asm.inputs[op].values.Inherit(dst)
		id := a.dir.Remainder
		if path, t := splitOp(op); t == segment.JSONNumber && a.dir.Paths[path].OmitsText() {
			if err := asm.loadNumbers(asm.inputs[op], a.seg, &a.dir.Paths[path], sequential); err != nil {
				return err
			}
			continue
		} else if op != opRare {
			id = a.dir.Paths[path].Columns[t]
		}
		if id == 0 {
			return errCorrupt
		}
		if err := asm.inputs[op].load(a.seg, id, sequential); err != nil {
			return err
		}
	}
	return nil
}

// plan validates a document's shape (its encoded member list) and returns the part that describes
// the requested path, a.root. It also adds doc to the cursor of each sub-column that this part
// refers to. The result is empty if the document lacks the path.
func (a *assembler) plan(asm *assembly, doc uint32, shape []byte) (span []byte, ok bool) {
	for len(shape) >= 2 && int(binary.LittleEndian.Uint16(shape)>>3) != a.root+1 {
		shape = shape[2:]
	}
	depth, last, hasRare := 0, -1, false
	for i := 0; i+2 <= len(shape); i += 2 {
		op := binary.LittleEndian.Uint16(shape[i:])
		switch path, t := splitOp(op); {
		case op == opEnd:
			depth--
		case op == opRare:
			if !hasRare {
				asm.request(op, doc)
			}
			hasRare = true
		case path <= last || path >= len(a.dir.Paths) || t > segment.JSONObject:
			return nil, false
		case t == segment.JSONObject:
			depth, last = depth+1, path
		default:
			asm.request(op, doc)
			last = path
		}
		if depth == 0 {
			return shape[:i+2], true
		}
	}
	return nil, len(shape) == 0
}

func (asm *assembly) request(op uint16, doc uint32) {
	c := asm.inputs[op]
	if c == nil {
		c = new(cursor)
		asm.inputs[op] = c
	}
	if len(c.docs) == 0 {
		asm.used = append(asm.used, op)
	}
	c.docs = append(c.docs, doc)
}

// print appends the text of one row.
func (a *assembler) print(asm *assembly, dst, span []byte) (_ []byte, ok bool) {
	var rare []byte
	first := true // the next member is the first of its object, so it needs no comma
	for i := 0; i < len(span); i += 2 {
		op := binary.LittleEndian.Uint16(span[i:])
		if op == opEnd {
			dst, first = append(dst, '}'), false
			continue
		}
		if !first {
			dst = append(dst, ',', ' ')
		}
		c := asm.inputs[op]
		path, t := splitOp(op)
		first = t == segment.JSONObject
		if op == opRare {
			if rare == nil {
				rare = c.values.Bytes(c.next())
			}
			if dst, rare = a.printRun(dst, rare); rare == nil {
				return nil, false
			}
			continue
		}
		if i > 0 {
			dst = append(dst, a.dir.Paths[path].label...)
		}
		if first {
			dst = append(dst, '{')
		} else {
			dst = appendText(dst, t, &c.values, c.next())
		}
	}
	return dst, true
}

// printRun appends, as JSON, the next run of adjacent object members from a row of the remainder
// column, which holds the members without a sub-column. It skips members outside the requested
// path. It returns the unread entries, or nil if no run is found.
func (a *assembler) printRun(dst, entries []byte) (out, rest []byte) {
	started := false
	for !started || len(entries) > 0 {
		var m rareMember
		if rest = m.decode(entries); rest == nil {
			return nil, nil
		}
		if started && !m.continues {
			break
		}
		entries = rest
		if m.parent < uint64(a.root) || m.parent >= uint64(a.dir.Paths[a.root].end) {
			continue
		}
		if started {
			dst = append(dst, ',', ' ')
		}
		dst, started = append(append(appendQuoted(dst, m.key), ':', ' '), m.value...), true
	}
	return dst, entries
}
