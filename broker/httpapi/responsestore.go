package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/certs"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Pinot's cursors: with getCursor=true an answer is kept, its first page returned, and others
// under /responseStore. A client behind a balancer reaches any broker with them: the id tells
// which one has the rows, and the request is passed on to it.

const (
	// keepTime is how long an answer is kept.
	keepTime = time.Hour
	// maxKept bounds the answers of a user at a broker.
	maxKept = 100
	// pageRows is the length of pages of which the client does not say it.
	pageRows = 10_000
)

// responseStore has the kept answers of this broker. It is safe for concurrent use.
type responseStore struct {
	mu   sync.Mutex // guards kept
	kept map[string]*keptResponse
}

// keptResponse is a kept answer.
type keptResponse struct {
	user  string
	timer *time.Timer // ends it

	mu     sync.Mutex // guards the fields below; never locked before that of the store
	answer *cursor.StoredResult
	resp   response // without rows
}

// cursorPage is what Pinot tells of a page beside its rows.
type cursorPage struct {
	Offset                  int64  `json:"offset"`
	NumRows                 int64  `json:"numRows"`
	BrokerHost              string `json:"brokerHost"`
	BrokerPort              int    `json:"brokerPort"`
	SubmissionTimeMs        int64  `json:"submissionTimeMs"`
	ExpirationTimeMs        int64  `json:"expirationTimeMs"`
	CursorResultWriteTimeMs int64  `json:"cursorResultWriteTimeMs"`
	CursorFetchTimeMs       int64  `json:"cursorFetchTimeMs"`
	BytesWritten            int64  `json:"bytesWritten"`
}

// pageWanted reads offset and numRows of a request.
func pageWanted(r *http.Request) (skip, rows int64, err error) {
	q := r.URL.Query()
	for _, p := range []struct {
		name  string
		value *int64
	}{{"offset", &skip}, {"numRows", &rows}} {
		if text := q.Get(p.name); text != "" {
			if *p.value, err = strconv.ParseInt(text, 10, 64); err != nil || *p.value < 0 {
				return 0, 0, &optionError{p.name + " must be a non-negative integer: " + strconv.Quote(text)}
			}
		}
	}
	if rows == 0 {
		rows = pageRows
	}
	return skip, rows, nil
}

// wantsCursor tells whether the URL asks that a query is answered by pages.
func wantsCursor(r *http.Request) bool {
	return r.URL.RawQuery != "" && strings.EqualFold(r.URL.Query().Get("getCursor"), "true")
}

// keep runs the last statement of a request, keeps its answer and returns the first page.
func (h *Handler) keep(ctx context.Context, r *http.Request, s *session.Session, a *applied, p *stmt.Prepared, params []column.Value) (*response, error) {
	_, rows, err := pageWanted(r)
	if err != nil {
		return nil, err
	}
	rows = cmp.Or(a.pageRows, rows)
	start := time.Now()
	answer, err := s.StoreResult(ctx, p, params)
	if err != nil {
		return nil, err
	}
	k := &keptResponse{user: h.asker(r), answer: answer, resp: *newResponse(answer.QueryID())}
	k.resp.addStats(answer.Stats())
	k.resp.NumRowsResultSet, k.resp.BrokerID = answer.Count(), h.cfg.BrokerID
	k.resp.cursorPage = &cursorPage{
		BrokerHost: h.cfg.Host, BrokerPort: h.cfg.Port, SubmissionTimeMs: start.UnixMilli(), ExpirationTimeMs: start.Add(keepTime).UnixMilli(),
		CursorResultWriteTimeMs: time.Since(start).Milliseconds(), BytesWritten: answer.Bytes(),
	}
	resp, err := k.page(0, rows, h.cfg.MaxRows, s.MemoryLimit())
	if err == nil {
		err = h.store.add(k)
	}
	if err != nil {
		answer.Close()
		return nil, err
	}
	return resp, nil
}

// page returns an answer with up to n rows behind the first skip.
func (k *keptResponse) page(skip, n, most, memory int64) (*response, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.answer == nil:
		return nil, errNotKept
	case n > most:
		return nil, &optionError{"page size cannot exceed " + strconv.FormatInt(most, 10) + " rows"}
	case skip > 0 && skip >= k.answer.Count():
		return nil, &optionError{"offset " + strconv.FormatInt(skip, 10) + " is past the end of the result, which has " + strconv.FormatInt(k.answer.Count(), 10) + " rows"}
	}
	start := time.Now()
	resp, at := k.resp, *k.resp.cursorPage
	resp.table = &resultTable{schema: describe(k.answer.Columns()), rows: rowBlocks{limit: memory}}
	err := k.answer.Page(skip, n, func(b *column.Batch) error {
		at.NumRows += int64(b.N)
		return resp.table.rows.add(k.answer.FnContext(), b)
	})
	at.Offset, at.CursorFetchTimeMs = skip, time.Since(start).Milliseconds()
	resp.cursorPage = &at
	return &resp, err
}

var errNotKept = sqlerr.New(sqlerr.InvalidCursorName, "the stored result is no longer available").WithHint("Run the query again.")

