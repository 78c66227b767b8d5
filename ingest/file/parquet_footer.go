package file

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// This file follows parquet.thrift of the Apache Parquet format. Numbers in case clauses are the
// field ids of the structure that the function names.

// Parquet files are decoded in four parts: openParquetFile reads the footer and schema, a
// pageDecoder reads one column chunk, a parquetAssembler rebuilds nested values as JSON, and a
// parquetConverter converts values to a field's type.
//
// The Arrow library's reader is not used because it neither verifies page checksums nor bounds the
// sizes that a file declares, and rejects a whole file for one unknown column type.

// parquetFile is the metadata of a Parquet file. It is immutable.
type parquetFile struct {
	Root   *parquetNode
	Groups []int64 // row count of each row group
	Rows   int64

	bytes  int // estimated memory
	r      Content
	chunks [][]columnChunk // indexed by row group, then by leaf column
}

// columnChunk locates the pages of one column in one row group.
type columnChunk struct {
	start, size int64
	values      int64
	codec       compress.Compression
	unavailable bool // encrypted, or stored in another file
}

const (
	maxFooterBytes    = 128 << 20 // as stored and as decoded, together
	maxSchemaElements = 1 << 17
	maxGroupRows      = 1 << 40
)

// The memory of a decoded column chunk or row group, and of a schema element with its node, including the
// growth of their slices. Each can take as little as three bytes in the footer.
const chunkEntryBytes, schemaElementBytes = 80, 512

// footerReader reads a footer and charges its memory. Its errors are those of a thriftReader.
type footerReader struct {
	*thriftReader
	memory *reservation
	used   int
}

// charge accounts for n more bytes, and reports whether reading may continue.
func (r *footerReader) charge(n int) bool {
	if r.used += n; r.err == nil && r.used > maxFooterBytes {
		r.err = tooLarge("the footer", maxFooterBytes)
	} else if r.err == nil {
		const step = 1 << 20 // spares the pool a call for each entry
		r.err = r.memory.Reserve(useInput, (r.used/step+1)*step)
	}
	return r.err == nil
}

// openParquetFile reads the footer of a file of size bytes, with memory from pool. It returns that memory at
// once, because a goroutine that holds a lease must not wait for another one to read pages. The caller keeps b
// open while it reads pages.
func openParquetFile(ctx context.Context, b Content, size int64, pool *resource.DecodePool) (*parquetFile, error) {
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
	}
	r := &footerReader{thriftReader: newThriftReader(nil), memory: newReservation(ctx, pool)}
	defer r.memory.Release()
	if !r.charge(int(length)) {
		return nil, r.err
	}
	r.b = make([]byte, length)
	if err := b.ReadAt(ctx, r.b, size-length); err != nil {
		return nil, corrupt(err)
	}
	var elements []schemaElement // the schema tree in preorder
	var byDuckDB bool
	f, jsonKeys := &parquetFile{r: b}, map[string]bool{}
	r.readStruct(func(id int64) {
		switch id {
		case 2:
			r.readList(func() {
				e := readSchemaElement(r.thriftReader)
				r.charge(schemaElementBytes + len(e.name))
				if elements = append(elements, e); len(elements) > maxSchemaElements {
					r.fail("schema has more than %d elements", maxSchemaElements)
				}
			})
		case 4:
			r.readList(func() { f.readRowGroup(r, size) })
		case 5:
			r.readList(func() {
				var key, value []byte
				readPair(r.thriftReader, func() { key = r.readBytes() }, func() { value = r.readBytes() })
				if string(value) == "JSON" && len(jsonKeys) < maxSchemaElements && r.charge(chunkEntryBytes+len(key)) {
					jsonKeys[string(key)] = true
				}
			})
		case 6:
			byDuckDB = bytes.HasPrefix(r.readBytes(), []byte("DuckDB"))
		}
	})
	for i := range elements {
		elements[i].logical.Infinities = byDuckDB
	}
	markJSON(elements, jsonKeys)
	root, leaves, err := buildSchema(elements)
	for _, chunks := range f.chunks {
		if len(chunks) != leaves && err == nil {
			r.fail("row group has %d columns, but the file has %d", len(chunks), leaves)
		}
	}
	f.Root, f.bytes = root, r.used-int(length)
	return f, cmp.Or(r.err, err)
}

// markJSON gives the logical type JSON to the string columns of an Iceberg export that hold JSON text.
// keys has the file's metadata keys with the value "JSON". The key of leaf column i is alluvium.type.i.
func markJSON(elements []schemaElement, keys map[string]bool) {
	for i, leaf := 0, 0; i < len(elements) && len(keys) > 0; i++ {
		if e := &elements[i]; e.physical != parquet.Types.Undefined {
			if e.logical.Kind == logicalText && keys[fmt.Sprint("alluvium.type.", leaf)] {
				e.logical.Kind = logicalJSON
			}
			leaf++
		}
	}
}

// readRowGroup reads a RowGroup whose chunks must lie within the first size bytes of the file.
func (f *parquetFile) readRowGroup(r *footerReader, size int64) {
	var chunks []columnChunk
	rows, total := int64(-1), int64(0)
	r.readStruct(func(id int64) {
		switch id {
		case 1:
			r.readList(func() {
				r.charge(chunkEntryBytes)
				c := readColumnChunk(r.thriftReader)
				// Also check the total size. Otherwise overlapping chunks could make the reader
				// load many times the file's size into memory.
				if c.start < 0 || c.size < 0 || c.size > size-c.start || c.size > size-total {
					r.fail("column chunk of %d bytes at offset %d does not fit in the file", c.size, c.start)
				}
				chunks, total = append(chunks, c), total+c.size
			})
		case 3:
			rows = r.readInt()
		}
	})
	if rows < 0 || rows > maxGroupRows-f.Rows {
		r.fail("invalid row group size of %d rows", rows)
	}
	r.charge(chunkEntryBytes)
	f.Rows, f.Groups, f.chunks = f.Rows+rows, append(f.Groups, rows), append(f.chunks, chunks)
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
