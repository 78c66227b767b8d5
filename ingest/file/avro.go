package file

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/ingest/avroschema"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// avroReader reads Avro object container files (version 1). It decodes with the embedded writer
// schema and matches fields by name.
type avroReader struct {
	*stream
	rows  *rowFiller
	opt   Options
	root  *avroschema.Type
	plan  avroNode
	codec string
	sync  [16]byte
	block decode.AvroReader // the current block
	left  int64             // objects remaining in the block

	blockBytes int // the memory reserved for a decompressed block
}

// avroNode maps one value of a possibly nested Avro record to the table fields that read it.
type avroNode struct {
	fields   []int                // indexes of the table columns that this Avro value is stored in
	children map[string]*avroNode // fields of a nested record
}

func openAvro(ctx context.Context, in Input, s *schema.Schema, opt Options) (*avroReader, error) {
	rows, err := newRowFiller(in, s, opt)
	if err != nil {
		return nil, err
	}
	r := &avroReader{rows: rows, opt: opt, block: decode.AvroReader{Textual: true}}
	if r.stream, err = openStream(ctx, in, opt); err != nil {
		return nil, err
	}
	if err = r.header(); err == nil {
		err = r.makePlan()
	}
	if err != nil {
		r.close()
		return nil, r.wrapError(err)
	}
	return r, nil
}

// wrapError adds the file name and row to an error that lacks them.
func (r *avroReader) wrapError(err error) error {
	var own *Error
	if errors.As(err, &own) || errors.Is(err, io.EOF) {
		return err
	}
	return &Error{Path: r.in.Path, Row: r.rows.row, Err: err}
}

// take returns the next n bytes of the file.
func (r *avroReader) take(n int) ([]byte, error) {
	if n < 0 || n > r.in.recordLimit() {
		return nil, corruptf("invalid block size of %d bytes", n)
	}
	for len(r.buf)-r.at < n {
		if !r.fill() {
			if r.err != nil {
				return nil, r.err
			}
			return nil, corruptf("unexpected end of file")
		}
	}
	b := r.buf[r.at : r.at+n]
	r.at += n
	return b, nil
}

// long reads a zigzag varint of the container format.
func (r *avroReader) long() (int64, error) {
	var word [binary.MaxVarintLen64]byte
	for i := range word {
		b, err := r.take(1)
		if err != nil {
			return 0, err
		}
		word[i] = b[0]
		if b[0] < 0x80 {
			v, n := binary.Varint(word[:i+1])
			if n <= 0 {
				break
			}
			return v, nil
		}
	}
	return 0, corruptf("invalid number")
}

func (r *avroReader) header() error {
	magic, err := r.take(4)
	if err != nil {
		return err
	}
	if string(magic) != "Obj\x01" {
		return corruptf("not an Avro object container file")
	}
	meta, err := r.metadata()
	if err != nil {
		return err
	}
	mark, err := r.take(16)
	if err != nil {
		return err
	}
	copy(r.sync[:], mark)
	r.codec = string(meta["avro.codec"])
	switch r.codec {
	case "", "null", "deflate", "snappy", "zstandard":
	default:
		return fmt.Errorf("%w: codec %q", ErrUnsupported, r.codec)
	}
	if r.root, err = avroschema.Parse(string(meta["avro.schema"])); err != nil {
		return corrupt(err)
	}
	return nil
}

func (r *avroReader) metadata() (map[string][]byte, error) {
	meta := map[string][]byte{}
	for {
		n, err := r.long()
		if err != nil || n == 0 {
			return meta, err
		}
		if n < 0 {
			// A negative count is followed by the block's size in bytes, which is not needed.
			n = -n
			if _, err := r.long(); err != nil {
				return nil, err
			}
		}
		for ; n > 0; n-- {
			var pair [2][]byte
			for i := range pair {
				size, err := r.long()
				if err != nil {
					return nil, err
				}
				if size < 0 || size > maxRecordBytes {
					return nil, corruptf("invalid metadata size of %d bytes", size)
				}
				b, err := r.take(int(size))
				if err != nil {
					return nil, err
				}
				pair[i] = bytes.Clone(b)
			}
			if key := string(pair[0]); key == "avro.codec" || key == "avro.schema" {
				meta[key] = pair[1]
			}
		}
	}
}

