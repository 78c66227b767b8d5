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
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// This file implements Pinot's cursors. With getCursor=true, the broker stores the result, returns
// its first page, and serves further pages under /responseStore. Behind a load balancer, a page
// request can reach any broker, which uses the request ID to forward it to the broker that stores
// the result.

const (
	storedResultTTL = time.Hour
	// maxStoredPerUser bounds one user's stored results on a broker.
	maxStoredPerUser = 100
	// pageRows is the default page size.
	pageRows = 10_000
)

// responseStore holds this broker's stored results. It is safe for concurrent use.
type responseStore struct {
	mu     sync.Mutex // guards stored
	stored map[string]*storedResponse
}

type storedResponse struct {
	user string // see Handler.identity
	// account is the user name, which maxStoredPerUser applies to. A user can create any number of tokens.
	account string
	timer   *time.Timer   // expires the result
	timeout time.Duration // of the query, which also applies to each page

	mu     sync.Mutex // serializes page reads with drop; never acquired before responseStore.mu
	result *cursor.StoredResult
	resp   response // the response without its rows
	// memory is charged for the result, and for the session that it keeps reachable, with its settings and its SQL.
	memory *resource.Account
}

// cursorPage is Pinot's metadata for a page.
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

// pageParams parses the offset and numRows parameters.
func pageParams(r *http.Request) (skip, rows int64, err error) {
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

// wantsCursor reports whether the URL has getCursor=true.
func wantsCursor(r *http.Request) bool {
	return r.URL.RawQuery != "" && strings.EqualFold(r.URL.Query().Get("getCursor"), "true")
}

// storeResult runs the last statement of a request, stores its result and returns the first page.
func (h *Handler) storeResult(
	ctx context.Context, r *http.Request, s *session.Session, o *requestOptions, p *stmt.Prepared, params []column.Value,
) (*response, error) {
	_, rows, err := pageParams(r)
	if err != nil {
		return nil, err
	}
	rows = cmp.Or(o.pageRows, rows)
	start := time.Now()
	answer, err := s.StoreResult(ctx, p, params)
	if err != nil {
		return nil, err
	}
	sr := &storedResponse{user: h.identity(r), account: h.cfg.User(r), timeout: s.Timeout(), result: answer, resp: *newResponse(answer.QueryID())}
	sr.resp.addStats(answer.Stats())
	sr.resp.Warnings = slices.Clip(append(sr.resp.Warnings, answer.Stale...)) // every page shares the slice
	sr.resp.NumRowsResultSet, sr.resp.BrokerID = answer.Count(), h.cfg.BrokerID
	sr.resp.cursorPage = &cursorPage{
		BrokerHost: h.cfg.Host, BrokerPort: h.cfg.Port, SubmissionTimeMs: start.UnixMilli(), ExpirationTimeMs: start.Add(storedResultTTL).UnixMilli(),
		CursorResultWriteTimeMs: time.Since(start).Milliseconds(), BytesWritten: answer.Bytes(),
	}
	resp, err := sr.page(ctx, 0, rows, h.cfg.MaxRows, newRowBlocks(ctx, s.MemoryLimit()))
	held := s.HeldBytes() + answer.HeldBytes() // other requests can use the result once it is stored
	if err == nil {
		err = h.store.add(sr)
	}
	if err != nil {
		answer.Close()
		return nil, err
	}
	if err := h.chargeStored(sr, held); err != nil {
		h.store.drop(sr.resp.RequestID)
		return nil, err
	}
	return resp, nil
}

// chargeStored charges a stored result to the pool, which may drop the result to reclaim the memory.
func (h *Handler) chargeStored(sr *storedResponse, bytes int64) error {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	if sr.result == nil {
		return errResultExpired
	}
	sr.memory = h.cfg.Memory.OpenFor(context.Background(), sr.account, 0, func(error) {
		safego.Daemon(nil, func() { h.store.drop(sr.resp.RequestID) }) // drop waits for a page read, which may wait for the pool
	})
	return sr.memory.Reserve(bytes)
}

// page returns a response with up to n rows, starting at offset skip.
func (sr *storedResponse) page(ctx context.Context, skip, n, most int64, rows rowBlocks) (*response, error) {
	sr.mu.Lock()
	defer sr.mu.Unlock()
	switch {
	case sr.result == nil:
		return nil, errResultExpired
	case n > most:
		return nil, &optionError{"page size cannot exceed " + strconv.FormatInt(most, 10) + " rows"}
	case skip > 0 && skip >= sr.result.Count():
		return nil, &optionError{"offset " + strconv.FormatInt(skip, 10) + " is past the end of the result, which has " +
			strconv.FormatInt(sr.result.Count(), 10) + " rows"}
	}
	start := time.Now()
	resp, at := sr.resp, *sr.resp.cursorPage
	resp.table = &resultTable{schema: describe(sr.result.Columns()), rows: rows}
	ctx, cancel := context.WithTimeout(ctx, sr.timeout)
	defer cancel()
	err := sr.result.Page(httpmemory.Of(ctx).Account(), skip, n, func(b *column.Batch) error {
		if err := (&fn.Context{Context: ctx}).Canceled(); err != nil {
			return err
		}
		at.NumRows += int64(b.N)
		return resp.table.rows.add(sr.result.FnContext(), b)
	})
	at.Offset, at.CursorFetchTimeMs = skip, time.Since(start).Milliseconds()
	resp.cursorPage = &at
	return &resp, err
}

var errResultExpired = sqlerr.New(sqlerr.InvalidCursorName, "the stored result is no longer available").WithHint("Run the query again.")

// add stores a result for storedResultTTL.
func (s *responseStore) add(sr *storedResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := 0
	for _, o := range s.stored {
		if o.account == sr.account {
			own++
		}
	}
	if own >= maxStoredPerUser {
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "too many stored results: the limit of %d has been reached for this user", own).
			WithHint("Use DELETE /responseStore/{requestId} to delete a result that you no longer need.")
	}
	if s.stored == nil {
		s.stored = map[string]*storedResponse{}
	}
	id := sr.resp.RequestID
	s.stored[id] = sr
	sr.timer = time.AfterFunc(storedResultTTL, func() { s.drop(id) })
	return nil
}

