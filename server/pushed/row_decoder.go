package pushed

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// decoderSpec holds everything that a rowDecoder depends on. See Decode for the fields.
type decoderSpec struct {
	table  *schema.Table
	input  *schema.Schema
	probed []int
	format string
	header string            // CSV header line
	row    *ingest.ValueType // columns of CSV or Arrow input
}

// rowDecoder decodes records into the input columns, followed by null probes: extra columns that
// distinguish an explicit null from a missing field.
type rowDecoder struct {
	ingest.Decoder
	decoderSpec
	// probes holds, for each column in decoderSpec.probed, the index of the extra column that flags
	// its explicit nulls, or -1.
	probes []int
	// storesRecords is true if a column takes each whole record.
	storesRecords bool
}

// maxPooledBody is the largest request whose decoder, with its buffers, is reused.
const maxPooledBody = 16 << 10

// decoderPools holds idle decoders by table ID. Compiling a decoder and its transforms costs far
// more than decoding one row.
var decoderPools [64]sync.Pool

func (s *decoderSpec) pool() *sync.Pool { return &decoderPools[s.table.ID%uint32(len(decoderPools))] }

// acquireDecoder reuses or compiles a decoder. Table definitions are immutable, so equal pointers
// imply the same config. The header implies spec.row, because decoders for Arrow are never pooled.
func acquireDecoder(spec decoderSpec) (*rowDecoder, error) {
	if d, ok := spec.pool().Get().(*rowDecoder); ok && d.table == spec.table && d.format == spec.format && d.header == spec.header &&
		slices.Equal(d.input.Fields, spec.input.Fields) && slices.Equal(d.probed, spec.probed) {
		return d, nil
	}
	return newRowDecoder(spec)
}

func (d *rowDecoder) release() {
	d.pool().Put(d)
}

func newRowDecoder(spec decoderSpec) (_ *rowDecoder, err error) {
	t, cfg, read := spec.table, *spec.table.Config, *spec.input
	cfg.Stream, cfg.Ingestion.Privacy = &schema.StreamConfig{Decoder: "json"}, nil
	read.Fields = slices.Clone(read.Fields)
	switch spec.format {
	case "csv":
		if err := read.CheckCSV(); err != nil {
			return nil, err
		}
		cfg.Stream.Decoder, cfg.Stream.Format = "csv", schema.RecordFormat{Header: spec.header, Delimiter: ',', Quote: '"'}
	case "json", "ndjson", "exported", "firehose":
		read = *t.WithDocumentPath(&read)
	}
	read = *decode.WithOwnColumns(&read, spec.row)
	d := &rowDecoder{decoderSpec: spec}
	d.storesRecords = slices.ContainsFunc(read.Fields, func(f schema.Field) bool { return f.Path == schema.WholeRecordPath })
	for _, i := range spec.probed {
		d.probes = append(d.probes, addProbe(&read, &read.Fields[i]))
	}
	if read.UnknownFieldsColumn() >= 0 {
		// A record field that matches a table column outside the input must not be stored as an
		// unknown field, which would bypass that column's privacy rule and privileges. Add a null
		// probe for each such column, so that the field counts as matched.
		for _, f := range t.Schema.Fields {
			if read.Index(f.Name) < 0 {
				// Cut the path before any array wildcard, because unnesting the array would add
				// rows.
				f.Path, _, _ = strings.Cut(f.Path, "[*]")
				addProbe(&read, &f)
			}
		}
	}
	opt := transform.Options(t)
	// Do not require a time in each record, because the time column can have a default.
	opt.TimeColumn, opt.MaxRecordBytes = "", cmp.Or(opt.MaxRecordBytes, maxRecordBytes)
	opt.Exported = spec.format == "exported"
	d.Decoder, err = transform.NewDecoder(&cfg, &read, opt)
	return d, err
}

// addProbe appends a null probe for f to s: a column that is true where the record has an explicit
// null for f. It returns the probe's index, or -1 if f does not read a field of the record.
func addProbe(s *schema.Schema, f *schema.Field) int {
	keys, _ := decode.OuterKeys(f) // The decoder reports an invalid path.
	if len(keys) == 0 || schema.IsRecordPart(keys[0]) || f.FromArrival || f.Path == schema.UnknownFieldsPath {
		return -1
	}
	s.Fields = append(s.Fields, decode.NullProbe(f))
	return len(s.Fields) - 1
}

// splitProbes separates a decoded batch into the input columns and the probes.
func (d *rowDecoder) splitProbes(b *column.Batch) (rows *column.Batch, nulls []*column.Vector) {
	nulls = make([]*column.Vector, len(d.probes))
	for k, i := range d.probes {
		if i >= 0 {
			nulls[k] = b.Cols[i]
		}
	}
	return &column.Batch{N: b.N, Cols: b.Cols[:len(d.input.Fields)]}, nulls
}
