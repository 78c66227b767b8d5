package batchcodec

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/arrow/memory"
)

// NewReader opens an untrusted Arrow IPC stream, and bounds its allocations by the length of data.
// Array contents are not validated, so the caller must recover from panics when it reads them.
// reserve, which may be nil, is called before each allocation, and makes the read fail if it returns false.
func NewReader(data []byte, reserve func(bytes int) bool) (*ipc.Reader, error) {
	mem := &boundedAllocator{left: 4*len(data) + 1<<16, reserve: reserve}
	return ipc.NewReaderFromMessageReader(&messages{rest: data}, ipc.WithAllocator(mem))
}

// boundedAllocator rejects allocations beyond what a well-formed stream of the same length needs.
// It leaves freeing to the garbage collector.
type boundedAllocator struct {
	memory.GoAllocator
	left    int
	reserve func(bytes int) bool
}

func (a *boundedAllocator) take(n int) {
	if n < 0 || n > a.left {
		panic("length exceeds the available data")
	}
	if a.reserve != nil && !a.reserve(n) {
		panic("the memory was refused")
	}
	a.left -= n
}

// Allocate implements memory.Allocator.
func (a *boundedAllocator) Allocate(size int) []byte {
	a.take(size)
	return a.GoAllocator.Allocate(size)
}

// Reallocate implements memory.Allocator.
func (a *boundedAllocator) Reallocate(size int, b []byte) []byte {
	a.take(max(size-len(b), 0))
	return a.GoAllocator.Reallocate(size, b)
}

// messages splits a stream held in memory into messages without copying.
type messages struct{ rest []byte }

// Retain and Release implement ipc.MessageReader.
func (m *messages) Retain()  {}
func (m *messages) Release() {}

const continuation = 0xFFFFFFFF

// Message returns the next message, io.EOF at the end of the stream.
func (m *messages) Message() (*ipc.Message, error) {
	if len(m.rest) == 0 {
		return nil, io.EOF
	}
	if len(m.rest) < 8 {
		return nil, fmt.Errorf("%w: truncated message", ErrMalformed)
	}
	if binary.LittleEndian.Uint32(m.rest) != continuation {
		return nil, fmt.Errorf("%w: missing continuation marker", ErrMalformed)
	}
	n := binary.LittleEndian.Uint32(m.rest[4:])
	if n == 0 {
		return nil, io.EOF
	}
	rest := m.rest[8:]
	if uint64(n) > uint64(len(rest)) {
		return nil, fmt.Errorf("%w: metadata size %d exceeds the available data", ErrMalformed, n)
	}
	meta, rest := memory.NewBufferBytes(rest[:n:n]), rest[n:]
	if err := verify(meta.Bytes()); err != nil {
		return nil, err
	}
	size := ipc.NewMessage(meta, memory.NewBufferBytes(nil)).BodyLen()
	if size < 0 || size > int64(len(rest)) {
		return nil, fmt.Errorf("%w: invalid body size %d", ErrMalformed, size)
	}
	m.rest = rest[size:]
	return ipc.NewMessage(meta, memory.NewBufferBytes(rest[:size:size])), nil
}
