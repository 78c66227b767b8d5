// Package csvtext splits CSV text into records and fields for file loads, stream decoders and COPY.
// Headers, NULLs, character encodings and error messages are left to the callers.
//
// Unlike encoding/csv, it reports whether a field was quoted, which distinguishes NULL from an empty
// string, supports other quote and escape characters, and does not allocate per record.
package csvtext

import "bytes"

// Syntax selects how records end and where quotes may appear.
type Syntax uint8

const (
	// File is RFC 4180 for input that is read in pieces. A record is incomplete until its
	// Dialect.Terminator. A CR before the terminator is dropped.
	File Syntax = iota
	// Message is RFC 4180 for complete input. A record ends at a CR, an LF or the end of the input.
	// Read it with [Tokenizer.EachField].
	Message
	// Postgres is the syntax of COPY. The input is exactly one record; see [Tokenizer.RecordEnd].
	// Any part of a field may be quoted, so a"b,c"d is the single field ab,cd.
	Postgres
)

// Dialect describes a variant of CSV.
type Dialect struct {
	Syntax           Syntax
	Delimiter, Quote byte
	// Escape is the byte that makes a following Quote or Escape literal inside a quoted field. In
	// the File and Message syntaxes, a doubled quote is always a literal quote too, and 0 means
	// that there is no escape byte.
	Escape     byte
	Terminator byte // File syntax only: the byte that ends a record, LF or CR
	NoQuotes   bool // File syntax only: treat Quote as an ordinary character
	MaxFields  int  // File syntax only: limit on the fields of a record; 0 means no limit
}

// Field is a field without its quotes and escapes.
type Field struct {
	Text   []byte
	Quoted bool
}

// Status is the outcome of reading a record.
type Status uint8

// The statuses.
const (
	OK             Status = iota // the record has ended
	Incomplete                   // the input ends within quotes or, for File, before the terminator
	TextAfterQuote               // unexpected text follows the closing quote of the last field read
	TooManyFields                // the record continues after Dialect.MaxFields fields
	Stopped                      // the callback of EachField returned false
)

// Tokenizer splits records of one dialect. It is not safe for concurrent use.
type Tokenizer struct {
	// Dialect is fixed, except that Escape and NoQuotes may change between calls.
	Dialect
	// Fields is the result of Split. It may alias the input, and is valid until the next call.
	Fields []Field
	// BackslashQuote and BackslashPair help the caller detect whether a file uses backslash
	// escapes. BackslashQuote is true if the record's last closing quote followed a backslash.
	// BackslashPair becomes and stays true when, with no Escape set, a quoted field has two
	// consecutive backslashes after its last doubled quote.
	BackslashQuote, BackslashPair bool

	scratch []byte    // fields that are not contiguous in the input
	stops   [256]bool // bytes that end unquoted text
}

// NewTokenizer returns a tokenizer for d.
func NewTokenizer(d Dialect) *Tokenizer {
	t := &Tokenizer{Dialect: d}
	t.stops[d.Delimiter] = true
	switch d.Syntax {
	case File:
		t.stops[d.Terminator] = true
	case Message:
		t.stops['\n'], t.stops['\r'] = true, true
	case Postgres:
		t.stops[d.Quote] = true
	}
	return t
}

// EachField calls f for the fields of the first record of b in Message syntax, and returns the input
// after the record. A field is valid until f returns. If f returns false, the status is Stopped.
// Unlike Split, EachField stores no fields, so a record may have any number of them.
func (t *Tokenizer) EachField(b []byte, f func(Field) bool) (rest []byte, status Status) {
	for i := 0; ; i++ {
		var field Field
		if i < len(b) && b[i] == t.Quote {
			t.scratch = t.scratch[:0]
			if field.Text, i = t.unquote(b, i+1); i < 0 {
				return nil, Incomplete
			}
			field = Field{t.join(0, field.Text), true}
		} else {
			end := t.unquotedEnd(b, i)
			field.Text, i = b[i:end], end
		}
		switch {
		case !f(field):
			return nil, Stopped
		case i == len(b):
			return nil, OK
		case b[i] == t.Delimiter:
		case t.stops[b[i]]:
			return b[i+1:], OK
		default:
			return nil, TextAfterQuote
		}
	}
}

// Split reads the first record of b, in File or Postgres syntax, into t.Fields. n is the record's
// length including its terminator. After an error, n is 0 and t.Fields holds the fields read so far.
func (t *Tokenizer) Split(b []byte) (n int, status Status) {
	t.Fields, t.scratch, t.BackslashQuote = t.Fields[:0], t.scratch[:0], false
	if t.Syntax == Postgres {
		return t.splitPostgres(b)
	}
	for i := 0; ; {
		var f Field
		if i < len(b) && b[i] == t.Quote && !t.NoQuotes {
			if f.Text, i = t.quotedField(b, i+1); i < 0 {
				return 0, Incomplete
			}
			f.Quoted = true
		} else {
			end := t.unquotedEnd(b, i)
			f.Text, i = b[i:end], end
		}
		t.Fields = append(t.Fields, f)
		if i == len(b) || b[i] != t.Delimiter || b[i] == t.Terminator {
			return t.endRecord(b, i)
		}
		if i++; len(t.Fields) == t.MaxFields {
			return 0, TooManyFields
		}
	}
}

