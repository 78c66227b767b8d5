package bulk

import (
	"bytes"
	"slices"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// rawField is a field of an input row. In CSV, quoted means that the field was quoted. In the text
// and binary formats, it marks NULL. escaped is true if a text field contains backslashes.
type rawField struct {
	text            []byte
	quoted, escaped bool
}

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
			end = c.endOfRecord(rest)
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

// endOfRecord returns the offset of the first newline outside quotes, or -1.
func (c *CopyIn) endOfRecord(data []byte) int {
	end := bytes.IndexByte(data, '\n')
	if end >= 0 && bytes.IndexByte(data[:end], c.opt.Quote) < 0 {
		return end
	}
	quoted := false
	for i := 0; i < len(data); i++ {
		switch b := data[i]; {
		case quoted && b == c.opt.Escape && c.opt.Escape != c.opt.Quote:
			i++
		case b == c.opt.Quote:
			quoted = !quoted
		case b == '\n' && !quoted:
			return i
		}
	}
	return -1
}

func (c *CopyIn) takeLine(line []byte, csv bool) error {
	if len(line) == 2 && string(line) == `\.` {
		c.ended = true
		return nil
	}
	if !c.valid && !utf8.Valid(line) {
		return c.inputError("22021", "invalid byte sequence for encoding \"UTF8\"")
	}
	var err error
	if csv {
		err = c.splitCSV(line)
	} else {
		c.splitText(line)
	}
	if err != nil {
		return err
	}
	if !c.begun {
		c.begun = true
		if len(c.partitions) > 0 {
			c.applyLinePartitions()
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
		null := string(p.text) == c.opt.Null
		if csv {
			null = null && (!p.quoted || f.forceNull) && !f.forceNotNull
		} else {
			null = p.quoted // splitText marks NULL this way
		}
		if null {
			f.v.AppendNull()
		} else if err := f.add(c.r.FnCtx, p.text); err != nil {
			return c.at(err, c.line, f, p.text)
		}
	}
	return c.row()
}

func (c *CopyIn) checkHeader() error {
	if !c.opt.Match {
		return nil
	}
	if len(c.parts) != len(c.fields) {
		return c.inputError("22P04", "wrong number of fields in header line: got %d, expected %d", len(c.parts), len(c.fields))
	}
	for i := range c.fields {
		if got, want := string(c.parts[i].text), c.fields[i].field.Name; got != want {
			return c.inputError("22P04", "column name mismatch in header line field %d: got %q, expected %q", i+1, got, want)
		}
	}
	return nil
}

// splitText splits a line of the text format into c.parts, and marks NULL fields as quoted.
func (c *CopyIn) splitText(line []byte) {
	if len(c.fields) == 0 && len(line) == 0 {
		c.parts = c.parts[:0]
		return
	}
	c.split(line)
	if bytes.IndexByte(line, '\\') >= 0 {
		c.joinEscaped()
	}
	for i := range c.parts {
		p := &c.parts[i]
		if p.quoted = string(p.text) == c.opt.Null; p.escaped && !p.quoted {
			p.text = unescape(p.text)
		}
	}
}

// split cuts a line at its delimiters.
func (c *CopyIn) split(line []byte) {
	c.parts = c.parts[:0]
	for {
		end := bytes.IndexByte(line, c.opt.Delimiter)
		if end < 0 {
			c.parts = append(c.parts, rawField{text: line})
			return
		}
		c.parts = append(c.parts, rawField{text: line[:end]})
		line = line[end+1:]
	}
}

// joinEscaped rejoins fields that were split at an escaped delimiter, and marks fields that contain
// backslashes.
func (c *CopyIn) joinEscaped() {
	out := c.parts[:0]
	open := false // the previous field continues
	for _, p := range c.parts {
		if open {
			last := &out[len(out)-1]
			last.text = last.text[:len(last.text)+1+len(p.text)] // both are slices of the same line
		} else {
			out = append(out, p)
		}
		last := &out[len(out)-1]
		last.escaped = bytes.IndexByte(last.text, '\\') >= 0
		open = last.escaped && endsInEscape(last.text)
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

// digits parses up to most digits, and returns their count and value.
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

// splitCSV splits a CSV record into c.parts.
func (c *CopyIn) splitCSV(line []byte) error {
	if bytes.IndexByte(line, c.opt.Quote) < 0 {
		c.split(line)
		return nil
	}
	c.parts = c.parts[:0]
	for start := 0; ; {
		p, end, err := c.csvField(line, start)
		if err != nil {
			return err
		}
		c.parts = append(c.parts, p)
		if end >= len(line) {
			return nil
		}
		start = end + 1
	}
}

// csvField reads the field that begins at start and returns where it ends.
func (c *CopyIn) csvField(line []byte, start int) (p rawField, end int, err error) {
	o := c.opt
	end = start
	for end < len(line) && line[end] != o.Delimiter && line[end] != o.Quote {
		end++
	}
	if end == len(line) || line[end] == o.Delimiter {
		return rawField{text: line[start:end]}, end, nil
	}
	text, quoted := slices.Clone(line[start:end]), false
	for i := end; i < len(line); i++ {
		switch b := line[i]; {
		case quoted && b == o.Escape && i+1 < len(line) && (line[i+1] == o.Quote || line[i+1] == o.Escape):
			i++
			text = append(text, line[i])
		case b == o.Quote:
			quoted = !quoted
		case b == o.Delimiter && !quoted:
			return rawField{text: text, quoted: true}, i, nil
		default:
			text = append(text, b)
		}
	}
	if quoted {
		return p, 0, c.inputError("22P04", "unterminated CSV quoted field")
	}
	return rawField{text: text, quoted: true}, len(line), nil
}
