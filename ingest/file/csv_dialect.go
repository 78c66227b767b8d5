package file

import (
	"bytes"
	"path"
	"slices"
)

// dialect describes the syntax of a CSV file. Real files deviate from RFC 4180 with other
// delimiters, backslash escapes and CR line endings.
type dialect struct {
	delim, escape, eol byte // escape 0: quotes are doubled
	doubled            bool // the delimiter is doubled, e.g. ||
	noQuotes           bool // a quote is an ordinary character, as in IANA's text/tab-separated-values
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
	d := dialect{delim: usual, escape: opt.Escape, eol: lineEnd(head), noQuotes: opt.NoQuotes}
	if opt.Delimiter != 0 {
		d.delim = opt.Delimiter
		return d.withEscape(head, opt).withQuoting(head)
	}
	best := 1
	for _, delim := range []byte(string(usual) + delimiters) {
		try := dialect{delim: delim, escape: opt.Escape, eol: d.eol, noQuotes: opt.NoQuotes}.withEscape(head, opt).withQuoting(head)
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
	s := csvSplitter{dialect: d}
	for at, k := 0, 0; at < len(head) && k < dialectRecords; k++ {
		size := s.split(head[at:])
		if size <= 0 {
			return k > 1
		}
		at += size
		if s.blank() {
			continue
		}
		if len(s.cells)%2 == 0 {
			return false
		}
		for i := 1; i < len(s.cells); i += 2 {
			if len(s.cells[i]) > 0 || s.quoted[i] {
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
func (d dialect) withEscape(head []byte, opt Options) dialect {
	if opt.Escape != 0 {
		return d
	}
	s := csvSplitter{dialect: d}
	for at := 0; at < len(head); {
		n := s.split(head[at:])
		if n == badQuotes && s.slashQuote {
			d.escape = '\\'
		}
		if n <= 0 {
			break
		}
		at += n
	}
	return d
}

// withQuoting returns the dialect without quoting if the text is tab-separated, its first record
// has no quoted cell, and a later quote is a syntax error.
func (d dialect) withQuoting(head []byte) dialect {
	if d.delim != '\t' {
		return d
	}
	s := csvSplitter{dialect: d}
	for at := 0; at < len(head); {
		n := s.split(head[at:])
		d.noQuotes = d.noQuotes || n == badQuotes
		if n <= 0 || at == 0 && slices.Contains(s.quoted, true) {
			break
		}
		at += n
	}
	return d
}

// columns returns the number of cells per record in head. It returns 0 if the records disagree with
// each other or with a nonzero want.
func (d dialect) columns(head []byte, want int) int {
	s := csvSplitter{dialect: d}
	n := want
	for at, k := 0, 0; at < len(head) && k < dialectRecords; k++ {
		size := s.split(head[at:])
		if size <= 0 {
			if size == badQuotes {
				return 0
			}
			break // incomplete record at the end of head
		}
		at += size
		if s.blank() {
			continue
		}
		if n == 0 {
			n = len(s.cells)
		}
		if s.trim(n); len(s.cells) != n {
			return 0
		}
	}
	return n
}

// csvSplitter divides text into records and cells.
type csvSplitter struct {
	dialect
	cells   [][]byte
	quoted  []bool
	scratch []byte // cells that had escaped quotes
	// slashQuote is true if the last closing quote followed a backslash. slashes is true once a
	// quoted cell has contained two consecutive backslashes, which an escaping dialect would have
	// read as one.
	slashQuote, slashes bool
}

const (
	needMore     = -1
	badQuotes    = -2
	tooManyCells = -3
)

// maxCells bounds the cells of a record, each of which takes more memory than its delimiter.
const maxCells = 1 << 17

// trim drops an empty cell after the first n, because some writers end each line with a delimiter.
func (s *csvSplitter) trim(n int) {
	if len(s.cells) == n+1 && len(s.cells[n]) == 0 && !s.quoted[n] {
		s.cells = s.cells[:n]
	}
}

// blank reports whether the current record is an empty line.
func (s *csvSplitter) blank() bool {
	return len(s.cells) == 1 && len(s.cells[0]) == 0 && !s.quoted[0]
}

// split tokenizes the first record of b. It returns the length including the line terminator, or
// needMore, badQuotes or tooManyCells.
func (s *csvSplitter) split(b []byte) int {
	s.cells, s.quoted, s.scratch, s.slashQuote = s.cells[:0], s.quoted[:0], s.scratch[:0], false
	for i := 0; ; {
		var cell []byte
		quoted := i < len(b) && b[i] == '"' && !s.noQuotes
		if quoted {
			if cell, i = s.quotedCell(b, i+1); i < 0 {
				return i
			}
		} else {
			start := i
			for i < len(b) && b[i] != s.delim && b[i] != s.eol {
				i++
			}
			cell = b[start:i]
		}
		if i == len(b) {
			return needMore
		}
		last := b[i] == s.eol
		if n := len(cell); last && !quoted && n > 0 && cell[n-1] == '\r' {
			cell = cell[:n-1]
		}
		s.cells, s.quoted = append(s.cells, cell), append(s.quoted, quoted)
		i++
		if last {
			s.halve()
			return i
		}
		if len(s.cells) == maxCells {
			return tooManyCells
		}
	}
}

// halve drops the empty cells inside doubled delimiters.
func (s *csvSplitter) halve() {
	if !s.doubled {
		return
	}
	n := 0
	for i := 0; i < len(s.cells); i += 2 {
		s.cells[n], s.quoted[n] = s.cells[i], s.quoted[i]
		n++
	}
	s.cells, s.quoted = s.cells[:n], s.quoted[:n]
}

// quotedCell reads a cell, starting after its opening quote. next is the position of the following
// delimiter or line terminator, or a negative status as for split.
func (s *csvSplitter) quotedCell(b []byte, i int) (cell []byte, next int) {
	begin, start, from := i, i, len(s.scratch)
	for {
		k := s.specialByte(b[i:])
		if k < 0 || i+k+1 == len(b) {
			return nil, needMore
		}
		i += k
		if b[i+1] != '"' && b[i+1] != b[i] {
			if b[i] == '"' {
				break
			}
			i++ // any other backslash is literal
			continue
		}
		// Drop the escape and keep the next byte.
		s.scratch = append(s.scratch, b[start:i]...)
		start = i + 1
		i += 2
	}
	cell = b[start:i]
	s.slashQuote = i > begin && b[i-1] == '\\'
	s.slashes = s.slashes || s.escape == 0 && hasPair(cell)
	if len(s.scratch) > from {
		// Earlier cells stay valid if scratch is reallocated.
		s.scratch = append(s.scratch, cell...)
		cell = s.scratch[from:]
	}
	i++
	if s.eol == '\n' && b[i] == '\r' {
		if i+1 == len(b) {
			return nil, needMore
		}
		if b[i+1] == '\n' {
			i++
		}
	}
	if b[i] != s.delim && b[i] != s.eol {
		return nil, badQuotes
	}
	return cell, i
}

// specialByte finds the next quote or escape of a quoted cell, -1 for none.
func (s *csvSplitter) specialByte(b []byte) int {
	k := bytes.IndexByte(b, '"')
	if s.escape == 0 || s.escape == '"' {
		return k
	}
	if k < 0 {
		k = len(b)
	}
	if e := bytes.IndexByte(b[:k], s.escape); e >= 0 {
		return e
	}
	if k == len(b) {
		return -1
	}
	return k
}

func hasPair(cell []byte) bool {
	k := bytes.IndexByte(cell, '\\')
	return k >= 0 && bytes.Contains(cell[k:], []byte(`\\`))
}