// makePlan maps the file's fields to the table's fields.
func (r *avroReader) makePlan() error {
	if r.root.Kind != avroschema.Record {
		return fmt.Errorf("%w: the top-level type of the file's Avro schema is not a record", ErrMismatch)
	}
	names := make([]string, len(r.root.Fields))
	for i, f := range r.root.Fields {
		names[i] = f.Name
	}
	r.opt.reportUnused(r.rows.schema, columnsOf(names))
	p := avroPlanner{prefixes: map[string]bool{}}
	for i := range r.rows.schema.Fields {
		path := strings.ToLower(fieldPath(&r.rows.schema.Fields[i]))
		for at := range len(path) {
			if path[at] == '.' {
				p.prefixes[path[:at]] = true
			}
		}
	}
	if err := p.addRecord(&r.plan, r.root, ""); err != nil {
		return err
	}
	for i, fields := range r.rows.bind(p.names) {
		p.nodes[i].fields = fields
	}
	return r.rows.anyFound()
}

// errPathIntoMap is returned by openAvro if a field's path points into an Avro map. Such a file
// must be read with the slower recordReader.
var errPathIntoMap = errors.New("field paths into Avro maps are not supported by the columnar reader")

// avroPlanner walks an Avro schema and lists, by dotted name, the values that a table field can
// read.
type avroPlanner struct {
	// prefixes holds the lowercase dotted names of the nested records that some field's path goes
	// through. Each is expanded only once, since a recursive type has an exponential number of
	// paths.
	prefixes map[string]bool
	names    []string
	nodes    []*avroNode
}

func (p *avroPlanner) addRecord(n *avroNode, t *avroschema.Type, prefix string) error {
	n.children = map[string]*avroNode{}
	for _, f := range t.Fields {
		kid, name := &avroNode{}, prefix+f.Name
		n.children[f.Name], p.names, p.nodes = kid, append(p.names, name), append(p.nodes, kid)
		if !p.prefixes[strings.ToLower(name)] {
			continue
		}
		isMap := func(t *avroschema.Type) bool { return t.Kind == avroschema.Map }
		if isMap(f.Type) || slices.ContainsFunc(f.Type.Options, isMap) {
			return errPathIntoMap
		}
		if record := recordOf(f.Type); record != nil {
			delete(p.prefixes, strings.ToLower(name))
			if err := p.addRecord(kid, record, name+"."); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordOf returns t if it is a record, the first record branch if it is a union, and otherwise
// nil.
func recordOf(t *avroschema.Type) *avroschema.Type {
	if t.Kind == avroschema.Union {
		for _, o := range t.Options {
			if o.Kind == avroschema.Record {
				return o
			}
		}
	}
	if t.Kind == avroschema.Record {
		return t
	}
	return nil
}

// Next implements Reader.
func (r *avroReader) Next(ctx context.Context) (*column.Batch, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	b, err := r.next()
	if err != nil {
		return nil, r.wrapError(err)
	}
	return b, nil
}

func (r *avroReader) next() (*column.Batch, error) {
	r.rows.begin()
	for !r.rows.full() {
		for r.left == 0 {
			if err := r.nextBlock(); errors.Is(err, io.EOF) && r.rows.batch.N > 0 {
				return r.rows.finish()
			} else if err != nil {
				return nil, err
			}
		}
		r.rows.row++
		if err := r.readRecord(r.root, &r.plan, 0); err != nil {
			return nil, err
		}
		if err := r.fillMissing(); err != nil {
			return nil, err
		}
		r.rows.endRow()
		if r.left--; r.left == 0 && r.block.Remaining() > 0 {
			return nil, corruptf("%d unexpected bytes at the end of a block", r.block.Remaining())
		}
	}
	return r.rows.finish()
}

// fillMissing appends NULL to the fields whose enclosing record was absent from the current row.
func (r *avroReader) fillMissing() error {
	for i, f := range r.rows.fillers {
		if !r.rows.found[i] || f.Len() > r.rows.batch.N {
			continue
		}
		if reason := f.Null(); reason != "" {
			return r.rows.reject(i, reason)
		}
	}
	return nil
}

func (r *avroReader) nextBlock() error {
	if r.at == len(r.buf) && !r.fill() {
		if r.err != nil {
			return r.err
		}
		return io.EOF
	}
	if r.at == len(r.buf) {
		return io.EOF
	}
	count, err := r.long()
	if err != nil {
		return err
	}
	size, err := r.long()
	if err != nil {
		return err
	}
	if count < 0 || size < 0 || size > maxRecordBytes || size == 0 && count > 1<<20 {
		return corruptf("invalid block header: object count %d, size %d bytes", count, size)
	}
	data, err := r.take(int(size) + len(r.sync))
	if err != nil {
		return err
	}
	if !bytes.Equal(data[size:], r.sync[:]) {
		return corruptf("a block is not followed by the sync marker")
	}
	data, err = r.unpack(data[:size])
	r.block.Reset(data)
	r.left = count
	return err
}

// unpack decompresses a block. Avro does not store the decompressed size, so unpack reserves memory
// for an estimate and quadruples the estimate until the block fits. Later blocks start from the
// larger estimate.
func (r *avroReader) unpack(b []byte) ([]byte, error) {
	for r.blockBytes = max(r.blockBytes, windowBytes, len(b)); ; r.blockBytes *= 4 {
		limit := min(r.blockBytes, r.in.recordLimit())
		if err := r.memory.Reserve(usePage, limit); err != nil {
			return nil, err
		}
		if out, err := r.decompressWithin(b, limit); !errors.Is(err, ErrTooLarge) || limit == r.in.recordLimit() {
			return out, err
		}
	}
}

func (r *avroReader) decompressWithin(b []byte, limit int) ([]byte, error) {
	switch r.codec {
	case "deflate":
		out, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(b)), int64(limit)+1))
		if err != nil {
			return nil, corrupt(err)
		}
		if len(out) > limit {
			return nil, tooLarge("a block", limit)
		}
		return out, nil
	case "zstandard":
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(limit)))
		if err != nil {
			return nil, err
		}
		defer z.Close()
		out, err := z.DecodeAll(b, nil)
		if errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
			return nil, tooLarge("a block", limit)
		} else if err != nil {
			return nil, corrupt(err)
		}
		return out, nil
	case "snappy":
		return unpackSnappy(b, limit)
	}
	return bytes.Clone(b), nil
}

