package auth

import (
	"bytes"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
)

// maxHeaderLines limits the lines of a request's header. MaxHeaderBytes is not enough, because a parsed line
// takes over a hundred bytes however short it is.
const maxHeaderLines = 500

var errTooManyHeaders = errors.New("the request has too many header lines")

// headerCounter counts the lines that a connection receives while an HTTP/1 server reads a request's header.
type headerCounter struct {
	counting atomic.Bool
	lines    atomic.Int64
}

// add counts received data, and reports whether the header is within the limit. The data may continue with the body, so
// its lines count only if the server asks for more of the header.
func (h *headerCounter) add(data []byte) bool {
	if !h.counting.Load() {
		return true
	}
	lines := int64(bytes.Count(data, []byte{'\n'}))
	return h.lines.Add(lines)-lines <= maxHeaderLines
}

// LimitHeaderLines makes srv refuse a request with very many header lines before it has parsed them all. srv must serve
// HTTP/1 on a PreAuthLimiter's listener, and use ConnContext.
func LimitHeaderLines(srv *http.Server) {
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		if pc, ok := c.(*pendingConn); ok && (state == http.StateNew || state == http.StateIdle) {
			pc.header.lines.Store(0)
			pc.header.counting.Store(true)
		}
	}
	// The handler marks the end of the header, because the server skips StateActive if it had buffered the header already.
	next := srv.Handler
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if pc, ok := r.Context().Value(pendingConnKey{}).(*pendingConn); ok {
			pc.header.counting.Store(false)
		}
		next.ServeHTTP(w, r)
	})
}
