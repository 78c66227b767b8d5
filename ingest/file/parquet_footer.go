package file

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
)

// This file follows parquet.thrift of the Apache Parquet format. Numbers in case clauses are the
// field ids of the structure that the function names.

// parquetFooter is the part of FileMetaData that the reader needs.
type parquetFooter struct {
	elements []schemaElement // the schema tree in preorder
	groups   []rowGroup
}

type rowGroup struct {
	rows   int64
	chunks []columnChunk // one for each leaf of the schema
}

// columnChunk locates the pages of one column in one row group.
type columnChunk struct {
	start, size int64
	values      int64
	codec       compress.Compression
	unavailable bool // encrypted, or stored in another file
}

const (
	maxFooterBytes    = 256 << 20
	maxSchemaElements = 1 << 17
	maxGroupRows      = 1 << 40
)

// readFooter reads the metadata at the end of a file of the given size.
func readFooter(ctx context.Context, b Content, size int64) (*parquetFooter, error) {
	var tail [8]byte
	if size <= int64(len(tail)) {
		return nil, corruptf("file of %d bytes is too small to be a Parquet file", size)
	}
	size -= int64(len(tail))
	if err := b.ReadAt(ctx, tail[:], size); err != nil {
		return nil, corrupt(err)
	}
	length := int64(binary.LittleEndian.Uint32(tail[:]))
	switch magic := string(tail[4:]); {
	case magic == "PARE":
		return nil, fmt.Errorf("%w: encrypted Parquet files", ErrUnsupported)
	case magic != "PAR1":
		return nil, corruptf("the file does not end with Parquet's magic bytes")
	case length > size:
		return nil, corruptf("footer length %d exceeds the file size of %d bytes", length, size)
	case length > maxFooterBytes:
		return nil, tooLarge("the footer", maxFooterBytes)
	}
	data := make([]byte, length)
	if err := b.ReadAt(ctx, data, size-length); err != nil {
		return nil, corrupt(err)
	}
	f, r, jsonKeys := &parquetFooter{}, newThriftReader(data), map[string]bool{}
	r.readStruct(func(id int64) {
		switch id {
		case 2:
			r.readList(func() {
				if f.elements = append(f.elements, readSchemaElement(r)); len(f.elements) > maxSchemaElements {
					r.fail("schema has more than %d elements", maxSchemaElements)
				}
			})
		case 4:
			r.readList(func() { f.groups = append(f.groups, readRowGroup(r, size)) })
		case 5:
			r.readList(func() {
				var key, value []byte
				readPair(r, func() { key = r.readBytes() }, func() { value = r.readBytes() })
				if string(value) == "JSON" && len(jsonKeys) < maxSchemaElements {
					jsonKeys[string(key)] = true
				}
			})
		}
	})
	f.markJSON(jsonKeys)
	return f, r.err
}

// markJSON gives the logical type JSON to the string columns of an Iceberg export that hold JSON text.
// keys has the file's metadata keys with the value "JSON". The key of leaf column i is alluvium.type.i.
func (f *parquetFooter) markJSON(keys map[string]bool) {
	for i, leaf := 0, 0; i < len(f.elements) && len(keys) > 0; i++ {
		if e := &f.elements[i]; e.physical != parquet.Types.Undefined {
			if e.logical.Kind == logicalText && keys[fmt.Sprint("alluvium.type.", leaf)] {
				e.logical.Kind = logicalJSON
			}
			leaf++
		}
	}
}

// readRowGroup reads a RowGroup whose chunks must lie within the first size bytes of the file.
func readRowGroup(r *thriftReader, size int64) rowGroup {
	g, total := rowGroup{rows: -1}, int64(0)
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			r.readList(func() {
				c := readColumnChunk(r)
				// Also check the total size. Otherwise overlapping chunks could make the reader
				// load many times the file's size into memory.
				if c.start < 0 || c.size < 0 || c.size > size-c.start || c.size > size-total {
					r.fail("column chunk of %d bytes at offset %d does not fit in the file", c.size, c.start)
				}
				g.chunks, total = append(g.chunks, c), total+c.size
			})
		case 3:
			g.rows = r.readInt()
		}
	})
	if g.rows < 0 || g.rows > maxGroupRows {
		r.fail("invalid row group size of %d rows", g.rows)
	}
	return g
}

// readColumnChunk reads a ColumnChunk and its ColumnMetaData.
func readColumnChunk(r *thriftReader) columnChunk {
	c, dictionary := columnChunk{start: -1}, int64(0)
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			c.unavailable = len(r.readBytes()) > 0
		case 3:
			r.readStruct(func(id int64) {
				switch id {
				case 4:
					c.codec = compress.Compression(r.readCount())
				case 5:
					c.values = r.readInt()
				case 7:
					c.size = r.readInt()
				case 9:
					c.start = r.readInt()
				case 11:
					dictionary = r.readInt()
				}
			})
		case 8:
			c.unavailable = true
		}
	})
	if c.unavailable {
		return columnChunk{unavailable: true}
	}
	if dictionary > 0 {
		c.start = min(c.start, dictionary)
	}
	return c
}
