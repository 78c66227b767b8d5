package file

import (
	"cmp"
	"iter"
	"path"
	"slices"

	"github.com/alluviumdb/alluvium/internal/csvtext"
)

// dialect describes the syntax of a CSV file. Real files deviate from RFC 4180 with other
// delimiters, backslash escapes and CR line endings.
type dialect struct {
	csvtext.Dialect
	doubled bool // the delimiter is doubled, e.g. ||
}

// dialectRecords is the number of records sampled for dialect detection.
const dialectRecords = 100

// delimiters are the candidates to try if the default delimiter does not split the file into
// columns.
const delimiters = ",;\t|\x01\x1f~^:"

// detectDialect infers a dialect from the start of a file. Explicit options take precedence.
func detectDialect(name string, head []byte, opt Options) dialect {
	usual := byte(',')
	if ext, _ := splitName(path.Base(name)); ext == ".tsv" {
		usual = '\t'
	}
	d := dialect{Dialect: csvtext.Dialect{
		Syntax: csvtext.File, Delimiter: usual, Quote: '"', Escape: opt.Escape, Terminator: lineEnd(head), NoQuotes: opt.NoQuotes, MaxFields: maxCells,
	}}
	if opt.Delimiter != 0 {
		d.Delimiter = opt.Delimiter
		return d.withEscape(head).withQuoting(head)
	}
	best, base := 1, d
	for _, delim := range []byte(string(usual) + delimiters) {
		base.Delimiter = delim
		try := base.withEscape(head).withQuoting(head)
		n := try.columns(head, len(opt.Header))
		if n > best {
			best, d = n, try
		}
		if delim == usual && n > 1 {
			break
		}
	}
	d.doubled = best > 2 && d.isDoubled(head)
	return d
}

// isDoubled reports whether every second cell of the first records is empty, which indicates a
// doubled delimiter such as ||.
func (d dialect) isDoubled(head []byte) bool {
	s := d.newSplitter()
	for k, status := range s.records(head) {
		switch {
		case status != csvtext.OK || k == dialectRecords:
			return k > 1
		case len(s.Fields)%2 == 0:
			return false
		}
		for i := 1; i < len(s.Fields); i += 2 {
			if !s.isEmpty(i) {
				return false
			}
		}
	}
	return true
}

// lineEnd returns '\r' if the first record ends with a lone CR, and '\n' otherwise.
func lineEnd(head []byte) byte {
	quoted := false
	for i, c := range head {
		switch {
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '\n':
			return '\n'
		case c == '\r' && i+1 < len(head) && head[i+1] != '\n':
			return '\r'
		}
	}
	return '\n'
}

// withEscape enables backslash escapes if head fails to parse at a quote that follows a backslash.
func (d dialect) withEscape(head []byte) dialect {
	s := d.newSplitter()
	for _, status := range s.records(head) {
		if status == csvtext.TextAfterQuote && s.BackslashQuote {
			d.Escape = cmp.Or(d.Escape, '\\')
		}
	}
	return d
}

// withQuoting returns the dialect without quoting if the text is tab-separated, its first record
// has no quoted cell, and a later quote is a syntax error.
func (d dialect) withQuoting(head []byte) dialect {
	s := d.newSplitter()
	for k, status := range s.records(head) {
		if d.Delimiter != '\t' || k == 0 && status == csvtext.OK && s.anyQuoted() {
			break
		}
		d.NoQuotes = d.NoQuotes || status == csvtext.TextAfterQuote
	}
	return d
}

// columns returns the number of cells per record in head. It returns 0 if the records disagree with
// each other or with a nonzero want.
func (d dialect) columns(head []byte, want int) int {
	s := d.newSplitter()
	for k, status := range s.records(head) {
		switch {
		case k == dialectRecords:
			return want
		case status == csvtext.TextAfterQuote:
			return 0
		case status == csvtext.OK && !s.blank(): // head can end with an incomplete record
			want = cmp.Or(want, len(s.Fields))
			if s.trim(want); len(s.Fields) != want {
				return 0
			}
		}
	}
	return want
}

// maxCells limits the number of cells in a record. A parsed cell takes more memory than its
// one-byte delimiter, so limiting the record's size in bytes is not enough.
const maxCells = 1 << 17

// csvSplitter extends the CSV tokenizer to handle doubled delimiters (a||b) and a delimiter at the
// end of a line.
type csvSplitter struct {
	*csvtext.Tokenizer
	doubled bool
}

func (d dialect) newSplitter() csvSplitter {
	return csvSplitter{csvtext.NewTokenizer(d.Dialect), d.doubled}
}

// isEmpty reports whether cell i is empty and unquoted.
func (s *csvSplitter) isEmpty(i int) bool { return len(s.Fields[i].Text) == 0 && !s.Fields[i].Quoted }

// trim drops an empty cell after the first n, because some writers end each line with a delimiter.
func (s *csvSplitter) trim(n int) {
	if len(s.Fields) == n+1 && s.isEmpty(n) {
		s.Fields = s.Fields[:n]
	}
}

// blank reports whether the current record is an empty line.
func (s *csvSplitter) blank() bool { return len(s.Fields) == 1 && s.isEmpty(0) }

func (s *csvSplitter) anyQuoted() bool {
	return slices.ContainsFunc(s.Fields, func(f csvtext.Field) bool { return f.Quoted })
}

// collapseDoubledDelimiters drops the empty cells inside doubled delimiters. It returns false if the record has
// a single delimiter outside quotes.
func (s *csvSplitter) collapseDoubledDelimiters() bool {
	if !s.doubled {
		return true
	}
	for i := 1; i < len(s.Fields); i += 2 {
		if !s.isEmpty(i) {
			return false
		}
	}
	if len(s.Fields)%2 == 0 {
		return false
	}
	n := (len(s.Fields) + 1) / 2
	for i := range n {
		s.Fields[i] = s.Fields[2*i]
	}
	s.Fields = s.Fields[:n]
	return true
}

// records splits text, and yields the number and status of each record up to the first invalid one.
func (s *csvSplitter) records(text []byte) iter.Seq2[int, csvtext.Status] {
	return func(yield func(int, csvtext.Status) bool) {
		for k := 0; len(text) > 0; k++ {
			n, status := s.Split(text)
			if !yield(k, status) || status != csvtext.OK {
				return
			}
			text = text[n:]
		}
	}
}
