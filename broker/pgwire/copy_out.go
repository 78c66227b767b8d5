package pgwire

import (
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// binaryCopyHead begins a binary copy: the signature, no flags, no extension.
const binaryCopyHead = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"

// copyOut sends the rows of a COPY … TO STDOUT.
func (c *conn) copyOut(p *portal) error {
	cols, opt := p.result.Columns(), p.result.Copy()
	binary := opt.Format == "binary"
	c.copyOutResponse(len(cols), binary)
	e := copyEncoder{encoder: encoder{w: c.out, ctx: p.result.FnContext()}}
	if binary {
		e.formats, e.head = []int16{formatBinary}, binaryCopyHead
	} else {
		e.lines = bulk.NewCopyWriter(opt, e.ctx, cols)
		if opt.Header {
			e.begin()
			e.buf = opt.AppendHeader(e.buf, cols)
			e.end()
		}
	}
	n := 0
	for {
		if err := p.fill(); err != nil {
			return err
		}
		if p.done {
			break
		}
		n += p.batch.N
		p.next = p.batch.N
		if err := e.rows(p.batch); err != nil {
			return err
		}
	}
	if binary {
		e.begin()
		e.buf = append(append(e.buf, e.head...), 0xff, 0xff) // a field count of -1 ends a binary COPY
		e.end()
	}
	c.out.raw(e.buf)
	c.out.begin('c') // CopyDone
	c.out.end()
	return c.complete(p, n)
}

func (c *conn) copyOutResponse(cols int, binary bool) {
	format := int16(formatText)
	if binary {
		format = formatBinary
	}
	c.out.begin('H')
	c.out.buf = append(c.out.buf, byte(format))
	c.out.int16(int16(cols))
	for range cols {
		c.out.int16(format)
	}
	c.out.end()
}

// copyEncoder writes rows as CopyData messages, one for each row as PostgreSQL does.
type copyEncoder struct {
	encoder
	lines *bulk.CopyWriter // formats text and CSV rows; nil for the binary format
	// head is the pending file header. Clients expect it at the start of the first message, as
	// PostgreSQL sends it.
	head  string
	buf   []byte
	start int // offset of the current message in buf
}

func (e *copyEncoder) begin() {
	e.start = len(e.buf)
	e.buf = append(e.buf, 'd', 0, 0, 0, 0)
}

func (e *copyEncoder) end() { putLen(e.buf, e.start+1, len(e.buf)-e.start-1) }

// rows queues a batch as CopyData messages. It fails if the client has disconnected, and
// may fail if the statement is canceled.
func (e *copyEncoder) rows(b *column.Batch) (err error) {
	defer sqlerr.RecoverAbort(&err)
	for i := range b.N {
		switch {
		case e.lines == nil && e.head != "":
			e.begin()
			first := e.row(nil, b, i)
			e.buf = append(append(e.buf, e.head...), first[5:]...)
			e.end()
			e.head = ""
		case e.lines == nil:
			// A binary COPY row has the same layout as a DataRow body.
			e.start = len(e.buf)
			e.buf = e.row(e.buf, b, i)
			e.buf[e.start] = 'd'
		default:
			e.begin()
			e.buf = e.lines.AppendRow(e.buf, b, i)
			e.end()
		}
		if len(e.buf) >= rowsBytes {
			e.w.raw(e.buf)
			e.buf = textio.ReuseBuffer(e.buf)
		}
	}
	return e.w.err
}
