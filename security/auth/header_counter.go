package auth

import (
	"bytes"
	"cmp"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
)

// maxHeaderLines limits the lines of a request's header. MaxHeaderBytes is not enough, because a parsed line
// takes over a hundred bytes however short it is.
const maxHeaderLines = 500

// A parsed header takes about three times its size, and stays in memory for as long as the client delays its request.
// The requests of a listener therefore share sharedHeaderBytes for the part of their headers beyond freeHeaderBytes.
const freeHeaderBytes, sharedHeaderBytes = 16 << 10, 16 << 20

// headerLineBytes is what each line adds to the size of a header, for its entry in the parsed map.
const headerLineBytes = 64

var (
	errTooManyHeaders      = errors.New("the request has too many header lines")
	errTooManyLargeHeaders = errors.New("too many requests with large headers are in progress")
)

// headerCounter counts the lines and bytes that a connection receives while an HTTP/1 server reads a request's header.
type headerCounter struct {
	counting atomic.Bool
	lines    atomic.Int64
	bytes    atomic.Int64
	// refused makes a failure of chargeHeader final. The server's bufio.Reader takes a read error for the end of a line,
	// and would go on to parse the header without the data that was refused.
	refused atomic.Bool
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

// chargeHeader counts received data, and reports whether it fits in the client's share of sharedHeaderBytes.
// The client is the connection's user, or its address before a login. Administrators are not limited.
func (pc *pendingConn) chargeHeader(data []byte) bool {
	if !pc.header.counting.Load() {
		return true
	}
	header, _, _ := bytes.Cut(data, []byte("\r\n\r\n"))
	n := int64(len(data) + headerLineBytes*bytes.Count(header, []byte{'\n'}))
	if pc.header.bytes.Add(n) <= freeHeaderBytes {
		return true
	}
	s := pc.slot
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	if s.closed || pc.admitted.Load() && s.user == "" {
		return true
	}
	if s.headerBytes == 0 {
		s.headerClient = cmp.Or(s.user, AnonymousUser+s.from)
	}
	if !s.limiter.headers.Take(s.headerClient, n) {
		return false
	}
	s.headerBytes += n
	return true
}

// releaseHeaderLocked undoes chargeHeader. The caller holds s.limiter.mu.
func (s *Slot) releaseHeaderLocked() {
	if s.headerBytes > 0 {
		s.limiter.headers.Release(s.headerClient, s.headerBytes)
		s.headerBytes = 0
	}
}

// LimitHeaders makes srv refuse a request before it has parsed the whole header, if the header has very many lines, or if
// it is large and its client has too many such requests. srv must serve HTTP/1 on a PreAuthLimiter's listener, and use
// ConnContext.
func LimitHeaders(srv *http.Server) {
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		if pc, ok := c.(*pendingConn); ok && (state == http.StateNew || state == http.StateIdle) {
			if pc.header.bytes.Swap(0) > freeHeaderBytes {
				pc.slot.limiter.mu.Lock()
				pc.slot.releaseHeaderLocked()
				pc.slot.limiter.mu.Unlock()
			}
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
