package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/ndjson"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/columnar"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// rowFormat is a streaming response format with its media type parameters.
type rowFormat struct {
	mediaType string
	// header is true if CSV output starts with the column names.
	header bool
	// maxRows limits linesType responses; 0 means no limit.
	maxRows int64
	// hideSQL keeps the statement out of errors, for readers who may not see it.
	hideSQL bool
}

// quotes returns the SQL text that errors may quote, which is "" if hideSQL is set.
func (f *rowFormat) quotes(sql string) string {
	if f.hideSQL {
		return ""
	}
	return sql
}

// streamTypes maps the accepted streaming media types to their canonical form.
var streamTypes = map[string]string{
	"application/x-ndjson": "application/x-ndjson", "application/jsonl": "application/x-ndjson", "application/json-lines": "application/x-ndjson",
	"text/csv":                            "text/csv",
	"application/vnd.apache.arrow.stream": "application/vnd.apache.arrow.stream",
	"application/vnd.apache.parquet":      "application/vnd.apache.parquet",
	linesType:                             linesType,
}

// streamFormat negotiates the format from the Accept header. It returns nil for the route's JSON, which
// is the default, and an error if no format is acceptable.
func streamFormat(r *http.Request) (*rowFormat, error) {
	accepted := strings.Join(r.Header.Values("Accept"), ",")
	if accepted == "" || accepted == "*/*" || accepted == "application/json" {
		return nil, nil
	}
	var best *rowFormat
	found, most := false, 0.0
	for _, one := range strings.Split(accepted, ",") {
		name, params, err := mime.ParseMediaType(one)
		if err != nil {
			continue
		}
		t, q := streamTypes[name], weight(params)
		if t == "" && !jsonTypes[name] || q <= most {
			continue
		}
		found, most, best = true, q, nil
		if t != "" {
			best = &rowFormat{mediaType: t, header: params["header"] != "absent", maxRows: rowLimit(params), hideSQL: params["statement"] == "hidden"}
		}
	}
	if !found {
		return nil, &statusError{http.StatusNotAcceptable,
			fmt.Sprintf("unsupported response format %s; supported formats are application/json, %s", accepted, strings.Join(streamNames, ", "))}
	}
	// An HTTP/1.0 response ends when the connection closes, even if it is aborted. linesType has a last
	// line that marks its end.
	if best != nil && best.mediaType != linesType && (!r.ProtoAtLeast(1, 1) || r.Header.Get(api.UnchunkedHeader) != "") {
		return nil, &statusError{http.StatusHTTPVersionNotSupported,
			"streaming formats require HTTP/1.1, because with HTTP/1.0 a truncated result looks complete; check the HTTP version that your proxy uses"}
	}
	return best, nil
}

// jsonTypes lists the Accept values that select the route's JSON.
var jsonTypes = map[string]bool{"application/json": true, "application/*": true, "*/*": true}

// streamNames lists the streaming formats that error messages advertise.
var streamNames = []string{"application/x-ndjson", "text/csv", "application/vnd.apache.arrow.stream", "application/vnd.apache.parquet"}

// weight returns a media type's q value, which defaults to 1.
func weight(params map[string]string) float64 {
	q, err := strconv.ParseFloat(params["q"], 64)
	if err != nil {
		return 1
	}
	return q
}

// rowWriter encodes rows in a streaming format.
type rowWriter interface {
	add(b *column.Batch) error
	end() error
}

func (f *rowFormat) writer(w io.Writer, res *session.Result) (rowWriter, error) {
	ctx, cols := res.FnContext(), res.Columns()
	switch f.mediaType {
	case "text/csv":
		return newCSVLines(w, ctx, cols, f.header)
	case "application/x-ndjson":
		return newJSONLines(w, ctx, cols, res.WholeTable()), nil
	}
	named := make([]columnar.Column, len(cols))
	for i, c := range cols {
		named[i] = columnar.Column{Name: c.Name, Type: c.Type}
	}
	if f.mediaType == "application/vnd.apache.parquet" {
		p, err := columnar.NewParquet(w, named, groupRows)
		return &columnarWriter{w: &rowGroups{ParquetWriter: p, memory: ctx.Memory}, memory: ctx.Memory}, err
	}
	return &columnarWriter{w: columnar.NewArrow(w, named), memory: ctx.Memory}, nil
}