// get returns a stored result, or nil. Unless the argument by is empty, the result must belong to
// that user.
func (s *responseStore) get(id, by string) *storedResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sr := s.stored[id]; sr != nil && (by == "" || sr.user == by) {
		return sr
	}
	return nil
}

// drop deletes a stored result. It waits for a concurrent page read.
func (s *responseStore) drop(id string) {
	s.mu.Lock()
	sr := s.stored[id]
	delete(s.stored, id)
	s.mu.Unlock()
	if sr == nil {
		return
	}
	sr.timer.Stop()
	sr.mu.Lock()
	defer sr.mu.Unlock()
	sr.result.Close()
	sr.memory.Close()
	sr.result = nil
}

// list returns the stored results of the given user, or of all users for "", oldest first.
func (s *responseStore) list(by string) []*response {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := []*response{}
	for _, sr := range s.stored {
		if by == "" || sr.user == by {
			out = append(out, &sr.resp)
		}
	}
	slices.SortFunc(out, func(a, b *response) int {
		return cmp.Or(cmp.Compare(a.SubmissionTimeMs, b.SubmissionTimeMs), cmp.Compare(a.RequestID, b.RequestID))
	})
	return out
}

// Close deletes all stored results.
func (h *Handler) Close() {
	for _, r := range h.store.list("") {
		h.store.drop(r.RequestID)
	}
}

// ownerFilter returns the identity whose results a request may access, or "" for an administrator.
func (h *Handler) ownerFilter(r *http.Request) string {
	if h.reader(r) {
		return h.identity(r)
	}
	return ""
}

