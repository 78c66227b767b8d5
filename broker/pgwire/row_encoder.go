package pgwire

import (
	"encoding/binary"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// encoder writes the rows of batches as DataRow messages.
type encoder struct {
	w       *writer
	ctx     *fn.Context
	formats []int16
}

// rowsBytes is how many bytes of encoded rows accumulate before they are passed to the connection's
// writer.
const rowsBytes = 32 << 10

// rowBuffers pools encoding buffers, so that idle connections hold none.
var rowBuffers = sync.Pool{New: func() any {
	b := make([]byte, 0, rowsBytes+rowsBytes/4)
	return &b
}}

// rows queues rows [from, to) as DataRow messages. It fails if the client has disconnected, and
// may fail if the statement is canceled.
func (e *encoder) rows(b *column.Batch, from, to int) (err error) {
	defer sqlerr.RecoverAbort(&err)
	room := rowBuffers.Get().(*[]byte)
	buf := (*room)[:0]
	for i := from; i < to; i++ {
		buf = e.row(buf, b, i)
		if len(buf) >= rowsBytes {
			e.w.raw(buf)
			buf = buf[:0]
		}
	}
	e.w.raw(buf)
	if cap(buf) <= 4*rowsBytes {
		*room = buf
	}
	rowBuffers.Put(room)
	return e.w.err
}

// row appends a DataRow message.
func (e *encoder) row(buf []byte, b *column.Batch, i int) []byte {
	start, n := len(buf), len(b.Cols)
	buf = append(buf, 'D', 0, 0, 0, 0, byte(n>>8), byte(n))
	for k, v := range b.Cols {
		at := len(buf)
		if v.IsNull(i) {
			buf = append(buf, 0xff, 0xff, 0xff, 0xff)
			continue
		}
		buf = append(buf, 0, 0, 0, 0)
		if formatOf(e.formats, k) == formatBinary {
			buf = appendBinary(buf, e.ctx, v, i)
		} else {
			buf = textio.FormatText(buf, e.ctx, v, i)
		}
		putLen(buf, at, len(buf)-at-4)
	}
	putLen(buf, start+1, len(buf)-start-1)
	return buf
}

func putLen(buf []byte, at, n int) { binary.BigEndian.PutUint32(buf[at:], uint32(n)) }
