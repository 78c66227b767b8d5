package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// nativeRequest is the body of POST /v1/query.
type nativeRequest struct {
	SQL string `json:"sql"`
	// Parameters are the values of $1, $2, …
	Parameters []json.RawMessage `json:"parameters"`
	// Settings are session settings, as for SET.
	Settings map[string]json.RawMessage `json:"settings"`
}

// nativeRoute returns a handler that calls serve with a new session in PostgreSQL's dialect. serve
// sets the script's SQL and writes the response, unless it returns an error.
func (h *Handler) nativeRoute(serve func(http.ResponseWriter, *http.Request, *script) error) http.HandlerFunc {
	return h.withMemory(func(w http.ResponseWriter, r *http.Request) {
		// A browser or a proxy would keep serving a result after the privileges for it are revoked.
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		s, err := h.open(r, fn.Postgres, 0)
		sc := &script{session: s}
		if err == nil {
			defer s.Close()
			err = serve(w, r, sc)
		}
		if err == nil {
			return
		}
		h.logInternal(r, sc.sql, err)
		doc := newErrorDocument(err)
		if r.Method == http.MethodPost { // otherwise the client did not write the SQL
			doc.Position = errorPosition(err, sc.sql)
		}
		writeFailure(w, err, doc)
	})
}

// postQuery serves POST /v1/query.
func (h *Handler) postQuery(w http.ResponseWriter, r *http.Request, sc *script) error {
	f, err := streamFormat(r)
	if err != nil {
		return err
	}
	req, err := h.readNativeRequest(w, r)
	if err != nil {
		return err
	}
	if err := applySettings(sc.session, req.Settings); err != nil {
		return err
	}
	sc.sql, sc.parameters = req.SQL, req.Parameters
	if err := sc.advance(r.Context()); err != nil {
		return err
	}
	if f == nil || f.mediaType == "application/x-ndjson" {
		if err := checkUniqueNames(sc.current.Columns); err != nil {
			return err
		}
	}
	if f != nil {
		return h.stream(w, r, sc, f)
	}
	result, err := h.collect(r.Context(), sc)
	if err == nil {
		result.send(w)
	}
	return err
}

func (h *Handler) readNativeRequest(w http.ResponseWriter, r *http.Request) (req nativeRequest, err error) {
	body, err := h.readBody(w, r)
	if err != nil {
		return req, err
	}
	if hasLongFieldName(body) {
		return req, &statusError{http.StatusBadRequest, "request body is not a valid JSON query: unknown field with a very long name"}
	}
	dec := json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&req); err != nil {
		return req, &statusError{http.StatusBadRequest, "request body is not a valid JSON query: " + jsontext.Explain(err)}
	}
	if jsontext.SkipSpace(body, int(dec.InputOffset())) < len(body) {
		return req, &statusError{http.StatusBadRequest, "request body must be a single JSON object"}
	}
	return req, nil
}

// hasLongFieldName reports whether a JSON object has a member whose name cannot be that of a known field. The decoder
// would quote the whole name in its error, which takes dozens of times the size of the request.
func hasLongFieldName(body []byte) (found bool) {
	const maxNameBytes = 1000
	jsontext.EachMember(body, func(name, _ []byte) bool {
		found = len(name) > maxNameBytes
		return !found
	})
	return found
}

// maxSettings limits the settings of a request, because no statement timeout covers applying them.
const maxSettings = 2000

func applySettings(s *session.Session, values map[string]json.RawMessage) error {
	if len(values) > maxSettings {
		return sqlerr.New("54000", "a request can have at most %d settings", maxSettings)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if settings.IsTransactionMode(name) { // it would have no effect, because no transaction is open yet
			return sqlerr.New(sqlerr.InvalidParameter, "setting %q applies only within a transaction", name).WithHint("Use default_%s instead.", name)
		}
		value, err := scalarText(values[name])
		if err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "setting %q must be a string, a number or a Boolean", name)
		}
		if err := s.SetSetting(name, value); err != nil {
			return err
		}
	}
	return nil
}

// checkUniqueNames rejects a result whose rows cannot be JSON objects, because a parser would keep
// only one of two members with the same name.
func checkUniqueNames(cols []plan.OutCol) error {
	seen := make(map[string]bool, len(cols))
	for _, c := range cols {
		if seen[c.Name] {
			return sqlerr.New(sqlerr.DuplicateColumn, "the result has more than one column named %q", c.Name).
				WithHint("Rows are JSON objects. Use AS to give each column its own name.")
		}
		seen[c.Name] = true
	}
	return nil
}

// nativeResult is a complete result in the native JSON format:
//
//	{"columns":[{"name":"n","type":"bigint"}],"rows":[{"n":3}],"rowCount":1,"command":"SELECT 1"}
//
// It is buffered, so that every error can set the HTTP status.
type nativeResult struct {
	queryID    string
	head, tail []byte // the text before and after the array of rows
	rows       rowBlocks
	count      int64 // the number of rows
	stale      bool  // the result lags behind its stream or the commits, even if the session suppresses that warning
}

// collect runs the last statement of a script and commits.
func (h *Handler) collect(ctx context.Context, sc *script) (*nativeResult, error) {
	res, err := sc.start(ctx)
	if err != nil {
		return nil, err
	}
	defer res.Close()
	out := &nativeResult{queryID: res.QueryID(), head: []byte(`{"columns":[`), rows: newRowBlocks(ctx, sc.session.MemoryLimit())}
	for i, c := range res.Columns() {
		if i > 0 {
			out.head = append(out.head, ',')
		}
		out.head = appendString(append(out.head, `{"name":`...), c.Name)
		out.head = append(appendString(append(out.head, `,"type":`...), c.Type.String()), '}')
	}
	out.head = append(out.head, `],"rows":`...)
	names := memberNames(res.Columns())
	out.rows.encode = func(dst []byte, ctx *fn.Context, b *column.Batch, i int) []byte {
		return append(appendMembers(append(dst, '{'), ctx, names, b, i), '}')
	}
	n, err := out.rows.addResult(res, h.cfg.MaxRows)
	if err != nil {
		return nil, err
	}
	if err := checkComplete(res); err != nil {
		return nil, err
	}
	out.count, out.stale = n, len(res.Stale()) > 0
	out.tail = strconv.AppendInt([]byte(`,"rowCount":`), n, 10)
	out.tail = appendString(append(out.tail, `,"command":`...), res.Tag(n))
	for _, notice := range res.Notices() {
		sc.options.addNotice(notice)
	}
	if len(sc.options.warnings) > 0 {
		out.tail = appendStrings(append(out.tail, `,"warnings":`...), sc.options.warnings)
	}
	out.tail = append(out.tail, "}\n"...)
	return out, sc.commit(ctx, res)
}

func (n *nativeResult) send(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	if n.queryID != "" {
		w.Header().Set("Alluvium-Query-Id", n.queryID)
	}
	n.write(w)
}

func (n *nativeResult) write(w io.Writer) {
	w.Write(n.head) // an error means that the client is gone
	n.rows.write(w)
	w.Write(n.tail)
}
