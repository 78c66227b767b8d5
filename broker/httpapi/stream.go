package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/columnar"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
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

// streamFormat negotiates the format from the Accept header. It returns nil for Pinot's JSON, which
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
		return nil, fmt.Errorf("unsupported response format %s; supported formats are application/json, %s", accepted, strings.Join(streamNames, ", "))
	}
	return best, nil
}

// jsonTypes lists the Accept values that select Pinot's JSON.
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

func (f *rowFormat) writer(w io.Writer, ctx *fn.Context, cols []plan.OutCol) (rowWriter, error) {
	switch f.mediaType {
	case "text/csv":
		return newCSVLines(w, ctx, cols, f.header)
	case "application/x-ndjson":
		return newJSONLines(w, ctx, cols), nil
	}
	named := make([]columnar.Column, len(cols))
	for i, c := range cols {
		named[i] = columnar.Column{Name: c.Name, Type: c.Type}
	}
	if f.mediaType == "application/vnd.apache.parquet" {
		p, err := columnar.NewParquet(w, named, groupRows)
		return columnarWriter{p}, err
	}
	return columnarWriter{columnar.NewArrow(w, named)}, nil
}

// groupRows is the number of rows per Parquet row group.
const groupRows = 1 << 17

// columnarWriter is an Arrow stream or a Parquet file.
type columnarWriter struct {
	w interface {
		Add(cols []*column.Vector, rows int) error
		Close() error
	}
}

func (c columnarWriter) add(b *column.Batch) error {
	cols := make([]*column.Vector, len(b.Cols))
	for i, v := range b.Cols {
		cols[i] = v.Flatten()
	}
	return c.w.Add(cols, b.N)
}

func (c columnarWriter) end() error { return c.w.Close() }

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
	c.buf = c.buf[:0]
	for i := range b.N {
		c.buf = c.rows.AppendRow(c.buf, b, i)
	}
	_, err := c.w.Write(c.buf)
	return err
}

func (c *csvLines) end() error { return nil }

// jsonLines writes an object per row.
type jsonLines struct {
	w     io.Writer
	ctx   *fn.Context
	names [][]byte // the text before each value: `{"a":`, `,"b":`
	buf   []byte
}

func newJSONLines(w io.Writer, ctx *fn.Context, cols []plan.OutCol) *jsonLines {
	j := &jsonLines{w: w, ctx: ctx}
	for i, c := range cols {
		name := []byte{','}
		if i == 0 {
			name[0] = '{'
		}
		j.names = append(j.names, append(appendString(name, c.Name), ':'))
	}
	return j
}

func (j *jsonLines) add(b *column.Batch) error {
	j.buf = j.buf[:0]
	for i := range b.N {
		for k, v := range b.Cols {
			j.buf = appendValue(append(j.buf, j.names[k]...), j.ctx, v, i)
		}
		if len(b.Cols) == 0 {
			j.buf = append(j.buf, '{')
		}
		j.buf = append(j.buf, '}', '\n')
	}
	_, err := j.w.Write(j.buf)
	return err
}

func (j *jsonLines) end() error { return nil }

// stream streams the rows of the last statement. An error before the first byte sets the HTTP
// status. A later error aborts the response, so that it cannot be mistaken for a complete one.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, req request, f *rowFormat) {
	out := &streamWriter{w: w, control: http.NewResponseController(w), start: time.Now()}
	err := h.streamRows(r.Context(), r, req, f, out)
	if err == nil {
		return
	}
	if cause := sqlerr.Cause(err); cause != "" {
		h.cfg.Logger.Error("internal error", "sql", h.cfg.Engine.LoggedSQL(req.SQL), "err", err, "cause", cause)
	}
	if !out.begun {
		w.Header().Del("Content-Type")
		doc := map[string]any{"code": statusOf(err), "error": errorText(withCaret(err, f.quotes(req.SQL))), "sqlstate": sqlerr.Code(err)}
		if at := errorPosition(err, f.quotes(req.SQL)); at > 0 {
			doc["position"] = at
		}
		writeJSON(w, statusOf(err), doc)
		return
	}
	panic(http.ErrAbortHandler)
}

// streamWriter writes a streaming response and tracks whether it has started.
type streamWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	start   time.Time
	begun   bool
}

func (s *streamWriter) elapsed() time.Duration { return time.Since(s.start) }

// writeTimeout bounds each write to a client.
const writeTimeout = time.Minute

func (s *streamWriter) Write(b []byte) (int, error) {
	s.begun = true
	s.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // best effort
	return s.w.Write(b)
}

