package decode

import (
	"strings"
)

// assignedValue is a JSON value that a column takes regardless of its path.
type assignedValue struct {
	to    *target
	value []byte // in typed JSON
}

// splitRow reads a row in which some members belong to columns by name. assign receives each member, and
// may append to d.assigned. The members that it keeps are read as an ordinary record.
func (d *jsonDecoder) splitRow(b []byte, i, depth int, assign func(key, value []byte) (keep bool)) int {
	rest := []byte{'{'}
	d.assigned = d.assigned[:0]
	end := d.Members(b, i, func(key, value []byte) bool {
		if assign(key, value) {
			rest = append(append(AppendQuoted(AppendComma(rest, len(rest) > 1), key), ':'), value...)
		}
		return !d.scope.canceled(len(d.targets)) // assign can search all columns
	})
	if end < 0 || d.rowValue(append(rest, '}'), 0, depth) < 0 {
		return -1
	}
	defer func(typed bool) { d.Typed = typed }(d.Typed)
	d.Typed = true
	for _, a := range d.assigned {
		switch root, t := d.root.at, a.to; {
		case t.at != root:
			return d.reject(t, "an exported row cannot be loaded into a column that unnests an array; use COPY")
		case t == root.unknownColumn && len(root.unknown) > 0 && a.value[0] != 'n':
			return d.reject(t, "the exported row has both a value for this column and fields that match no column")
		case d.field(a.value, 0, t, depth+1) < 0:
			return -1
		}
	}
	return end
}

// annotatedRow reads an exported row that begins with ndjson.AnnotationPrefix. The members that the
// annotation does not assign to a column are read as an ordinary record.
func (d *jsonDecoder) annotatedRow(b []byte, i, depth int) int {
	if !d.exported {
		return d.reject(wholeRecord, "the record is a row of an export; load it with alluvium ingest, or over HTTP with exported=true")
	}
	var annotation map[string][]byte
	return d.splitRow(b, i, depth, func(key, value []byte) (keep bool) {
		if annotation == nil {
			annotation = map[string][]byte{}
			d.Members(value, 0, func(column, note []byte) bool {
				annotation[string(column)] = note
				return true
			})
			return false
		}
		note, before := annotation[string(key)], len(d.assigned)
		if note == nil {
			return true
		}
		if len(note) == 0 {
			return false
		}
		if note[0] == '"' { // the value in PostgreSQL's text format
			value = append([]byte{tagCell}, note...)
			annotation[string(key)] = note[:0] // a duplicate key would only copy and convert the same value again
		}
		for _, t := range d.targets {
			if strings.TrimPrefix(t.name, nullProbePrefix) == string(key) { // the column or its null probe
				d.assigned = append(d.assigned, assignedValue{t, value})
			}
		}
		if keep = len(d.assigned) == before; keep {
			delete(annotation, string(key))
		}
		return keep
	})
}