// endRecord checks that the record ends at i, the position after its last field.
func (t *Tokenizer) endRecord(b []byte, i int) (int, Status) {
	switch {
	case i == len(b):
		t.Fields = t.Fields[:len(t.Fields)-1]
		return 0, Incomplete
	case !t.stops[b[i]]:
		return 0, TextAfterQuote
	}
	if f := &t.Fields[len(t.Fields)-1]; !f.Quoted && len(f.Text) > 0 && f.Text[len(f.Text)-1] == '\r' {
		f.Text = f.Text[:len(f.Text)-1]
	}
	return i + 1, OK
}

// unquotedEnd returns the end of the unquoted text that starts at i.
func (t *Tokenizer) unquotedEnd(b []byte, i int) int {
	for uint(i) < uint(len(b)) && !t.stops[b[i]] {
		i++
	}
	return i
}

// quotedField reads a field of a File from the position after its opening quote. next is the position at
// which a delimiter or terminator must follow, or -1 if the field is incomplete.
func (t *Tokenizer) quotedField(b []byte, start int) (text []byte, next int) {
	from := len(t.scratch)
	if text, next = t.unquote(b, start); next < 0 {
		return nil, -1
	}
	if next == len(b) { // More input is needed: this quote may be the first half of a doubled quote.
		return nil, -1
	}
	t.BackslashQuote = b[next-2] == '\\'
	if !t.BackslashPair && t.Escape == 0 && bytes.IndexByte(text, '\\') >= 0 {
		t.BackslashPair = bytes.Contains(text, []byte(`\\`))
	}
	if b[next] == '\r' && t.Terminator == '\n' && (next+1 == len(b) || b[next+1] == '\n') {
		next++
	}
	return t.join(from, text), next
}

// unquote reads quoted text from the position after its opening quote. It appends the text before
// the last escape to t.scratch and returns the rest, so that text without escapes is not copied.
// next is the position after the closing quote, or -1 if there is none.
func (t *Tokenizer) unquote(b []byte, start int) (tail []byte, next int) {
	escape := t.Escape
	if escape == 0 && t.Syntax != Postgres {
		escape = t.Quote
	}
	for i, quote := start, -1; ; {
		if quote < i { // Reuse the quote's position; searching after each escape would take quadratic time.
			k := bytes.IndexByte(b[i:], t.Quote)
			if k < 0 {
				return nil, -1
			}
			quote = i + k
		}
		at := quote
		if escape != t.Quote {
			if k := bytes.IndexByte(b[i:quote], escape); k >= 0 {
				at = i + k
			}
		}
		i = at + 1
		switch {
		case i < len(b) && (b[i] == t.Quote || b[i] == b[at]) && (b[at] == escape || t.Syntax != Postgres):
			t.scratch = append(t.scratch, b[start:at]...)
			start, i = i, i+1
		case at == quote:
			return b[start:at], i
		}
	}
}

// join returns t.scratch[from:] followed by tail. Earlier fields stay valid if t.scratch is
// reallocated.
func (t *Tokenizer) join(from int, tail []byte) []byte {
	if len(t.scratch) == from {
		return tail
	}
	t.scratch = append(t.scratch, tail...)
	return t.scratch[from:]
}

// splitPostgres reads fields that alternate between unquoted and quoted text.
func (t *Tokenizer) splitPostgres(b []byte) (int, Status) {
	if bytes.IndexByte(b, t.Quote) < 0 {
		t.Fields = AppendUnquoted(t.Fields, b, t.Delimiter)
		return len(b), OK
	}
	for i := 0; i <= len(b); i++ {
		from, end := len(t.scratch), t.unquotedEnd(b, i)
		text, quoted := b[i:end], false
		for end < len(b) && b[end] == t.Quote {
			t.scratch, quoted = append(t.scratch, text...), true
			if text, i = t.unquote(b, end+1); i < 0 {
				return 0, Incomplete
			}
			if end = t.unquotedEnd(b, i); end > i {
				t.scratch, text = append(t.scratch, text...), b[i:end]
			}
		}
		t.Fields, i = append(t.Fields, Field{t.join(from, text), quoted}), end
	}
	return len(b), OK
}

// RecordEnd returns the offset of the first LF outside quotes in Postgres syntax, or -1.
func (t *Tokenizer) RecordEnd(b []byte) int {
	end := bytes.IndexByte(b, '\n')
	if end >= 0 && bytes.IndexByte(b[:end], t.Quote) < 0 {
		return end
	}
	quote, escape, quoted := t.Quote, t.Escape, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == quote:
			quoted = !quoted
		case c == escape && quoted:
			i++
		case c == '\n' && !quoted:
			return i
		}
	}
	return -1
}

// AppendUnquoted splits line at every delimiter and appends the fields, which alias line, to dst.
func AppendUnquoted(dst []Field, line []byte, delimiter byte) []Field {
	for {
		end := bytes.IndexByte(line, delimiter)
		if end < 0 {
			return append(dst, Field{Text: line})
		}
		dst, line = append(dst, Field{Text: line[:end]}), line[end+1:]
	}
}
