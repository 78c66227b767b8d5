package transform

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// appliesTombstones reports whether a record without a value must delete its key from a table.
func appliesTombstones(cfg *schema.TableConfig) bool {
	s := cfg.Stream
	return (cfg.Upsert != nil || cfg.Temporal != nil) && (s.Kind == "kafka" || cfg.ReadsChanges()) && !s.Format.CloudWatchLogs
}

// tombstoneDecoder adds a row that deletes a key for each record that has nothing but that key: a Kafka
// tombstone, or a delete event without a row. If it cannot, it rejects the record.
type tombstoneDecoder struct {
	dec ingest.Decoder
	// unsupported is why the table cannot apply tombstones. If it is set, the fields below are not.
	unsupported string

	fields     []schema.Field
	key        []int // columns of the primary key
	deleted    int   // the delete column of an upsert table, or the operation column of a temporal table
	deletion   column.Value
	time       int // the column that gets the time of the deletion, or -1
	timeFiller *decode.Filler

	keys *keyParser
	// keyDecoder decodes a record key as if it were a value, so that the key columns get the same paths,
	// transforms and privacy rules as in other rows.
	keyDecoder ingest.Decoder
	keyRow     ingest.Decoded
}

func newTombstoneDecoder(dec ingest.Decoder, cfg *schema.TableConfig, s *schema.Schema, opt decode.Options) (_ ingest.Decoder, err error) {
	d := &tombstoneDecoder{dec: dec, fields: s.Fields, deleted: s.Index(cfg.TombstoneColumn()), deletion: column.BoolValue(true), time: s.Index(cfg.TimeColumn)}
	keyNames := s.PrimaryKey
	if x := cfg.Temporal; x != nil {
		keyNames, d.deleted, d.deletion = x.Key, s.IndexID(schema.OpColumnID), column.IntValue(schema.Int32, int64(schema.OpDelete))
		if !x.SystemOnly() {
			d.time = s.Index(x.ValidFrom)
		}
	} else if cfg.Upsert.ComparedBy(cfg.TimeColumn) {
		d.time = -1 // without a comparison value, the row is deleted whatever its time
	}
	if d.time >= 0 && s.Fields[d.time].Format.Kind == schema.FormatSimpleDate {
		d.time = -1
	}
	unnests := func(f schema.Field) bool { return strings.Contains(f.Path, "[*]") }
	switch c := cfg.Ingestion.Complex; {
	case d.deleted < 0:
		d.unsupported = "deleting a key requires the table option deleted_by, which names a boolean column"
	case c != nil && len(c.Unnest) > 0 || slices.ContainsFunc(s.Fields, unnests):
		d.unsupported = "a record without a value cannot delete from a table that unnests arrays into rows"
	case cfg.Temporal != nil && !cfg.Temporal.SystemOnly() && !cfg.ReadsChanges():
		d.unsupported = "a record without a value has no valid time; send a DELETE operation with a period instead"
	}
	if d.unsupported != "" {
		return d, nil
	}
	for _, name := range keyNames {
		d.key = append(d.key, s.Index(name))
	}
	if d.time >= 0 {
		if d.timeFiller, err = decode.NewFiller(&s.Fields[d.time], decode.Options{}); err != nil {
			return nil, err
		}
	}
	opt.Format, opt.Avro = schema.RecordFormat{Registry: opt.Format.Registry, Glue: opt.Format.Glue}, schema.AvroResolution{}
	if d.keys, err = newKeyParser(s, d.key, opt.Format); err != nil {
		return nil, err
	}
	d.keyDecoder, err = newKeyDecoder(*cfg, *s, d.key, opt)
	return d, err
}

