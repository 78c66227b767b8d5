package httpapi

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// requestMemory is the account for the body of a request and its buffered response. Both outlive the
// request's session, for as long as the client takes to send or read them.
type requestMemory struct {
	account *resource.Account
	cancel  context.CancelCauseFunc

	mu      sync.Mutex
	control *http.ResponseController // nil once the handler has returned
}

type requestMemoryKey struct{}

// abortTimeout is how long the client of an aborted request has to receive the error.
const abortTimeout = time.Second

// withMemory returns a handler that calls f with a requestMemory in the request's context.
func (h *Handler) withMemory(f http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		m := &requestMemory{cancel: cancel, control: http.NewResponseController(w)}
		m.account = h.cfg.Memory.OpenFor(h.cfg.User(r), ctx.Done(), 0, m.abort)
		defer m.close()
		f(w, r.WithContext(context.WithValue(ctx, requestMemoryKey{}, m)))
	}
}

// accountOf returns the account of the request with the given context, or nil.
func accountOf(ctx context.Context) *resource.Account {
	if m, ok := ctx.Value(requestMemoryKey{}).(*requestMemory); ok {
		return m.account
	}
	return nil
}

// abort ends the request, even if it is waiting for the client. Any goroutine may call it.
func (m *requestMemory) abort(why error) {
	m.cancel(why)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.control != nil {
		// A connection without deadlines ends at its next read or write instead.
		_ = m.control.SetReadDeadline(time.Now().Add(abortTimeout))
		_ = m.control.SetWriteDeadline(time.Now().Add(abortTimeout))
	}
}

func (m *requestMemory) close() {
	m.mu.Lock()
	m.control = nil
	m.mu.Unlock()
	m.account.Close()
	m.cancel(nil)
}

// chargedReader charges an account for a request body as it arrives.
type chargedReader struct {
	io.Reader
	account *resource.Account
}

func (r chargedReader) Read(b []byte) (int, error) {
	const copies = 4 // the growing buffer, the decoded SQL and the decoded parameters
	n, err := r.Reader.Read(b)
	if full := r.account.Reserve(copies * int64(n)); full != nil {
		return 0, full
	}
	return n, err
}
