package transform

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	metaTimestamp = schema.MetaPrefix + "recordTimestamp"
	metaSize      = schema.MetaPrefix + "recordSerializedValueSize"
)

// recordPart extracts a record's key, a header or stream metadata.
type recordPart struct {
	to   *value
	fill *decode.Filler
	put  func(r *ingest.Record, f *decode.Filler) string
}

// positionMetadata lists the metadata fields that require metadata.populate.
var positionMetadata = map[string]func(*ingest.Metadata) string{
	"topic":          func(m *ingest.Metadata) string { return m.Topic },
	"partition":      func(m *ingest.Metadata) string { return m.Partition },
	"offset":         func(m *ingest.Metadata) string { return m.Offset },
	"sequenceNumber": func(m *ingest.Metadata) string { return m.Offset },
}

func (c *compiler) recordPart(f schema.Field, name string) *value {
	part := &recordPart{to: &value{name: f.Name, typ: f.Type, metadata: true}, fill: c.filler(f)}
	header, isHeader := strings.CutPrefix(name, schema.HeaderPrefix)
	place := positionMetadata[strings.TrimPrefix(name, schema.MetaPrefix)]
	switch {
	case name == schema.RecordKey:
		part.put = func(r *ingest.Record, f *decode.Filler) string { return putBytes(f, r.Key) }
	case name == metaTimestamp && f.Type.IsText():
		part.put = func(r *ingest.Record, f *decode.Filler) string { return f.Int(r.Timestamp / 1000) }
	case name == metaTimestamp:
		part.put = func(r *ingest.Record, f *decode.Filler) string { return f.Instant(r.Timestamp) }
	case name == metaSize:
		part.put = func(r *ingest.Record, f *decode.Filler) string { return f.Int(int64(len(r.Value))) }
	case isHeader:
		part.put = func(r *ingest.Record, f *decode.Filler) string { return putBytes(f, headerOf(r, header)) }
	default:
		part.put = func(r *ingest.Record, f *decode.Filler) string {
			if r.Meta == nil || place == nil {
				return f.Null()
			}
			return f.Text([]byte(place(r.Meta)))
		}
		if place == nil {
			c.p.ineffective = append(c.p.ineffective, fmt.Errorf("%s: unknown record metadata; valid names: %s, recordTimestamp and recordSerializedValueSize",
				name, strings.Join(slices.Sorted(maps.Keys(positionMetadata)), ", ")))
		}
	}
	if s := c.cfg.Stream; (isHeader || place != nil) && !s.Metadata {
		c.p.ineffective = append(c.p.ineffective, fmt.Errorf("%s: requires stream.%s.metadata.populate = true", name, s.Kind))
	}
	c.p.parts, c.p.levels[0].values = append(c.p.parts, part), append(c.p.levels[0].values, part.to)
	return part.to
}

// headerOf returns the last record header with the given name, or nil.
func headerOf(r *ingest.Record, name string) (value []byte) {
	if r.Meta != nil {
		for _, h := range r.Meta.Headers {
			if h.Key == name {
				value = h.Value
			}
		}
	}
	return value
}

func putBytes(f *decode.Filler, b []byte) string {
	switch {
	case b == nil:
		return f.Null()
	case f.AcceptsBinary():
		return f.Binary(b)
	}
	return f.Cell(b)
}

// read fills the part's column. Each row of a record gets a copy of the value, and the copies count as computed values.
func (r *recordPart) read(p *pipeline, records []ingest.Record) {
	r.fill.Reset()
	for from, to := 0, 0; from < len(p.origin); from = to {
		record := p.origin[from]
		for to < len(p.origin) && p.origin[to] == record {
			to++
		}
		if !r.fillRows(p, &records[record], from, to) {
			// A batch of several records is split instead, so this rejects only a record that is too large by itself.
			p.reject(record, r.to.name+": "+reasonRepeatedPart)
			for r.fill.Truncate(from); r.fill.Len() < to; {
				r.fill.AppendNull()
			}
		}
	}
	r.to.vec = r.fill.Finish()
}

var reasonRepeatedPart = fmt.Sprintf("the record's key and metadata exceed %d MB when they are copied into each of its rows", maxComputedBytes>>20)

// fillRows appends the value of a record for its rows [from, to). It returns false if the batch has become too large.
func (r *recordPart) fillRows(p *pipeline, record *ingest.Record, from, to int) bool {
	if p.computed > maxComputedBytes || p.refused {
		return false
	}
	before := r.fill.Bytes()
	for row := from; row < to; row++ {
		if reason := r.fill.Tolerate(r.put(record, r.fill)); reason != "" {
			r.fill.Null()
			p.fail(row, r.to, reason)
		}
		if row == from {
			size := (to - from) * (r.fill.Bytes() - before)
			if p.computed += size; p.computed > maxComputedBytes || !p.reserve(size) {
				return false
			}
		}
	}
	return true
}
