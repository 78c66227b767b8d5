package loadcmd

import (
	"bufio"
	"bytes"
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// csvWriter writes CSV as RFC 4180 describes it, lines ending in LF.
type csvWriter struct {
	w    *bufio.Writer
	cell []byte
}

func newCSV(w io.Writer, s *schema.Schema) *csvWriter {
	c := &csvWriter{w: bufio.NewWriterSize(w, 1<<16)}
	for i := range s.Fields {
		c.put(i, []byte(s.Fields[i].Name))
	}
	c.endRow()
	return c
}

func (c *csvWriter) block(cols []*column.Vector, rows int) error {
	for i := range rows {
		for k, v := range cols {
			if v.IsNull(i) {
				c.comma(k)
			} else {
				c.cell = text(c.cell[:0], v, i)
				c.put(k, c.cell)
			}
		}
		c.endRow()
	}
	return nil
}

func (c *csvWriter) comma(k int) {
	if k > 0 {
		c.w.WriteByte(',') // bufio remembers write errors, and the final Flush returns them
	}
}

// put writes a cell that is not NULL.
func (c *csvWriter) put(k int, b []byte) {
	c.comma(k)
	if len(b) > 0 && !bytes.ContainsAny(b, ",\"\r\n") {
		c.w.Write(b)
		return
	}
	c.w.WriteByte('"')
	c.w.Write(bytes.ReplaceAll(b, []byte{'"'}, []byte{'"', '"'}))
	c.w.WriteByte('"')
}

func (c *csvWriter) endRow() { c.w.WriteByte('\n') }

func (c *csvWriter) end() error { return c.w.Flush() }
