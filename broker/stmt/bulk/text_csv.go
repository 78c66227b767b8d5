package bulk

import (
	"bytes"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// maxCopyLine bounds a line in bytes, because an incomplete line is buffered in memory.
const maxCopyLine = 256 << 20

// takeLines reads the lines of the text and CSV formats.
func (c *CopyIn) takeLines(data []byte, last bool) (used int, err error) {
	csv := c.opt.Format == "csv"
	c.valid = utf8.Valid(data[:bytes.LastIndexByte(data, '\n')+1])
	for used < len(data) && !c.ended {
		rest := data[used:]
		var end int
		if csv {
			end = c.csv.RecordEnd(rest)
		} else {
			end = endOfLine(rest)
		}
		next := end + 1
		if end < 0 {
			if !last {
				if len(rest) > maxCopyLine {
					return 0, c.inputError(sqlerr.ConfigLimitExceeded, "line is longer than %d bytes", maxCopyLine)
				}
				return used, nil
			}
			end, next, c.valid = len(rest), len(rest), false
		}
		line := rest[:end]
		if n := len(line); n > 0 && line[n-1] == '\r' {
			line = line[:n-1]
		}
		used += next
		c.line++
		if err := c.takeLine(line, csv); err != nil {
			return 0, err
		}
		if csv {
			c.line += int32(bytes.Count(line, []byte{'\n'}))
		}
	}
	if c.ended {
		return len(data), nil // ignore input after the end-of-data marker
	}
	return used, nil
}

// endOfLine returns the offset of the first unescaped newline, or -1.
func endOfLine(data []byte) int {
	for from := 0; ; {
		i := bytes.IndexByte(data[from:], '\n')
		if i < 0 {
			return -1
		}
		i += from
		if !endsInEscape(data[:i]) {
			return i
		}
		from = i + 1
	}
}

func (c *CopyIn) takeLine(line []byte, csv bool) error {
	if len(line) == 2 && string(line) == `\.` {
		c.ended = true
		return nil
	}
	if !c.valid && !utf8.Valid(line) {
		return c.inputError("22021", "invalid byte sequence for encoding \"UTF8\"")
	}
	// The line is split before its fields are counted, and the list stays while COPY waits for the client.
	const bytesPerField = 80 // the list grows by copying
	if bytesPerField*len(line) > fn.SmallBytes {
		if err := c.partsBuffer.Cover(c.ex.Memory, bytesPerField*int64(bytes.Count(line, []byte{c.opt.Delimiter}))); err != nil {
			return err
		}
	}
	if csv {
		if _, status := c.csv.Split(line); status != csvtext.OK {
			return c.inputError("22P04", "unterminated CSV quoted field")
		}
		c.parts = c.csv.Fields
	} else if err := c.splitText(line); err != nil {
		return err
	}
	if !c.begun {
		c.begun = true
		if len(c.partitions) > 0 {
			if err := c.applyLinePartitions(); err != nil {
				return err
			}
		}
		if c.opt.Header {
			return c.checkHeader()
		}
	}
	switch {
	case len(c.parts) > len(c.fields):
		return c.inputError("22P04", "extra data after last expected column")
	case len(c.parts) < len(c.fields):
		return c.inputError("22P04", "missing data for column %q", c.fields[len(c.parts)].field.Name)
	}
	for i := range c.fields {
		f, p := &c.fields[i], &c.parts[i]
		null := string(p.Text) == c.opt.Null
		if csv {
			null = null && (!p.Quoted || f.forceNull) && !f.forceNotNull
		} else {
			null = p.Quoted // in the text format, splitText sets Quoted to mark NULL
		}
		if null {
			f.v.AppendNull()
		} else if err := f.add(c, p.Text); err != nil {
			return c.withInputPosition(err, c.line, f, p.Text)
		}
	}
	return c.endRow()
}

func (c *CopyIn) checkHeader() error {
	if !c.opt.Match {
		return nil
	}
	if len(c.parts) != len(c.fields) {
		return c.inputError("22P04", "wrong number of fields in header line: got %d, expected %d", len(c.parts), len(c.fields))
	}
	for i := range c.fields {
		if got, want := string(c.parts[i].Text), c.fields[i].field.Name; got != want {
			return c.inputError("22P04", "column name mismatch in header line field %d: got %q, expected %q", i+1, got, want)
		}
	}
	return nil
}

// splitText splits a line of COPY's text format into c.parts. That format has no quoting, so the
// Quoted flag is reused to mark NULL fields.
func (c *CopyIn) splitText(line []byte) error {
	if len(c.fields) == 0 && len(line) == 0 {
		c.parts = c.parts[:0]
		return nil
	}
	c.parts = csvtext.AppendUnquoted(c.parts[:0], line, c.opt.Delimiter)
	escaped := bytes.IndexByte(line, '\\') >= 0
	if escaped {
		c.joinEscaped()
	}
	for i := range c.parts {
		p := &c.parts[i]
		if p.Quoted = string(p.Text) == c.opt.Null; escaped && !p.Quoted {
			// Octal and hexadecimal escapes can produce any byte.
			if p.Text = unescape(p.Text); !utf8.Valid(p.Text) {
				return c.inputError("22021", "invalid byte sequence for encoding \"UTF8\"")
			}
		}
	}
	return nil
}

// joinEscaped rejoins fields that were split at an escaped delimiter.
func (c *CopyIn) joinEscaped() {
	out := c.parts[:0]
	open := false // the previous field ended at an escaped delimiter
	for _, p := range c.parts {
		if open {
			last := &out[len(out)-1]
			// The two fields are adjacent slices of the same line, so extending the first covers
			// the delimiter and the second.
			last.Text = last.Text[:len(last.Text)+1+len(p.Text)]
		} else {
			out = append(out, p)
		}
		open = endsInEscape(out[len(out)-1].Text)
	}
	c.parts = out
}

// endsInEscape reports whether text ends with an odd number of backslashes.
func endsInEscape(text []byte) bool {
	n := 0
	for n < len(text) && text[len(text)-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

// unescape decodes backslash escapes.
func unescape(text []byte) []byte {
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			out = append(out, text[i])
			continue
		}
		i++
		switch b := text[i]; b {
		case 'b':
			out = append(out, '\b')
		case 'f':
			out = append(out, '\f')
		case 'n':
			out = append(out, '\n')
		case 'r':
			out = append(out, '\r')
		case 't':
			out = append(out, '\t')
		case 'v':
			out = append(out, '\v')
		case 'x':
			n, v := digits(text[i+1:], 16, 2)
			if n == 0 {
				out = append(out, b)
				continue
			}
			out = append(out, v)
			i += n
		case '0', '1', '2', '3', '4', '5', '6', '7':
			n, v := digits(text[i:], 8, 3)
			out = append(out, v)
			i += n - 1
		default:
			out = append(out, b)
		}
	}
	return out
}

// digits parses a number in the given base from the start of text. most is the maximum number of
// digits. It returns the number of digits consumed and their value.
func digits(text []byte, base, most int) (n int, v byte) {
	for n < min(most, len(text)) {
		at := bytes.IndexByte([]byte("0123456789abcdef")[:base], text[n]|0x20*boolByte(text[n] >= 'A'))
		if at < 0 {
			break
		}
		v = v*byte(base) + byte(at)
		n++
	}
	return n, v
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
