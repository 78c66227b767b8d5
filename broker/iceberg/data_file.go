package iceberg

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"strconv"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"
	"github.com/apache/arrow/go/v17/parquet/file"
	pqmeta "github.com/apache/arrow/go/v17/parquet/metadata"
	pq "github.com/apache/arrow/go/v17/parquet/schema"

	"github.com/alluviumdb/alluvium/internal/column"
)

// dataFile is a data file's description in a manifest. The maps are keyed by field ID.
type dataFile struct {
	path         string
	spec         int32 // partition spec ID
	partition    []any // a value for each field of the spec: nil, bool, int64 or string
	rows, bytes  int64
	sizes        map[int32]int64 // compressed bytes per column
	values       map[int32]int64 // value count per column, including NULLs
	nulls        map[int32]int64
	lower, upper map[int32][]byte
	sort         int32
}

// rowFile writes a Parquet file with one row group and Iceberg field IDs.
type rowFile struct {
	layout *layout
	out    bytes.Buffer
	w      *file.Writer
	group  file.BufferedRowGroupWriter
	rows   int64
}

func newRowFile(l *layout) (*rowFile, error) {
	f := &rowFile{layout: l}
	fields := make(pq.FieldList, len(l.Schema.Fields))
	meta := pqmeta.NewKeyValueMetadata()
	for i, fld := range l.Schema.Fields {
		var err error
		if fields[i], err = fld.node(l.types[i]); err == nil && l.types[i].isJSON {
			// Iceberg has no JSON type. This entry gives a Parquet load the column's logical type.
			err = meta.Append("alluvium.type."+strconv.Itoa(i), "JSON")
		}
		if err != nil {
			return nil, err
		}
	}
	root, err := pq.NewGroupNode("table", parquet.Repetitions.Required, fields, -1)
	if err != nil {
		return nil, err
	}
	props := parquet.NewWriterProperties(parquet.WithCompression(compress.Codecs.Zstd), parquet.WithDictionaryDefault(true),
		parquet.WithMaxRowGroupLength(math.MaxInt32))
	f.w = file.NewParquetWriter(&f.out, root, file.WithWriterProps(props), file.WithWriteMetadata(meta))
	f.group = f.w.AppendBufferedRowGroup()
	return f, nil
}

// node returns the column's Parquet schema node.
func (fld *field) node(m typeMapping) (pq.Node, error) {
	optional := parquet.Repetitions.Optional
	if fld.Type.Element == 0 {
		return pq.NewPrimitiveNodeLogical(fld.Name, optional, m.logical, m.physical, m.length, fld.ID)
	}
	element, err := pq.NewPrimitiveNodeLogical("element", optional, m.logical, m.physical, m.length, fld.Type.Element)
	if err != nil {
		return nil, err
	}
	return pq.ListOfWithName(fld.Name, element, optional, fld.ID)
}

// add writes a batch whose vectors are flat (one value per row). The Parquet writer keeps
// references to their memory, so the caller must not reuse them.
func (f *rowFile) add(b *column.Batch) error {
	for i, v := range b.Cols {
		to, err := f.group.Column(i)
		if err == nil {
			err = f.layout.types[i].write(to, v)
		}
		if err != nil {
			return err
		}
	}
	f.rows += int64(b.N)
	return nil
}

// end closes the file and returns its manifest description. The description's path holds only the
// content hash. The caller uses the hash to find an identical existing file or to name a new one.
func (f *rowFile) end() (*dataFile, error) {
	// The file writer would close the row group too, but would discard the error.
	if err := errors.Join(f.group.Close(), f.w.Close()); err != nil {
		return nil, err
	}
	sum := sha256.Sum256(f.out.Bytes())
	d := &dataFile{
		path: hex.EncodeToString(sum[:16]), spec: f.layout.Spec.ID, rows: f.rows, bytes: int64(f.out.Len()), sort: f.layout.Sort,
		sizes: map[int32]int64{}, values: map[int32]int64{}, nulls: map[int32]int64{}, lower: map[int32][]byte{}, upper: map[int32][]byte{},
	}
	r, err := file.NewParquetReader(bytes.NewReader(f.out.Bytes()))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	group := r.MetaData().RowGroup(0)
	for i := range f.layout.Schema.Fields {
		c, err := group.ColumnChunk(i)
		if err == nil {
			err = d.describe(&f.layout.Schema.Fields[i], f.layout.types[i], c)
		}
		if err != nil {
			return nil, err
		}
	}
	return d, nil
}

// describe copies a column's statistics from the Parquet footer. Lists get only a size.
func (d *dataFile) describe(fld *field, m typeMapping, chunk *pqmeta.ColumnChunkMetaData) error {
	if fld.Type.Element > 0 {
		d.sizes[fld.Type.Element] = chunk.TotalCompressedSize()
		return nil
	}
	d.sizes[fld.ID], d.values[fld.ID] = chunk.TotalCompressedSize(), chunk.NumValues()
	s, err := chunk.Statistics()
	if err != nil || s == nil {
		return err
	}
	d.nulls[fld.ID] = s.NullCount()
	if !s.HasMinMax() {
		return nil
	}
	d.lower[fld.ID] = m.bound(signedZero(m, s.EncodeMin(), true), false)
	if up := m.bound(signedZero(m, s.EncodeMax(), false), true); len(up) > 0 { // a maximum that the footer omits reads as empty
		d.upper[fld.ID] = up
	}
	return nil
}

// signedZero turns a floating-point zero into -0 for a lower bound and +0 for an upper bound.
func signedZero(m typeMapping, b []byte, lower bool) []byte {
	negative := uint64(0)
	if lower {
		negative = 1
	}
	switch {
	case m.name == "float" && math.Float32frombits(binary.LittleEndian.Uint32(b)) == 0:
		return binary.LittleEndian.AppendUint32(nil, uint32(negative)<<31)
	case m.name == "double" && math.Float64frombits(binary.LittleEndian.Uint64(b)) == 0:
		return binary.LittleEndian.AppendUint64(nil, negative<<63)
	}
	return b
}
