package httpapi

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// linesType is a streaming format for clients that display rows incrementally. The first line
// describes the columns:
//
//	{"requestId":"7-1","sqlTypes":["bigint"],"dataSchema":{"columnNames":["id"],"columnDataTypes":["LONG"]}}
//
// Each row follows as a JSON array. The last line is Pinot's response without resultTable. Its
// "exceptions" holds any error after the first rows, and "warnings" the notices of all statements.
// "writes" means that the request may have changed data, so the client must not retry it
// automatically.
//
// The media type parameter rows=n limits the rows, and "moreRows" reports truncation. With
// statement=hidden, errors do not quote the statement.
const linesType = "application/vnd.alluvium.rows"

// rowLines writes a linesType response.
type rowLines struct {
	out     *streamWriter
	ctx     *fn.Context
	buf     []byte
	rows    int64
	maxRows int64 // maximum number of rows to send; 0 means no limit
}

func (l *rowLines) begin(res *session.Result) error {
	l.buf = appendString(append(l.buf, `{"requestId":`...), res.QueryID())
	if cols := res.Columns(); cols != nil {
		// Pinot's type names do not distinguish timestamps with and without a time zone.
		sqlTypes := make([]string, len(cols))
		for i, c := range cols {
			sqlTypes[i] = c.Type.String()
		}
		l.buf = appendStrings(append(l.buf, `,"sqlTypes":`...), sqlTypes)
		d := describe(cols)
		l.buf = d.appendTo(append(l.buf, `,"dataSchema":`...))
	}
	l.buf = append(l.buf, "}\n"...)
	return l.flush()
}

// add writes the rows of a batch. all is false if the row limit cut it short.
func (l *rowLines) add(b *column.Batch) (all bool, err error) {
	n := b.N
	if l.maxRows > 0 {
		n = int(min(int64(n), l.maxRows-l.rows))
	}
	if err := writeRows(l.out, &l.buf, n, func(dst []byte, i int) []byte { return append(appendRow(dst, l.ctx, b, i), '\n') }); err != nil {
		return false, err
	}
	l.rows += int64(n)
	return n == b.N, l.flush()
}

func (l *rowLines) flush() error {
	_, err := l.out.Write(l.buf)
	l.buf = l.buf[:0]
	l.out.control.Flush() // an error only means that the rows reach the client later
	return err
}

// sendLines streams a result as linesType. It returns an error only before the first row, or if the
// client has disconnected.
func (h *Handler) sendLines(out *streamWriter, r *http.Request, sc *script, res *session.Result, f *rowFormat) error {
	b, err := res.Next()
	if err != nil {
		return err
	}
	out.w.Header().Set("Content-Type", linesType)
	if sc.slot != nil {
		out.copied = []byte{}
	}
	l := &rowLines{out: out, ctx: res.FnContext(), maxRows: f.maxRows}
	if err := l.begin(res); err != nil {
		return err
	}
	all := true
	for b != nil && err == nil && all {
		var gone error
		if all, gone = l.add(b); gone != nil {
			return gone
		}
		if all {
			b, err = res.Next()
		}
	}
	if err == nil && all {
		err = res.Finish()
	}
	if err == nil {
		err = sc.commit(r.Context(), res)
	}
	resp, o := newResponse(res.QueryID()), &sc.options
	resp.Writes = !sqltree.StatementsReadOnly(sc.statements)
	resp.addStats(res.Stats())
	for _, n := range res.Notices() {
		// Avoid duplicates: skip the warnings and the partial result notice that addStats has
		// already put into resp.
		if !slices.Contains(resp.Warnings, n.Message) && n.Code != sqlerr.PartialResult {
			o.addNotice(n)
		}
	}
	if err != nil {
		h.logInternal(r, sc.sql, err)
		resp.Exceptions = append(failed(withCaret(sc.redact(err), f.quotes(sc.sql))).Exceptions, resp.Exceptions...)
	}
	resp.NumRowsResultSet, resp.MoreRows, resp.Command = l.rows, !all, res.Tag(l.rows)
	resp.BrokerID, resp.ClientRequestID, resp.Warnings = h.cfg.BrokerID, o.clientID, append(o.warnings, resp.Warnings...)
	resp.TimeUsedMs = time.Since(sc.started).Milliseconds()
	l.buf = append(resp.appendTo(append(l.buf, '{')), '\n')
	if out.copied != nil && all && len(resp.Exceptions)+len(resp.Warnings)+len(res.Stale()) == 0 && checkComplete(res) == nil {
		sc.slot.Put(slices.Concat(out.copied, l.buf), l.rows)
	}
	return l.flush()
}

// addNotice reports a statement's notice to the client as a warning.
func (o *requestOptions) addNotice(n stmt.Notice) { o.warn("%s: %s", n.Severity, n.Message) }

// rowLimit parses the media type's rows parameter.
func rowLimit(params map[string]string) int64 {
	n, err := strconv.ParseInt(params["rows"], 10, 64)
	if err != nil || n < 0 {
		return 0
	}
	return n
}

// errorPosition returns an error's 1-based character position in sql, or 0.
func errorPosition(err error, sql string) int {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Position <= 0 || e.Position > len(sql)+1 || sql == "" {
		return 0
	}
	return utf8.RuneCountInString(sql[:e.Position-1]) + 1
}