// identity returns a key for the request's principal. The user name alone is not enough, because a
// user's tokens can have different filters, and a new user can take the name of a dropped one.
func (h *Handler) identity(r *http.Request) string {
	if p := auth.PrincipalOf(r.Context()); p != nil {
		return fmt.Sprintf("%q %q %t %q %q %q", p.User, p.AccountID, p.External, p.Roles, p.Attributes, p.Filters)
	}
	return h.cfg.User(r)
}

// withStored looks up the request's stored result for f, or forwards the request to the broker that
// has it.
func (h *Handler) withStored(f func(w http.ResponseWriter, r *http.Request, sr *storedResponse)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id := r.PathValue("id")
		if sr := h.store.get(id, h.ownerFilter(r)); sr != nil {
			f(w, r, sr)
			return
		}
		if !h.forward(w, r, session.PIDOf(id)) {
			httpError(w, http.StatusNotFound, "no stored result for query "+strconv.Quote(id)+"; run the query again")
		}
	}
}

func (h *Handler) getStoredPage(w http.ResponseWriter, r *http.Request, sr *storedResponse) {
	skip, rows, err := pageParams(r)
	var resp *response
	if err == nil {
		resp, err = sr.page(r.Context(), skip, rows, h.cfg.MaxRows, newRowBlocks(r.Context(), 0))
	}
	if err != nil {
		httpError(w, statusOf(err), errorText(err))
		return
	}
	h.write(w, resp)
}

func (h *Handler) getStoredMetadata(w http.ResponseWriter, r *http.Request, sr *storedResponse) {
	writeCharged(w, r, &sr.resp, textBytes(&sr.resp))
}

func (h *Handler) deleteStored(w http.ResponseWriter, _ *http.Request, sr *storedResponse) {
	h.store.drop(sr.resp.RequestID)
	writeJSON(w, http.StatusOK, map[string]string{"status": "Query results for " + sr.resp.RequestID + " deleted."})
}

func (h *Handler) listStored(w http.ResponseWriter, r *http.Request) {
	list := h.store.list(h.ownerFilter(r))
	writeCharged(w, r, list, textBytes(list...))
}

// textBytes estimates the size of the metadata of stored results, for writeCharged.
func textBytes(list ...*response) (n int) {
	const fixedBytes = 200 // the other fields take about 1 kB, but need no escapes
	for _, resp := range list {
		n += fixedBytes
		for _, text := range resp.Warnings {
			n += len(text)
		}
		for _, e := range resp.Exceptions {
			n += len(e.Message)
		}
	}
	return n
}

// newPeerClient returns the client for other brokers.
func newPeerClient(dial certs.Dialer) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: dial.DialContext, DisableCompression: true, DisableKeepAlives: true, ResponseHeaderTimeout: 5 * time.Second,
	}}
}

// anyBroker is passed instead of a session's process ID when the session is unknown, so that the
// request is forwarded to all other brokers.
const anyBroker = -1

// forward proxies a request to the brokers that may own session pid, and reports whether one
// handled it. A request is forwarded at most once.
func (h *Handler) forward(w http.ResponseWriter, r *http.Request, pid int32) bool {
	return r.Header.Get(api.ForwardedHeader) == "" && h.cfg.PeerAddrs != nil && h.proxy(w, r, h.cfg.PeerAddrs(pid))
}

// proxy sends the request with the caller's credentials to each address in turn, and relays the
// first response other than 404.
func (h *Handler) proxy(w http.ResponseWriter, r *http.Request, addrs []string) bool {
	for _, addr := range addrs {
		req, err := http.NewRequestWithContext(r.Context(), r.Method, "http://"+addr+r.URL.RequestURI(), nil)
		if err != nil {
			continue
		}
		req.Header.Set(api.ForwardedHeader, "1")
		login := r.Header.Get("Authorization")
		if h.cfg.ForwardAuth != nil {
			login = h.cfg.ForwardAuth(r)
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
			panic(http.ErrAbortHandler) // a truncated response must not look complete
		}
		return true
	}
	return false
}