// groupRows and groupBytes limit a Parquet row group, which is buffered until it is complete.
const groupRows, groupBytes = 1 << 17, 32 << 20

// columnWriterBytes estimates the dictionary and the page buffers of one column of a Parquet file.
const columnWriterBytes = 128 << 10

// rowGroups ends the row groups of a Parquet file by their uncompressed size, and charges the
// statement for the largest one and for the footer.
type rowGroups struct {
	*columnar.ParquetWriter
	memory   *resource.Account
	charge   *resource.Charge
	buffered int64 // at least the bytes of the current row group
}

func (g *rowGroups) Add(cols []*column.Vector, rows int) (err error) {
	for _, v := range cols {
		g.buffered += int64(fn.TextBytes(v, 0, rows))
	}
	if more := g.buffered + g.FooterBytes() + int64(len(cols))*columnWriterBytes - g.charge.Total(); more > 0 {
		if g.charge, err = g.memory.Charge(g.charge, resource.Growth{Added: more}); err != nil {
			return err
		}
	}
	if g.buffered < groupBytes && !g.memory.UnderPressure(g.buffered) {
		return g.ParquetWriter.Add(cols, rows)
	}
	g.buffered = 0
	return g.Group(cols, rows)
}

// columnarWriter is an Arrow stream or a Parquet file.
type columnarWriter struct {
	w interface {
		Add(cols []*column.Vector, rows int) error
		Close() error
	}
	memory  *resource.Account
	buffers resource.Buffers
}

func (c *columnarWriter) add(b *column.Batch) error {
	var size int64
	for _, v := range b.Cols {
		size += int64(fn.TextBytes(v, 0, b.N))
	}
	if err := c.buffers.Cover(c.memory, size); err != nil {
		return err
	}
	cols := make([]*column.Vector, len(b.Cols))
	for i, v := range b.Cols {
		cols[i] = v.Flatten()
	}
	return c.w.Add(cols, b.N)
}

func (c *columnarWriter) end() error { return c.w.Close() }

// csvLines writes CSV as COPY does: NULL is an empty field, and an empty string is "".
type csvLines struct {
	w    io.Writer
	rows *bulk.CopyWriter
	buf  []byte
}

func newCSVLines(w io.Writer, ctx *fn.Context, cols []plan.OutCol, header bool) (*csvLines, error) {
	o := &bulk.Options{Format: "csv", Delimiter: ',', Quote: '"', Escape: '"'}
	c := &csvLines{w: w, rows: bulk.NewCopyWriter(o, ctx, cols)}
	if !header {
		return c, nil
	}
	_, err := w.Write(o.AppendHeader(nil, cols))
	return c, err
}

func (c *csvLines) add(b *column.Batch) error {
	return writeRows(c.w, &c.buf, b.N, func(dst []byte, i int) []byte { return c.rows.AppendRow(dst, b, i) })
}

// writeRows writes n rows, which appendRow encodes. It uses *buf for about rowBlockBytes at a time,
// because the buffer is not charged and a client that does not read keeps it in memory.
func writeRows(w io.Writer, buf *[]byte, n int, appendRow func(dst []byte, i int) []byte) (err error) {
	defer sqlerr.RecoverAbort(&err)
	for i := 0; i < n && err == nil; i++ {
		if *buf = appendRow(*buf, i); len(*buf) >= rowBlockBytes || i == n-1 {
			_, err = w.Write(*buf)
			*buf = (*buf)[:0]
		}
	}
	if cap(*buf) > 4*rowBlockBytes {
		*buf = nil
	}
	return err
}

func (c *csvLines) end() error { return nil }

// jsonLines writes an object per row. A row that ingestion would misread begins with an annotation.
type jsonLines struct {
	w      io.Writer
	ctx    *fn.Context
	names  [][]byte // the text before each value: `"a":`
	mapped []bool   // true for the columns that ingestion does not read from the field of their name
	buf    []byte
}

