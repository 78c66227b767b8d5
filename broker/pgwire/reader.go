package pgwire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// errMessageTooLarge is returned when a client announces a body above the limit.
var errMessageTooLarge = errors.New("message too large")

// boundedReader implements pgproto3.ChunkReader. It checks the size of each message body before
// allocating memory, which pgproto3 does not do. The limit is small until the client has
// authenticated.
type boundedReader struct {
	r     *bufio.Reader
	limit int
	// reserve charges the session for a body above maxReuse. It is nil before login.
	// reserved is true if the last body was charged.
	reserve  func(bytes int64) error
	reserved bool
	// retain charges the session for the buffer of a lookahead, which the connection keeps.
	retain func(bytes int64) error
	// body is reused for bodies up to maxReuse. Messages are valid only until the next Receive, so
	// callers copy any data that they retain.
	body []byte
}

const (
	// unauthenticatedLimit bounds messages before login: a password or SASL
	// message is far smaller.
	unauthenticatedLimit = 64 << 10
	// maxReuse is the size up to which a message or a buffer is not charged. It is small because pgproto3
	// keeps the last message of each type, in each of up to MaxConnections connections.
	maxReuse = 4 << 10
	// firstReadBytes is how much is allocated for a large body before any of it has arrived.
	firstReadBytes = 64 << 10
)

func newBoundedReader(r io.Reader) *boundedReader {
	return &boundedReader{r: bufio.NewReaderSize(r, 8<<10), limit: unauthenticatedLimit}
}

// Next returns the next n bytes, which are valid until the next call. pgproto3 calls it once for a
// message's header and once for its body.
func (b *boundedReader) Next(n int) ([]byte, error) {
	if n < 0 || n > b.limit {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", errMessageTooLarge, n, b.limit)
	}
	if b.reserved = n > maxReuse && b.reserve != nil; b.reserved {
		// Decoding copies the body, and makes a slice of 24 bytes for each parameter of at least 4 bytes.
		if err := b.reserve(int64(2*n + 24*min(n/4, math.MaxUint16))); err != nil {
			return nil, err
		}
	}
	if n > maxReuse {
		return b.large(n)
	}
	if cap(b.body) < n {
		b.body = make([]byte, max(n, 1024))
	}
	_, err := io.ReadFull(b.r, b.body[:n])
	return b.body[:n], err
}

// syncFollows reports whether the next message is Sync, apart from Flush and Close messages.
func (b *boundedReader) syncFollows() bool {
	next := lookahead{in: b}
	kind, size := next.header()
	for ; kind == 'C'; kind, size = next.header() {
		next.at += size
	}
	return kind == 'S'
}

// maxLookahead is the number of unread bytes that a lookahead can inspect.
const maxLookahead = 256 << 10

// lookahead iterates over the unread messages, except for Flush, and consumes nothing.
//
// It waits for the next message, which is safe because a client cannot expect a response before it
// sends Sync or Flush. After a Flush, it only inspects what has already arrived.
type lookahead struct {
	in      *boundedReader
	at      int // offset of the next message
	flushed bool
}

const headerSize = 5

// peek returns the next n bytes, or nil if they are not available.
func (l *lookahead) peek(n int) []byte {
	end := l.at + n
	if end > maxLookahead || l.flushed && end > l.in.r.Buffered() {
		return nil
	}
	if end > l.in.r.Size() { // only connections that send long pipelines get a large buffer
		if l.in.retain(maxLookahead) != nil {
			return nil
		}
		l.in.r = bufio.NewReaderSize(l.in.r, maxLookahead)
	}
	data, err := l.in.r.Peek(end)
	if err != nil {
		return nil
	}
	return data[l.at:]
}

// header returns the type and the total size of the next message. The type is 0 if there is none.
func (l *lookahead) header() (kind byte, size int) {
	for {
		data := l.peek(headerSize)
		if data == nil {
			return 0, 0
		}
		if kind, size = data[0], 1+int(binary.BigEndian.Uint32(data[1:])); size < headerSize {
			return 0, 0
		}
		if kind != 'H' {
			return kind, size
		}
		l.at, l.flushed = l.at+size, true
	}
}

// message advances past the next message. The type is 0 if there is none. The body is valid until
// the next call.
func (l *lookahead) message() (kind byte, body []byte) {
	kind, size := l.header()
	data := l.peek(size)
	if kind == 0 || data == nil {
		return 0, nil
	}
	l.at += size
	return kind, data[headerSize:]
}

// large reads a body that is too large for the reusable buffer. It allocates as bytes arrive
// instead of trusting the announced length.
func (b *boundedReader) large(n int) ([]byte, error) {
	var buf []byte
	for len(buf) < n {
		have := len(buf)
		next := min(n, max(2*have, firstReadBytes))
		buf = append(buf, make([]byte, next-have)...)
		if _, err := io.ReadFull(b.r, buf[have:]); err != nil {
			return nil, err
		}
	}
	return buf, nil
}
