package textfn

import (
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerFormat registers format(): %s, %I, %L, %%, with n$ positions, - and widths.
func registerFormat(r *fn.Registry) {
	r.Row("format(text,any...) text stable null", formatRow)
}

func formatRow(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	f := formatter{c: c, row: i, s: c.Str(0, i)}
	return f.run()
}

// formatter expands one format string.
type formatter struct {
	c    *fn.Call
	row  int
	s    string
	next int // index of the most recently used argument
}

var errFormatEnd = sqlerr.New(sqlerr.InvalidParameter, "unterminated format() type specifier").
	WithHint(`For a single "%%" use "%%%%".`)

func (f *formatter) run() error {
	for k := 0; k < len(f.s); k++ {
		if f.s[k] != '%' {
			f.c.Out.Data = append(f.c.Out.Data, f.s[k])
			continue
		}
		n, err := f.spec(f.s[k+1:])
		if err != nil {
			return err
		}
		k += n
	}
	return f.c.EndRow()
}

// spec expands the specifier at the beginning of s and returns its length.
func (f *formatter) spec(s string) (int, error) {
	pos, at := 0, 0
	if n, used := leadingInt(s); used > 0 && used < len(s) && s[used] == '$' {
		at, pos = n, used+1
		if n == 0 {
			return 0, sqlerr.New(sqlerr.InvalidParameter, "format specifies argument 0, but arguments are numbered from 1")
		}
	}
	leftAlign := pos < len(s) && s[pos] == '-'
	if leftAlign {
		pos++
	}
	width, used, err := f.width(s[pos:])
	if err != nil {
		return 0, err
	}
	pos += used
	if width < 0 {
		leftAlign, width = true, -width
	}
	if pos >= len(s) {
		return 0, errFormatEnd
	}
	if s[pos] == '%' {
		f.c.Out.Data = append(f.c.Out.Data, '%')
		return pos + 1, nil
	}
	text, err := f.argument(s[pos:], at)
	if err != nil {
		return 0, err
	}
	return pos + 1, f.pad(text, width, leftAlign)
}

// width parses the width of a format specifier: a number, * for the next argument, or *n$ for
// argument n. used is the number of bytes consumed.
func (f *formatter) width(s string) (n, used int, err error) {
	if s == "" || s[0] != '*' {
		n, used = leadingInt(s)
		return n, used, nil
	}
	used = 1
	f.next++
	if at, digits := leadingInt(s[1:]); digits > 0 {
		if at == 0 || !strings.HasPrefix(s[1+digits:], "$") {
			return 0, 0, sqlerr.New(sqlerr.InvalidParameter, `width argument position must be at least 1 and be ended by "$"`)
		}
		f.next, used = at, digits+2
	}
	if f.next >= len(f.c.Args) {
		return 0, 0, sqlerr.New(sqlerr.InvalidParameter, "too few arguments for format()")
	}
	if f.c.IsNull(f.next, f.row) {
		return 0, used, nil
	}
	text := textio.FormatValue(f.c.Ctx, f.c.Args[f.next].Value(f.row))
	width, err := textio.ParseText(f.c.Ctx, []byte(text), schema.Int32)
	if err != nil {
		return 0, 0, err
	}
	return int(width.I), used, f.c.CountSteps(len(text))
}

func (f *formatter) argument(s string, at int) (string, error) {
	kind, _ := utf8.DecodeRuneInString(s)
	if kind != 's' && kind != 'I' && kind != 'L' {
		return "", sqlerr.New(sqlerr.InvalidParameter, "unrecognized format() type specifier %q", string(kind)).
			WithHint(`For a single "%%" use "%%%%".`)
	}
	if at == 0 {
		at = f.next + 1
	}
	f.next = at
	if at >= len(f.c.Args) {
		return "", sqlerr.New(sqlerr.InvalidParameter, "too few arguments for format()")
	}
	null := f.c.IsNull(at, f.row)
	text := textio.FormatValue(f.c.Ctx, f.c.Args[at].Value(f.row))
	switch {
	case kind == 'I' && null:
		return "", sqlerr.New("22004", "null values cannot be formatted as an SQL identifier")
	case kind == 'I':
		return pgtype.QuoteIdent(text), nil
	case kind == 'L' && null:
		return "NULL", nil
	case kind == 'L':
		return quoteLiteral(text), nil
	}
	return text, nil
}

func (f *formatter) pad(text string, width int, leftAlign bool) error {
	missing := width - utf8.RuneCountInString(text)
	if err := f.c.GrowOutput(len(text) + max(missing, 0)); err != nil {
		return err
	}
	if leftAlign {
		f.c.Out.Data = append(f.c.Out.Data, text...)
	}
	for range missing {
		f.c.Out.Data = append(f.c.Out.Data, ' ')
	}
	if !leftAlign {
		f.c.Out.Data = append(f.c.Out.Data, text...)
	}
	return nil
}

func leadingInt(s string) (n, used int) {
	for used < len(s) && used < 9 && s[used] >= '0' && s[used] <= '9' {
		n = n*10 + int(s[used]-'0')
		used++
	}
	return n, used
}
