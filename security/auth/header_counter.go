package auth

import (
	"errors"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// maxHeaderLines limits the lines of a request's header. MaxHeaderBytes is not enough, because a parsed line
// takes over a hundred bytes however short it is. Apache and Tomcat have the same limit.
const maxHeaderLines = 100

// A parsed header takes about three times its size, and stays in memory for as long as the client delays its request.
// The users of a listener therefore share sharedHeaderBytes for the part of their headers beyond freeHeaderBytes. Connections that
// have not logged in share the same amount separately, so that they cannot take it from users.
const freeHeaderBytes, sharedHeaderBytes = 16 << 10, 8 << 20

var errTooManyLargeHeaders = errors.New("too many requests with large headers are in progress")

// headerCounter counts the bytes that a connection receives while an HTTP/1 server reads a request's header.
type headerCounter struct {
	counting atomic.Bool
	bytes    atomic.Int64
	// refused makes a failure of chargeHeader final. The server's bufio.Reader takes a read error for the end of a line,
	// and would go on to parse the header without the data that was refused.
	refused atomic.Bool
}

// headerCharge is what a connection's current request has taken from a limit. The zero value is no charge.
type headerCharge struct {
	limit  *resource.SharedLimit
	client string
	bytes  int64
}

// chargeHeader counts n received bytes, and reports whether they fit in the client's share of sharedHeaderBytes.
// The client is the connection's user, or its address before a login. Administrators are not limited.
func (pc *pendingConn) chargeHeader(n int64) bool {
	if !pc.header.counting.Load() || pc.header.bytes.Add(n) <= freeHeaderBytes {
		return true
	}
	s := pc.slot
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	switch {
	case s.closed || pc.admitted.Load() && s.counted == nil:
		return true
	case s.header.bytes > 0:
	case s.counted == nil:
		s.header = headerCharge{limit: &s.limiter.pendingHeaders, client: s.from}
	default:
		s.header = headerCharge{limit: &s.limiter.userHeaders, client: s.counted.owner.user}
	}
	if !s.header.limit.Take(s.header.client, n) {
		return false
	}
	s.header.bytes += n
	return true
}

// releaseHeaderLocked undoes chargeHeader. The caller holds s.limiter.mu.
func (s *Slot) releaseHeaderLocked() {
	if s.header.bytes > 0 {
		s.header.limit.Release(s.header.client, s.header.bytes)
		s.header = headerCharge{}
	}
}

// LimitHeaders makes srv refuse a request before it has parsed the whole header, if the header has very many lines, or if
// it is large and its client has too many such requests. srv must serve HTTP/1 on a PreAuthLimiter's listener, and use
// ConnContext.
func LimitHeaders(srv *http.Server) {
	srv.MaxHeaderValueCount = maxHeaderLines
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		if pc, ok := c.(*pendingConn); ok && (state == http.StateNew || state == http.StateIdle) {
			if pc.header.bytes.Swap(0) > freeHeaderBytes {
				pc.slot.limiter.mu.Lock()
				pc.slot.releaseHeaderLocked()
				pc.slot.limiter.mu.Unlock()
			}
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
