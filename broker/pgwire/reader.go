package pgwire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// errMessageTooLarge is returned when a client announces a body above the limit.
var errMessageTooLarge = errors.New("message too large")

// boundedReader implements pgproto3.ChunkReader. It checks the size of each message body before
// allocating memory, which pgproto3 does not do. The limit is small until the client has
// authenticated.
type boundedReader struct {
	r     *bufio.Reader
	limit int
	// body is reused for bodies up to maxReuse. Messages are valid only until the next Receive, so
	// callers copy any data that they retain.
	body []byte
}

const (
	// unauthenticatedLimit bounds messages before login: a password or SASL
	// message is far smaller.
	unauthenticatedLimit = 64 << 10
	maxReuse             = 64 << 10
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
	if n > maxReuse {
		return b.large(n)
	}
	if cap(b.body) < n {
		b.body = make([]byte, max(n, 1024))
	}
	_, err := io.ReadFull(b.r, b.body[:n])
	return b.body[:n], err
}

// syncFollows reports whether the next message is Sync, apart from Flush and Close messages. It
// consumes nothing.
//
// It waits for the next message, which is safe because a client cannot expect a response before it
// sends Sync or Flush. After a Flush, it only inspects what has already arrived.
func (b *boundedReader) syncFollows() bool {
	const headerSize = 5
	flushed := false
	for at := 0; ; {
		if flushed && at+headerSize > b.r.Buffered() {
			return false
		}
		data, err := b.r.Peek(at + headerSize)
		if err != nil {
			return false
		}
		kind, size := data[at], int(binary.BigEndian.Uint32(data[at+1:]))
		if kind != 'H' && kind != 'C' || size > b.r.Size() {
			return kind == 'S'
		}
		flushed = flushed || kind == 'H'
		at += 1 + size
	}
}

// large reads a body that is too large for the reusable buffer. It allocates as bytes arrive
// instead of trusting the announced length.
func (b *boundedReader) large(n int) ([]byte, error) {
	var buf []byte
	for len(buf) < n {
		have := len(buf)
		next := min(n, max(2*have, maxReuse))
		buf = append(buf, make([]byte, next-have)...)
		if _, err := io.ReadFull(b.r, buf[have:]); err != nil {
			return nil, err
		}
	}
	return buf, nil
}