// newKeyDecoder returns a decoder of JSON and of registry formats that requires the key columns and no others.
func newKeyDecoder(cfg schema.TableConfig, s schema.Schema, key []int, opt decode.Options) (ingest.Decoder, error) {
	s.Fields = slices.Clone(s.Fields)
	for i := range s.Fields {
		s.Fields[i].NotNull = slices.Contains(key, i)
	}
	stream := *cfg.Stream
	if !cfg.ReadsChanges() {
		stream.Decoder = "json"
	}
	cfg.Stream, cfg.Ingestion.Filter = &stream, ""
	opt.TimeColumn, opt.FillDefault, opt.DefaultsOmitted, opt.Runs, opt.Unknown = "", nil, nil, false, nil
	return newRecordDecoder(&cfg, &s, opt)
}

// Decode implements ingest.Decoder.
func (d *tombstoneDecoder) Decode(records []ingest.Record, out *ingest.Decoded) {
	if d.dec.Decode(records, out); out.TooLarge || out.RecordRows == nil {
		return
	}
	var cols []*column.Vector // a copy of the rows before the last deletion, and the deletions
	var rejected []ingest.Rejected
	decoded, copied, isKeyOnly := 0, 0, make([]bool, len(records))
	for i := range records {
		at := records[i].Timestamp
		if isKeyOnly[i] = records[i].Value == nil && records[i].RejectReason == ""; out.Changes != nil {
			at, isKeyOnly[i] = out.Changes[i].Time, out.Changes[i].KeyOnly
		}
		if decoded += int(out.RecordRows[i]); !isKeyOnly[i] {
			continue
		}
		if reason := d.decodeKey(&records[i]); reason != "" {
			rejected = append(rejected, ingest.Rejected{Record: i, Reason: reason})
		} else if d.keyRow.Rows.N > 0 { // there is no row if the key belongs to an erased data subject
			cols, copied = d.copyRows(cols, out, copied, decoded), decoded
			d.appendDeletion(cols, at)
			out.RecordRows[i] = 1
		}
	}
	out.Rejected = append(slices.DeleteFunc(out.Rejected, func(r ingest.Rejected) bool { return isKeyOnly[r.Record] }), rejected...)
	slices.SortFunc(out.Rejected, func(a, b ingest.Rejected) int { return a.Record - b.Record })
	if cols == nil {
		return
	}
	cols = d.copyRows(cols, out, copied, decoded)
	for _, v := range cols {
		decode.NormalizeNulls(v)
	}
	out.Rows, out.Runs = column.Batch{N: cols[0].N, Cols: cols}, nil
}

// decodeKey decodes the key of r into d.keyRow. It returns a rejection reason, or "" on success.
func (d *tombstoneDecoder) decodeKey(r *ingest.Record) string {
	if d.unsupported != "" {
		return d.unsupported
	}
	key, reason := d.keys.asValue(r)
	if reason == "" {
		if d.keyDecoder.Decode([]ingest.Record{key}, &d.keyRow); d.keyRow.TooLarge {
			return "the memory for the key was refused" // the caller discards the batch
		}
		if len(d.keyRow.Rejected) == 0 {
			return ""
		}
		reason = d.keyRow.Rejected[0].Reason
	}
	return "cannot determine the key to delete: " + reason
}

// copyRows appends the rows [from, to) of out to cols, which it creates if they are nil.
func (d *tombstoneDecoder) copyRows(cols []*column.Vector, out *ingest.Decoded, from, to int) []*column.Vector {
	for i := len(cols); i < len(d.fields); i++ {
		cols = append(cols, column.New(d.fields[i].Type, len(out.RecordRows)))
	}
	for i, v := range cols {
		v.Extend(out.Column(i).Flatten(from, to))
	}
	return cols
}

// appendDeletion appends a row that deletes the key in d.keyRow at the given time, in µs since 1970.
func (d *tombstoneDecoder) appendDeletion(cols []*column.Vector, at int64) {
	if d.time >= 0 {
		d.timeFiller.Reset()
	}
	for i, v := range cols {
		switch {
		case slices.Contains(d.key, i):
			v.AppendFrom(d.keyRow.Rows.Cols[i], 0)
		case i == d.deleted:
			v.Append(d.deletion)
		case i == d.time && d.timeFiller.Instant(at) == "":
			v.AppendFrom(d.timeFiller.Finish(), 0)
		default:
			v.AppendNull()
		}
	}
}
