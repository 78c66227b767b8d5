// Package httpmemory charges the memory of HTTP requests to the pool that statements use, so that the
// pool can end a request to reclaim it.
package httpmemory

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Request is the account for the headers and the body of a request, and for its buffered response.
// They stay in memory for as long as the client takes to send or read them.
type Request struct {
	account *resource.Account
	cancel  context.CancelCauseFunc

	mu      sync.Mutex
	control *http.ResponseController // nil once the handler has returned
}

type requestKey struct{}

const (
	// abortTimeout is how long the client of an aborted request has to receive the error.
	abortTimeout = time.Second
	// freeHeaderBytes is the size up to which headers are not charged.
	freeHeaderBytes = 8 << 10
)

// Serve calls next with a Request of the given user in the context of r. It first waits while the
// process is overloaded. pool may be nil.
func Serve(pool *resource.Pool, user string, w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	ctx, cancel := context.WithCancelCause(r.Context())
	m := &Request{cancel: cancel, control: http.NewResponseController(w)}
	m.account = pool.OpenFor(ctx, user, 0, m.Abort)
	defer m.close()
	if n := headerBytes(r); n > freeHeaderBytes {
		if err := m.account.Reserve(n); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
	}
	throttle := &resource.Throttle{User: user}
	if err := throttle.Admit(ctx); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	next(w, r.WithContext(context.WithValue(ctx, requestKey{}, m)))
}

func headerBytes(r *http.Request) int64 {
	const entryBytes = 100
	n := len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			n += entryBytes + len(name) + len(v)
		}
	}
	return 2 * int64(n) // the connection keeps the buffer into which it has read them
}

// Of returns the Request in ctx, or nil.
func Of(ctx context.Context) *Request {
	m, _ := ctx.Value(requestKey{}).(*Request)
	return m
}

// Account returns the account of m, or nil if m is nil.
func (m *Request) Account() *resource.Account {
	if m == nil {
		return nil
	}
	return m.account
}

// Abort ends the request, even if it is waiting for the client. Any goroutine may call it.
func (m *Request) Abort(why error) {
	m.cancel(why)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.control != nil {
		// A connection without deadlines ends at its next read or write instead.
		_ = m.control.SetReadDeadline(time.Now().Add(abortTimeout))
		_ = m.control.SetWriteDeadline(time.Now().Add(abortTimeout))
	}
}

func (m *Request) close() {
	m.mu.Lock()
	m.control = nil
	m.mu.Unlock()
	m.account.Close()
	m.cancel(nil)
}

// Body returns a reader that charges m for body as it arrives. cost returns the bytes of memory that
// the handler needs for a part of the body. Read fails with SQLSTATE 53200 if they are not available.
func (m *Request) Body(body io.ReadCloser, cost func(part []byte) int64) io.ReadCloser {
	return chargedBody{body, m.Account(), cost}
}

type chargedBody struct {
	io.ReadCloser
	account *resource.Account
	cost    func([]byte) int64
}

func (r chargedBody) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	if full := r.account.Reserve(r.cost(b[:n])); full != nil {
		return 0, full
	}
	return n, err
}
