package decode

import (
	"slices"
	"strings"
)

// annotatedValue is the JSON value for a column that an annotation names.
type annotatedValue struct {
	column string
	value  []byte
	isText bool // value is a string in PostgreSQL's text format
}

// annotatedRow reads an exported row that begins with ndjson.AnnotationPrefix. The members that the
// annotation does not assign to a column are read as an ordinary record.
func (d *jsonDecoder) annotatedRow(b []byte, i, depth int) int {
	if !d.exported {
		return d.reject(wholeRecord, "the record is a row of an export; load it with alluvium ingest, or over HTTP with exported=true")
	}
	var annotation map[string][]byte
	var values []annotatedValue
	rest := []byte{'{'}
	end := d.Members(b, i, func(key, value []byte) bool {
		switch note := annotation[string(key)]; {
		case annotation == nil:
			annotation = map[string][]byte{}
			d.Members(value, 0, func(column, note []byte) bool {
				annotation[string(column)] = note
				return true
			})
		case note == nil || !slices.ContainsFunc(d.targets, func(t *target) bool { return t.belongsTo(string(key)) }):
			rest = append(append(AppendQuoted(AppendComma(rest, len(rest) > 1), key), ':'), value...)
		case note[0] == '"':
			values = append(values, annotatedValue{string(key), note, true})
		default:
			values = append(values, annotatedValue{string(key), value, false})
		}
		return true
	})
	if end < 0 || d.rowValue(append(rest, '}'), 0, depth) < 0 {
		return -1
	}
	for _, v := range values {
		for _, t := range d.targets {
			if t.belongsTo(v.column) && d.putAnnotated(t, v, depth+1) < 0 {
				return -1
			}
		}
	}
	return end
}

// belongsTo reports whether t fills the named column or its null probe.
func (t *target) belongsTo(column string) bool {
	return strings.TrimPrefix(t.name, nullProbePrefix) == column
}

// putAnnotated replaces t's value for the current row. It returns -1 if the record must be rejected.
func (d *jsonDecoder) putAnnotated(t *target, v annotatedValue, depth int) int {
	switch root := d.root.at; {
	case t.at != root:
		return d.reject(t, "an exported row cannot be loaded into a column that unnests an array; use COPY")
	case t == root.unknownColumn && len(root.unknown) > 0 && v.value[0] != 'n':
		return d.reject(t, "the exported row has both a value for this column and fields that match no column")
	case v.isText:
		d.Typed, v.value = true, append([]byte{tagCell}, v.value...)
		defer func() { d.Typed = false }()
	}
	return d.field(v.value, 0, t, depth)
}
