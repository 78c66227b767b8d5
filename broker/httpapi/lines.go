package httpapi

import (
	"errors"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// linesType is the form for programs that show rows while they come. Its first line
// describes the columns:
//
//	{"requestId":"7-1","sqlTypes":["bigint"],"dataSchema":{"columnNames":["id"],"columnDataTypes":["LONG"]}}
//
// each further one is the array of a row's values, and the last is Pinot's response without
// its table. An error after the first rows stands there, among the exceptions. With the
// parameter rows=n no more rows come, and "moreRows" says that there were others; with
// statement=hidden errors do not quote the statement. "writes" says that the request may have
// changed something, so the client must not repeat it automatically. "warnings" includes the
// notices of all statements in the request.
const linesType = "application/vnd.alluvium.rows"

// rowLines writes the rows of such an answer.
type rowLines struct {
	out  *streamed
	ctx  *fn.Context
	buf  []byte
	rows int64
	most int64 // 0: any number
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

// add writes the rows of a batch; all is false when some had no place.
func (l *rowLines) add(b *column.Batch) (all bool, err error) {
	n := b.N
	if l.most > 0 {
		n = int(min(int64(n), l.most-l.rows))
	}
	for i := range n {
		l.buf = append(appendRow(l.buf, l.ctx, b, i), '\n')
	}
	l.rows += int64(n)
	return n == b.N, l.flush()
}

func (l *rowLines) flush() error {
	_, err := l.out.Write(l.buf)
	l.buf = l.buf[:0]
	l.out.control.Flush() // where it is not supported the rows come later
	return err
}

// sendLines answers with a result in this form. The error is one before the first row, or
// means that the client is gone.
func (h *Handler) sendLines(out *streamed, res *session.Result, a *applied, sql string, most int64, writes bool, commit func() error) error {
	b, err := res.Next()
	if err != nil {
		return err
	}
	out.w.Header().Set("Content-Type", linesType)
	l := &rowLines{out: out, ctx: res.FnContext(), most: most}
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
		err = commit()
	}
	resp := newResponse(res.QueryID())
	resp.Writes = writes
	resp.addStats(res.Stats())
	for _, n := range res.Notices() {
		// addStats has already reported the notices that are derived from the statistics.
		if !slices.Contains(resp.Warnings, n.Message) && n.Code != sqlerr.PartialResult {
			a.addNotice(n)
		}
	}
	if err != nil {
		f := failed(withCaret(err, sql))
		resp.Exceptions = append(f.Exceptions, resp.Exceptions...)
		if f.fault != "" {
			h.cfg.Logger.Error("internal error", "sql", h.cfg.Engine.LoggedSQL(sql), "err", err, "cause", f.fault)
		}
	}
	resp.NumRowsResultSet, resp.MoreRows, resp.Command = l.rows, !all, res.Tag(l.rows)
	resp.BrokerID, resp.ClientRequestID, resp.Warnings = h.cfg.BrokerID, a.clientID, append(a.warnings, resp.Warnings...)
	resp.TimeUsedMs = out.passed().Milliseconds()
	l.buf = append(resp.appendTo(append(l.buf, '{')), '\n')
	return l.flush()
}

// addNotice reports a statement's notice to the client as a warning.
func (a *applied) addNotice(n stmt.Notice) { a.warn("%s: %s", n.Severity, n.Message) }

// mostRows reads the parameter rows of the media type.
func mostRows(params map[string]string) int64 {
	n, err := strconv.ParseInt(params["rows"], 10, 64)
	if err != nil || n < 0 {
		return 0
	}
	return n
}

// placeOf returns the character of the statement that an error points at, from 1 on, as
// PostgreSQL counts; 0 for none.
func placeOf(err error, sql string) int {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Position <= 0 || e.Position > len(sql)+1 || sql == "" {
		return 0
	}
	return utf8.RuneCountInString(sql[:e.Position-1]) + 1
}
