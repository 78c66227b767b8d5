package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/auth"
)

// script is the SQL of one request with the session that runs it. Every route executes SQL through
// a script, and differs only in how it reads the request and encodes the last statement's result.
type script struct {
	session *session.Session
	options requestOptions
	sql     string
	// pinot is true on Pinot's routes, where a SET that follows a query is an option of that query.
	pinot bool
	// parameters are the values of $1, $2, … If types is nil, their types are inferred. If names is
	// nil, errors refer to them by number.
	parameters []json.RawMessage
	types      []schema.Type
	names      []string
	// confinement is enabled if the caller's token fixes a parameter, and for the viewer of a dashboard link.
	// Errors must then not quote row values, and responses must not count rows.
	confinement plan.Confinement
	// slot, if not nil, receives a response of linesType.
	slot *session.ResponseSlot

	// advance sets the following fields.
	started    time.Time
	statements []sql.Statement
	current    *stmt.Prepared
	values     []column.Value
}

// advance runs all statements but the last one, which it prepares. The caller continues with start
// and commit.
func (sc *script) advance(ctx context.Context) (err error) {
	sc.started = time.Now()
	sc.session.Confine(sc.confinement)
	if sc.statements, err = sc.session.Parse(sc.sql); err != nil {
		return err
	}
	if len(sc.statements) == 0 {
		return sqlerr.New(sqlerr.SyntaxError, "the statement is empty")
	}
	if sc.pinot {
		sc.statements = sql.WithTrailingOptions(sc.statements)
	}
	if err := session.CheckRequest(sc.statements); err != nil {
		return err
	}
	last := len(sc.statements) - 1
	for i := range last {
		if err := sc.prepare(ctx, &sc.statements[i]); err != nil {
			return err
		}
		if err := sc.runAndDiscard(ctx); err != nil {
			return err
		}
	}
	if err := sc.prepare(ctx, &sc.statements[last]); err != nil {
		return err
	}
	if sc.current.IsWrite() && len(sc.current.Columns) > 0 {
		// An autocommitted write would stay committed if its RETURNING rows then exceeded a limit.
		sc.session.BeginImplicit(&sc.statements[last], txn.PipelineScope)
	}
	return nil
}

// prepare plans a statement, reads its parameters and makes it the current statement.
func (sc *script) prepare(ctx context.Context, parsed *sql.Statement) (err error) {
	s, scope := sc.session, txn.StatementScope
	if len(sc.statements) > 1 {
		scope = txn.ScriptScope
	}
	s.BeginImplicit(parsed, scope)
	if err := sc.options.apply(s, parsed.Options); err != nil {
		return err
	}
	if sc.pinot {
		s.ApplyPinotOptions(parsed, sc.options.rules)
	}
	if sc.current, err = s.Prepare(ctx, parsed, sc.types); err != nil {
		return err
	}
	// The parameters are not meant for a SET that precedes the query.
	if sc.values = nil; len(sc.current.ParamTypes) == 0 && (len(sc.parameters) == 0 || parsed != &sc.statements[len(sc.statements)-1]) {
		return nil
	}
	decoding, done := s.ParameterContext(ctx)
	defer done()
	sc.values, err = parameters(decoding, sc.current, sc.parameters, sc.names)
	return err
}

// start starts the current statement. The caller must close the result.
func (sc *script) start(ctx context.Context) (*session.Result, error) {
	res, err := sc.session.Execute(ctx, sc.current, sc.values, session.ExecuteOptions{})
	if err == nil && res.CopyIn() != nil {
		res.Close()
		return nil, sqlerr.Unsupported("COPY FROM STDIN over HTTP").WithHint("Send the rows to POST /v1/tables/{table}/rows.")
	}
	return res, err
}

// runAndDiscard runs the current statement and keeps only its notices.
func (sc *script) runAndDiscard(ctx context.Context) error {
	res, err := sc.start(ctx)
	if err != nil {
		return err
	}
	defer res.Close()
	err = eachBatch(res, func(*column.Batch) error { return nil })
	for _, n := range res.Notices() {
		sc.options.addNotice(n)
	}
	return err
}

// commit closes the result of the last statement and commits the request's transaction. A response
// must not be completed before commit has succeeded.
func (sc *script) commit(ctx context.Context, res *session.Result) error {
	res.Close()
	return sc.session.CommitImplicit(ctx)
}

// redact returns what the caller may see of an error from executing the script. An expression can fail on
// a row that a later filter would have removed, and its error can quote that row.
func (sc *script) redact(err error) error {
	if err == nil || !sc.confinement.Enabled {
		return err
	}
	code := sqlStateOf(err)
	if code == sqlerr.InsufficientPrivilege { // it names an object, not a value
		return err
	}
	switch code[:2] {
	case "08", "28", "53", "57", "58", "XX": // these describe the cluster or the login, not a value
		return err
	}
	return sqlerr.New(code, "the query failed").WithHint("To see the cause, run the query without a dashboard link or a token that fixes a parameter.")
}

// close closes the session, if it has been opened, which rolls back what has not been committed.
func (sc *script) close() {
	if sc.session != nil {
		sc.session.Close()
	}
}

// eachBatch calls f with the remaining rows of a result, and then finishes the result.
func eachBatch(res *session.Result, f func(*column.Batch) error) error {
	for {
		b, err := res.Next()
		if err != nil {
			return err
		}
		if b == nil {
			return res.Finish()
		}
		if err := f(b); err != nil {
			return err
		}
	}
}

// checkComplete fails if a finished result lacks data, which the setting allow_partial permits.
func checkComplete(res *session.Result) error {
	if st := res.Stats(); len(st.Missing) > 0 {
		return sqlerr.New(sqlerr.PartialResult, "partial result: missing %s", strings.Join(st.Missing, ", ")).
			WithHint("This format cannot mark a result as partial. Request application/json from /query/sql instead.")
	}
	return nil
}

// open opens the session in which a request runs. Only a POST may write, because browsers, crawlers
// and proxies send and repeat a GET on their own.
func (h *Handler) open(r *http.Request, dialect fn.Dialect, limit int64) (*session.Session, error) {
	if err := checkDatabase(r.Header.Get("Database")); err != nil {
		return nil, err
	}
	var author *auth.Principal
	header := r.Header.Get(api.ReadsOnlyHeader)
	isEndpoint := strings.HasPrefix(r.URL.Path, endpointsPath)
	if strings.HasPrefix(header, "{") && !isEndpoint {
		// The header holds the principal who wrote the SQL, as JSON. A value that is not JSON, such
		// as "1", makes the session read-only without naming a separate author.
		if err := json.Unmarshal([]byte(header), &author); err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid header %s: %w", api.ReadsOnlyHeader, err)
		}
	}
	application := r.UserAgent()
	if isEndpoint {
		application = "endpoint" // a function can read the setting, and different clients share its cached response
	}
	s, err := h.cfg.Engine.Open(session.Options{
		User: h.cfg.User(r), Principal: auth.PrincipalOf(r.Context()), Reader: h.reader(r), Database: h.cfg.Database, Remote: r.RemoteAddr,
		TLS: r.TLS, Dialect: dialect, DefaultLimit: limit, SingleRequest: true,
		ReadsOnly: header != "" || r.Method != http.MethodPost, Author: author,
		Params: map[string]string{"application_name": application},
	})
	if m := httpmemory.Of(r.Context()); m != nil && err == nil {
		s.OnTermination(m.Abort)
	}
	return s, err
}
