package auth

import "errors"

// These limits apply to a gRPC connection until its first authenticated call. A node sends the secret with every call.
const (
	// maxUnauthenticatedBytes is how much the connection may receive. The kernel grows the buffer of a busy socket to
	// megabytes, which count toward a container's memory limit. Fixing the buffer's size instead would slow down
	// authenticated traffic too.
	maxUnauthenticatedBytes = 128 << 10
	// maxUnauthenticatedCalls is needed because a few bytes of compressed headers can stand for a large call, and gRPC
	// keeps a rejected call until its connection closes. It rejects malformed calls before any hook sees them.
	maxUnauthenticatedCalls = 8
)

// The layout of HTTP/2 (RFC 9113, sections 3.4, 4.1 and 6.2).
const (
	prefaceBytes     = 24
	frameHeaderBytes = 9
	headersFrame     = 1
)

var errTooMuchData = errors.New("the client has sent too much data without authenticating")

// frameLimiter follows the HTTP/2 frames that an unauthenticated client sends. It ends each read at the end of a frame, so
// that the server has checked the credentials of one call before the next one counts. Only one goroutine may use it.
type frameLimiter struct {
	header       []byte // the part of the next frame's header that has been read
	payloadLeft  int    // bytes before that header
	bytes, calls int
}

func newFrameLimiter() *frameLimiter { return &frameLimiter{payloadLeft: prefaceBytes} }

// read calls inner with a prefix of p, unless earlier reads have exceeded a limit.
func (l *frameLimiter) read(p []byte, inner func([]byte) (int, error)) (int, error) {
	if l.bytes > maxUnauthenticatedBytes || l.calls > maxUnauthenticatedCalls {
		return 0, errTooMuchData
	}
	if l.payloadLeft > 0 {
		n, err := inner(p[:min(len(p), l.payloadLeft)])
		l.bytes, l.payloadLeft = l.bytes+n, l.payloadLeft-n
		return n, err
	}
	n, err := inner(p[:min(len(p), frameHeaderBytes-len(l.header))])
	l.bytes, l.header = l.bytes+n, append(l.header, p[:n]...)
	if h := l.header; len(h) == frameHeaderBytes {
		if h[3] == headersFrame {
			l.calls++
		}
		l.header, l.payloadLeft = h[:0], int(h[0])<<16|int(h[1])<<8|int(h[2])
	}
	return n, err
}