// unpackSnappy reads a block that ends in a checksum of its content.
func unpackSnappy(b []byte, limit int) ([]byte, error) {
	if len(b) < 4 {
		return nil, corruptf("invalid snappy block size of %d bytes", len(b))
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if n, err := snappy.DecodedLen(body); err != nil {
		return nil, corruptf("invalid snappy block")
	} else if n > limit {
		return nil, tooLarge("a block", limit)
	}
	out, err := snappy.Decode(nil, body)
	if err != nil {
		return nil, corrupt(err)
	}
	if crc32.ChecksumIEEE(out) != sum {
		return nil, corruptf("snappy block checksum mismatch")
	}
	return out, nil
}

// readRecord decodes one Avro record and appends its values to the table fields that n maps them to.
func (r *avroReader) readRecord(t *avroschema.Type, n *avroNode, depth int) error {
	for i := range t.Fields {
		kid := n.children[t.Fields[i].Name]
		if kid == nil {
			// Only the first record type of an Avro union is mapped to table fields. This field
			// belongs to another record type, and an empty node skips it.
			kid = &avroNode{}
		}
		if err := r.value(t.Fields[i].Type, kid, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (r *avroReader) value(t *avroschema.Type, n *avroNode, depth int) error {
	if depth > avroschema.MaxDepth {
		return corruptf("a value is nested too deeply")
	}
	if t.Kind == avroschema.Union {
		i, err := r.block.Branch(t)
		if err != nil {
			return corrupt(err)
		}
		return r.value(t.Options[i], n, depth+1)
	}
	inside := t.Kind == avroschema.Record && n.children != nil
	for i, field := range n.fields {
		before, f := r.block, r.rows.fillers[field]
		reason, err := r.block.Fill(t, f, depth)
		switch {
		case err != nil:
			return corrupt(err)
		case f.Tolerate(reason) != "":
			return r.rows.reject(field, reason)
		case !inside && i == len(n.fields)-1:
			return nil
		}
		r.block = before // rewind for the other fields that read the value
	}
	if inside {
		return r.readRecord(t, n, depth)
	}
	if err := r.block.Skip(t, depth); err != nil {
		return corrupt(err)
	}
	return nil
}
