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
	"github.com/alluviumdb/alluvium/query/sql"
)

// rowFormat is a form in which rows are streamed: while they are made, without end.
type rowFormat struct {
	mediaType string
	// header tells whether CSV begins with the names of the columns.
	header bool
	// most bounds the rows of linesType, 0 does not.
	most int64
	// quiet tells that errors must not quote the statement, which who reads the answer may not know.
	quiet bool
}

// quotes returns what errors may quote of a statement.
func (f *rowFormat) quotes(sql string) string {
	if f.quiet {
		return ""
	}
	return sql
}

// Media types of streams. The first of each kind is what an answer is labelled with.
var streamTypes = map[string]string{
	"application/x-ndjson": "application/x-ndjson", "application/jsonl": "application/x-ndjson", "application/json-lines": "application/x-ndjson",
	"text/csv":                            "text/csv",
	"application/vnd.apache.arrow.stream": "application/vnd.apache.arrow.stream",
	"application/vnd.apache.parquet":      "application/vnd.apache.parquet",
	linesType:                             linesType,
}

// streamFormat returns the form that a request accepts most; nil if that is JSON as Pinot has
// it, which every answer is in that no header asks to be otherwise. It fails if there is none
// in which an answer can be.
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
			best = &rowFormat{mediaType: t, header: params["header"] != "absent", most: mostRows(params), quiet: params["statement"] == "hidden"}
		}
	}
	if !found {
		return nil, fmt.Errorf("unsupported response format %s; supported formats are application/json, %s", accepted, strings.Join(streamNames, ", "))
	}
	return best, nil
}

// jsonTypes are what a client accepts that takes JSON as Pinot has it.
var jsonTypes = map[string]bool{"application/json": true, "application/*": true, "*/*": true}

// streamNames are the media types of streams that people ask for.
var streamNames = []string{"application/x-ndjson", "text/csv", "application/vnd.apache.arrow.stream", "application/vnd.apache.parquet"}

// weight is how much a client wants a media type: 1 unless it says less.
func weight(params map[string]string) float64 {
	q, err := strconv.ParseFloat(params["q"], 64)
	if err != nil {
		return 1
	}
	return q
}

// rowWriter writes the rows of an answer in a format.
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

// groupRows is the number of rows of a row group of Parquet.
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

// csvLines writes CSV as COPY does: NULL is nothing, an empty text is "".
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
	names [][]byte // `{"a":`, `,"b":`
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

// stream answers with the rows of the last statement as they come. An error before the
// first of them has a status of its own; later it breaks the answer off, so that no client
// takes a part for the whole.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, req request, f *rowFormat) {
	out := &streamed{w: w, control: http.NewResponseController(w), start: time.Now()}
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
		if at := placeOf(err, f.quotes(req.SQL)); at > 0 {
			doc["position"] = at
		}
		writeJSON(w, statusOf(err), doc)
		return
	}
	panic(http.ErrAbortHandler)
}

// streamed is an answer under way.
type streamed struct {
	w       http.ResponseWriter
	control *http.ResponseController
	start   time.Time
	begun   bool
}

func (s *streamed) passed() time.Duration { return time.Since(s.start) }

// writeTime is how long a client may read nothing.
const writeTime = time.Minute

func (s *streamed) Write(b []byte) (int, error) {
	s.begun = true
	s.control.SetWriteDeadline(time.Now().Add(writeTime)) // where it is not supported there is none
	return s.w.Write(b)
}

func (h *Handler) streamRows(ctx context.Context, r *http.Request, req request, f *rowFormat, out *streamed) error {
	opts, err := parseOptions(req.QueryOptions)
	if err != nil {
		return err
	}
	s, err := h.open(r, 0)
	if err != nil {
		return err
	}
	defer s.Close()
	a := appliedAt(r)
	a.rules.Defaults = false // Pinot has no such answers, and a file should have what is stored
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
	stmts = sql.WithOptionsBehind(stmts)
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
			err = h.sendLines(out, res, &a, f.quotes(req.SQL), f.most, !plan.StatementsReadOnly(stmts), commit)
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

// send streams the rows of a result. The first are there before the answer begins. The
// response is only completed if commit succeeds.
func (f *rowFormat) send(out *streamed, res *session.Result, warnings []string, commit func() error) error {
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
	if st := res.Stats(); st.Snapshot != nil { // known only now: it comes behind the rows
		h.Set(http.TrailerPrefix+"Alluvium-Snapshot", st.Snapshot.String())
	}
	if err := commit(); err != nil {
		return err
	}
	return w.end()
}

// statusOf is the HTTP status of an error.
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

// parameters turns what a request gives for $1, $2, … into values of the types that the
// statement has for them.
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
				return nil, &optionError{fmt.Sprintf("parameter $%d: %v", i+1, err)}
			}
			text = []byte(s)
		case len(text) > 0 && text[0] == '[' && t.List:
			list, err := listText(text)
			if err != nil {
				return nil, &optionError{fmt.Sprintf("parameter $%d: %v", i+1, err)}
			}
			text = list
		}
		v, err := textio.ParseText(ctx, text, t)
		if err != nil {
			return nil, sqlerr.New(sqlerr.Code(err), "parameter $%d: %w", i+1, err)
		}
		out[i] = v
	}
	return out, nil
}

// listText returns a JSON array of scalars as PostgreSQL writes arrays.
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

// readParameters reads the parameter "parameters" of a GET: a JSON array.
func readParameters(text string) (out []json.RawMessage, err error) {
	if text == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return nil, errors.New(`"parameters" must be a JSON array: ` + strconv.Quote(text))
	}
	return out, nil
}