func (h *Handler) streamRows(ctx context.Context, r *http.Request, req request, f *rowFormat, out *streamWriter) error {
	opts, err := parseOptions(req.QueryOptions)
	if err != nil {
		return err
	}
	s, err := h.open(r, 0)
	if err != nil {
		return err
	}
	defer s.Close()
	a := defaultOptions(r)
	// Do not replace NULLs with Pinot's default null values. Exports should keep NULLs, and Pinot
	// has no streaming formats to be compatible with.
	a.rules.Defaults = false
	if err := a.apply(s, opts); err != nil {
		return err
	}
	stmts, err := s.Parse(req.SQL)
	if err != nil {
		return err
	}
	if len(stmts) == 0 {
		return sqlerr.New(sqlerr.SyntaxError, "the statement is empty")
	}
	stmts = sql.WithTrailingOptions(stmts)
	if err := session.CheckRequest(stmts); err != nil {
		return err
	}
	for i := range stmts {
		s.BeginImplicit(&stmts[i], scopeOf(stmts))
		res, err := h.begin(ctx, s, &a, &stmts[i], req.Parameters)
		if err != nil {
			return err
		}
		commit := func() error {
			res.Close()
			return s.CommitImplicit(ctx)
		}
		switch {
		case i < len(stmts)-1:
			err = drain(res)
			for _, n := range res.Notices() {
				a.addNotice(n)
			}
		case f.mediaType == linesType:
			err = h.sendLines(out, res, &a, f.quotes(req.SQL), f.maxRows, !sqltree.StatementsReadOnly(stmts), commit)
		default:
			err = f.send(out, res, a.warnings, commit)
		}
		res.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func drain(res *session.Result) error {
	for {
		if b, err := res.Next(); err != nil || b == nil {
			return err
		}
	}
}

// send streams a result. It reads the first batch before writing anything, so that an early error
// can still set the HTTP status. After the last row it calls commit to commit the transaction, and
// completes the response only if that succeeds.
func (f *rowFormat) send(out *streamWriter, res *session.Result, warnings []string, commit func() error) error {
	first, err := res.Next()
	if err != nil {
		return err
	}
	h := out.w.Header()
	h.Set("Content-Type", f.mediaType)
	if id := res.QueryID(); id != "" {
		h.Set("Alluvium-Query-Id", id)
	}
	for _, w := range warnings {
		h.Add("Alluvium-Warning", w)
	}
	w, err := f.writer(out, res.FnContext(), res.Columns())
	if err != nil {
		return err
	}
	for b := first; b != nil; {
		if err = w.add(b); err != nil {
			return err
		}
		if b, err = res.Next(); err != nil {
			return err
		}
	}
	if err := res.Finish(); err != nil {
		return err
	}
	if st := res.Stats(); len(st.Missing) > 0 {
		return sqlerr.New(sqlerr.PartialResult, "partial result: missing %s", strings.Join(st.Missing, ", ")).
			WithHint("Streaming formats cannot return partial results. Request application/json instead.")
	}
	if st := res.Stats(); st.Snapshot != nil {
		// The snapshot that the query read is known only after the last row, when the headers have
		// already been sent, so it goes into an HTTP trailer.
		h.Set(http.TrailerPrefix+"Alluvium-Snapshot", st.Snapshot.String())
	}
	if err := commit(); err != nil {
		return err
	}
	return w.end()
}

// statusOf returns the HTTP status for err.
func statusOf(err error) int {
	var oe *optionError
	if errors.As(err, &oe) {
		return http.StatusBadRequest
	}
	switch code := sqlerr.Code(err); {
	case code == sqlerr.InsufficientPrivilege:
		return http.StatusForbidden
	case errors.Is(err, sqlerr.ErrQuota):
		return http.StatusTooManyRequests
	case code == sqlerr.QueryCanceled:
		return http.StatusRequestTimeout
	case strings.HasPrefix(code, "53"), strings.HasPrefix(code, "08"), strings.HasPrefix(code, "57"):
		return http.StatusServiceUnavailable
	case strings.HasPrefix(code, "XX"), strings.HasPrefix(code, "58"):
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}

// parameters converts the request's JSON parameters to the statement's parameter types.
func parameters(ctx *fn.Context, p *stmt.Prepared, given []json.RawMessage) ([]column.Value, error) {
	if len(given) != len(p.ParamTypes) {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "the statement requires %d parameters, but the request supplies %d", len(p.ParamTypes), len(given))
	}
	out := make([]column.Value, len(given))
	for i, raw := range given {
		t := p.ParamTypes[i]
		text := bytes.TrimSpace(raw)
		switch {
		case string(text) == "null":
			out[i] = column.NullValue(t)
			continue
		case len(text) > 0 && text[0] == '"':
			var s string
			if err := json.Unmarshal(text, &s); err != nil {
				return nil, &optionError{fmt.Sprintf("invalid value for parameter $%d: %v", i+1, err)}
			}
			text = []byte(s)
		case len(text) > 0 && text[0] == '[' && t.List:
			list, err := listText(text)
			if err != nil {
				return nil, &optionError{fmt.Sprintf("invalid value for parameter $%d: %v", i+1, err)}
			}
			text = list
		}
		v, err := textio.ParseText(ctx, text, t)
		if err != nil {
			return nil, sqlerr.New(sqlerr.Code(err), "invalid value for parameter $%d: %w", i+1, err)
		}
		out[i] = v
	}
	return out, nil
}

// listText converts a JSON array to a PostgreSQL array literal, for example [1,null] to {"1",NULL}.
func listText(raw []byte) ([]byte, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(raw, &items); err != nil {
		return nil, err
	}
	out := []byte{'{'}
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		if string(item) == "null" {
			out = append(out, "NULL"...)
			continue
		}
		if item[0] == '[' {
			part, err := listText(item)
			if err != nil {
				return nil, err
			}
			out = append(out, part...)
			continue
		}
		text, err := scalarText(item)
		if err != nil {
			return nil, errors.New("array elements must be strings, numbers, Booleans or null")
		}
		out = append(out, '"')
		for _, c := range []byte(text) {
			if c == '"' || c == '\\' {
				out = append(out, '\\')
			}
			out = append(out, c)
		}
		out = append(out, '"')
	}
	return append(out, '}'), nil
}

// readParameters parses the URL parameter "parameters" of a GET request, which is a JSON array.
func readParameters(text string) (out []json.RawMessage, err error) {
	if text == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return nil, errors.New(`"parameters" must be a JSON array: ` + strconv.Quote(text))
	}
	return out, nil
}