// add keeps an answer until its time is over.
func (s *responseStore) add(k *keptResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := 0
	for _, o := range s.kept {
		if o.user == k.user {
			own++
		}
	}
	if own >= maxKept {
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "too many stored results: the limit of %d has been reached for user %q", own, k.user).
			WithHint("Use DELETE /responseStore/{requestId} to delete a result that you no longer need.")
	}
	if s.kept == nil {
		s.kept = map[string]*keptResponse{}
	}
	id := k.resp.RequestID
	s.kept[id] = k
	k.timer = time.AfterFunc(keepTime, func() { s.drop(id) })
	return nil
}

// get returns an answer that the user may see; nil for none.
func (s *responseStore) get(id, by string) *keptResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.kept[id]; k != nil && (by == "" || k.user == by) {
		return k
	}
	return nil
}

// drop forgets an answer, once a page of it that is read is written.
func (s *responseStore) drop(id string) {
	s.mu.Lock()
	k := s.kept[id]
	delete(s.kept, id)
	s.mu.Unlock()
	if k == nil {
		return
	}
	k.timer.Stop()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.answer.Close()
	k.answer = nil
}

// list returns the answers of a user, "" for all, the oldest first.
func (s *responseStore) list(by string) []*response {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := []*response{}
	for _, k := range s.kept {
		if by == "" || k.user == by {
			out = append(out, &k.resp)
		}
	}
	slices.SortFunc(out, func(a, b *response) int {
		return cmp.Or(cmp.Compare(a.SubmissionTimeMs, b.SubmissionTimeMs), cmp.Compare(a.RequestID, b.RequestID))
	})
	return out
}

// Close forgets all kept answers.
func (h *Handler) Close() {
	for _, r := range h.store.list("") {
		h.store.drop(r.RequestID)
	}
}

// seenBy is the user that a request is limited to, "" for an administrator.
func (h *Handler) seenBy(r *http.Request) string {
	if h.reader(r) {
		return h.asker(r)
	}
	return ""
}

// asker tells those apart who may not see each other's answers. Tokens of one user may have different filters.
func (h *Handler) asker(r *http.Request) string {
	if p := auth.PrincipalOf(r.Context()); p != nil {
		return fmt.Sprintf("%q %t %q %q %q", p.User, p.External, p.Roles, p.Attributes, p.Filters)
	}
	return h.cfg.User(r)
}

// kept finds the answer that a request is about, or has another broker answer.
func (h *Handler) kept(f func(w http.ResponseWriter, r *http.Request, k *keptResponse)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("id")
		if k := h.store.get(id, h.seenBy(r)); k != nil {
			f(w, r, k)
			return
		}
		if !h.elsewhere(w, r, session.PIDOf(id)) {
			httpError(w, http.StatusNotFound, "no stored result for query "+strconv.Quote(id)+"; run the query again")
		}
	}
}

func (h *Handler) keptPage(w http.ResponseWriter, r *http.Request, k *keptResponse) {
	skip, rows, err := pageWanted(r)
	var resp *response
	if err == nil {
		resp, err = k.page(skip, rows, h.cfg.MaxRows, 0)
	}
	if err != nil {
		httpError(w, statusOf(err), errorText(err))
		return
	}
	h.write(w, resp)
}

func (h *Handler) keptHead(w http.ResponseWriter, _ *http.Request, k *keptResponse) {
	writeJSON(w, http.StatusOK, &k.resp)
}

func (h *Handler) keptDrop(w http.ResponseWriter, _ *http.Request, k *keptResponse) {
	h.store.drop(k.resp.RequestID)
	writeJSON(w, http.StatusOK, map[string]string{"status": "Query results for " + k.resp.RequestID + " deleted."})
}

func (h *Handler) keptList(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusOK, h.store.list(h.seenBy(r)))
}

// newPeerClient returns the client for other brokers.
func newPeerClient(dial certs.Dialer) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: dial.DialContext, DisableCompression: true, DisableKeepAlives: true, ResponseHeaderTimeout: 5 * time.Second,
	}}
}

// anywhere stands for the process id of a session that may be at any broker.
const anywhere = -1

// elsewhere has another broker answer that may have the session with a process id; false means
// that none did.
func (h *Handler) elsewhere(w http.ResponseWriter, r *http.Request, pid int32) bool {
	return r.Header.Get(api.PassedHeader) == "" && h.cfg.Elsewhere != nil && h.pass(w, r, h.cfg.Elsewhere(pid))
}

// pass has the first of some brokers answer that has what a request is about. The caller's
// credentials go with it, since they ask for the same.
func (h *Handler) pass(w http.ResponseWriter, r *http.Request, addrs []string) bool {
	for _, addr := range addrs {
		req, err := http.NewRequestWithContext(r.Context(), r.Method, "http://"+addr+r.URL.RequestURI(), nil)
		if err != nil {
			continue
		}
		req.Header.Set(api.PassedHeader, "1")
		login := r.Header.Get("Authorization")
		if h.cfg.Onward != nil {
			login = h.cfg.Onward(r)
		}
		if login != "" {
			req.Header.Set("Authorization", login)
		}
		res, err := h.peers.Do(req)
		if err != nil {
			continue
		}
		defer res.Body.Close()
		if res.StatusCode == http.StatusNotFound {
			continue
		}
		w.Header().Set("Content-Type", res.Header.Get("Content-Type"))
		w.WriteHeader(res.StatusCode)
		if _, err := io.Copy(w, res.Body); err != nil {
			panic(http.ErrAbortHandler) // the client must not take a part for all
		}
		return true
	}
	return false
}
