package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// stream streams the rows of the last statement. An error before the first byte sets the HTTP
// status. A later error aborts the response, so that it cannot be mistaken for a complete one.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, req request, f *rowFormat) {
	out := &streamWriter{w: w, control: http.NewResponseController(w), start: time.Now()}
	err := h.streamRows(r.Context(), r, req, f, out)
	if err == nil {
		return
	}
	if cause := sqlerr.Cause(err); cause != "" {
		h.cfg.Logger.Error("internal error", "user", h.cfg.User(r), "sql", h.cfg.Engine.LoggedSQL(req.SQL), "err", err, "cause", cause)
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
	o := defaultOptions(r)
	// Do not replace NULLs with Pinot's default null values. Exports should keep NULLs, and Pinot
	// has no streaming formats to be compatible with.
	o.rules.Defaults = false
	if err := o.apply(s, opts); err != nil {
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
		res, err := h.begin(ctx, s, &o, &stmts[i], req.Parameters)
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
				o.addNotice(n)
			}
		case f.mediaType == linesType:
			err = h.sendLines(out, res, &o, f.quotes(req.SQL), f.maxRows, !sqltree.StatementsReadOnly(stmts), commit)
		default:
			err = f.send(out, res, o.warnings, commit)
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
	early := res.Stale()
	for _, w := range slices.Concat(warnings, early) {
		h.Add("Alluvium-Warning", w)
	}
	w, err := f.writer(out, res)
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
	for _, w := range res.Stale()[len(early):] {
		h.Add(http.TrailerPrefix+"Alluvium-Warning", w)
	}
	if err := commit(); err != nil {
		return err
	}
	return w.end()
}