// newJSONLines returns a writer for a result. table is nil unless the result has all columns of a table.
func newJSONLines(w io.Writer, ctx *fn.Context, cols []plan.OutCol, table *schema.Table) *jsonLines {
	j := &jsonLines{w: w, ctx: ctx, names: memberNames(cols)}
	var ingested *schema.Schema
	if table != nil {
		ingested = table.WithDocumentPath(table.Schema)
	}
	for _, c := range cols {
		j.mapped = append(j.mapped, ingested != nil && ingested.Fields[table.Schema.Index(c.Name)].Path != "")
	}
	return j
}

func (j *jsonLines) add(b *column.Batch) error {
	return writeRows(j.w, &j.buf, b.N, func(dst []byte, i int) []byte {
		return append(appendMembers(j.beginRow(dst, b, i), j.ctx, j.names, b, i), '}', '\n')
	})
}

// memberNames returns the text before each column's value in a JSON object.
func memberNames(cols []plan.OutCol) [][]byte {
	names := make([][]byte, len(cols))
	for k, c := range cols {
		names[k] = append(appendString(nil, c.Name), ':')
	}
	return names
}

// appendMembers appends row i as a JSON object without its braces.
func appendMembers(dst []byte, ctx *fn.Context, names [][]byte, b *column.Batch, i int) []byte {
	for k, v := range b.Cols {
		if k > 0 {
			dst = append(dst, ',')
		}
		dst = appendExact(append(dst, names[k]...), ctx, v, i)
	}
	return dst
}

// beginRow appends the text before the first column of row i.
func (j *jsonLines) beginRow(dst []byte, b *column.Batch, i int) []byte {
	before, after := ndjson.AnnotationPrefix, "{"
	for k, v := range b.Cols {
		switch {
		case !loadsUnchanged(v, i):
			dst = appendString(append(append(dst, before...), j.names[k]...), textio.FormatText(nil, nil, v, i))
		case j.mapped[k]:
			dst = append(append(append(dst, before...), j.names[k]...), "true"...)
		default:
			continue
		}
		before, after = ",", "},"
	}
	return append(dst, after...)
}

// loadsUnchanged reports whether ingestion reads the output of appendExact as the same value.
func loadsUnchanged(v *column.Vector, i int) bool {
	if v.IsNull(i) {
		return true
	}
	if v.Const {
		i = 0
	}
	if v.Kind() == schema.KindList {
		for k := v.Offsets[i]; k < v.Offsets[i+1]; k++ {
			if !loadsUnchanged(v.Elems, int(k)) {
				return false
			}
		}
		return true
	}
	return v.Type.ID != schema.TypeJSON && v.Type.ID != schema.TypeJSONB || json.Valid(v.Bytes(i)) && ndjson.LoadsUnchanged(v.Bytes(i))
}

// appendExact is like appendValue, except for the types that Pinot's JSON shortens or makes ambiguous.
func appendExact(dst []byte, ctx *fn.Context, v *column.Vector, i int) []byte {
	if v.IsNull(i) {
		return append(dst, "null"...)
	}
	if v.Const {
		i = 0
	}
	switch id := v.Type.ID; {
	case v.Kind() == schema.KindList:
		return appendList(dst, ctx, v, i, appendExact)
	case id == schema.TypeTimestamp, id == schema.TypeTimestampTZ:
		return appendTimestamp(dst, ctx, v, i)
	case id == schema.TypeBytea, id == schema.TypeDate: // regardless of bytea_output and DateStyle
		return appendString(dst, textio.FormatText(nil, nil, v, i))
	case (id == schema.TypeJSON || id == schema.TypeJSONB) && json.Valid(v.Bytes(i)):
		return append(dst, lineBreaks.Replace(string(v.Bytes(i)))...)
	}
	return appendValue(dst, ctx, v, i)
}

// lineBreaks keeps the whitespace of a json value from ending the line.
var lineBreaks = strings.NewReplacer("\n", " ", "\r", " ")

func (j *jsonLines) end() error { return nil }
