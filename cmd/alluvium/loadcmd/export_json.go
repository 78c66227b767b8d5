package loadcmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/ndjson"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// jsonWriter writes one object per line.
type jsonWriter struct {
	w    *bufio.Writer
	keys [][]byte // column names, preformatted as `"name":`
	// opening is the text before a row's first column.
	opening []byte
	// documents is true if the only column is a document column. Each line is then the document itself,
	// as such a table expects it in a load.
	documents bool
	line, buf []byte
	err       error // why a value of the current row cannot be written
}

func newJSON(w io.Writer, s *schema.Schema) *jsonWriter {
	j := &jsonWriter{w: bufio.NewWriterSize(w, 1<<16), documents: len(s.Fields) == 1 && s.DocumentColumn() != nil}
	for i := range s.Fields {
		j.keys = append(j.keys, append(decode.AppendQuoted(nil, []byte(s.Fields[i].Name)), ':'))
	}
	// A segment does not store paths, so any jsonb column may be the one for whole records or unknown fields.
	if j.opening = []byte("{"); slices.ContainsFunc(s.Fields, func(f schema.Field) bool { return f.Type == schema.JSONB }) {
		j.opening = fmt.Appendf(nil, "%s%strue},", ndjson.AnnotationPrefix, bytes.Join(j.keys, []byte("true,")))
	}
	return j
}

func (j *jsonWriter) block(cols []*column.Vector, rows int) error {
	for i := range rows {
		switch j.line = j.line[:0]; {
		case !j.documents:
			j.object(cols, i)
		case cols[0].IsNull(i):
			j.err = ndjson.ErrNotObject
		default:
			j.line, j.err = ndjson.AppendRecord(j.line, cols[0].Bytes(i))
		}
		if j.err != nil {
			return fmt.Errorf("%w as JSON: %w; use parquet or csv", errExportFormat, j.err)
		}
		j.line = append(j.line, '\n')
		if _, err := j.w.Write(j.line); err != nil {
			return err
		}
	}
	return nil
}

// object writes row i. It spells out NULLs, because a load gives an omitted column its default.
func (j *jsonWriter) object(cols []*column.Vector, i int) {
	j.line = append(j.line, j.opening...)
	for k, v := range cols {
		j.line = append(decode.AppendComma(j.line, k > 0), j.keys[k]...)
		if j.value(v, i); j.err != nil {
			j.err = fmt.Errorf("column %s %w", j.keys[k], j.err)
			return
		}
	}
	j.line = append(j.line, '}')
}

func (j *jsonWriter) value(v *column.Vector, i int) {
	if v.Kind() != schema.KindList || v.IsNull(i) {
		j.scalar(v, i)
		return
	}
	j.line = append(j.line, '[')
	for k := v.Offsets[i]; k < v.Offsets[i+1] && j.err == nil; k++ {
		if k > v.Offsets[i] {
			j.line = append(j.line, ',')
		}
		j.scalar(v.Elems, int(k))
	}
	j.line = append(j.line, ']')
}

func (j *jsonWriter) scalar(v *column.Vector, i int) {
	switch {
	case v.IsNull(i):
		j.line = append(j.line, "null"...)
	case (v.Type.ID == schema.TypeJSON || v.Type.ID == schema.TypeJSONB) && json.Valid(v.Bytes(i)):
		j.line, j.err = ndjson.AppendValue(j.line, v.Bytes(i))
	case isBareJSON(v, i):
		j.line = text(j.line, v, i)
	default:
		j.buf = text(j.buf[:0], v, i)
		j.line = decode.AppendQuoted(j.line, j.buf)
	}
}

// isBareJSON reports whether a value's text format is valid JSON without quoting.
func isBareJSON(v *column.Vector, i int) bool {
	switch v.Kind() {
	case schema.KindFloat32:
		return finite(float64(v.Float32s[i]))
	case schema.KindFloat64:
		return finite(v.Float64s[i])
	case schema.KindDecimal:
		return !v.Decimals[i].IsSpecial()
	case schema.KindBool:
		return true
	case schema.KindInt32, schema.KindInt64:
		return v.Type.IsNumeric()
	}
	return false
}

func finite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

func (j *jsonWriter) end() error { return j.w.Flush() }
