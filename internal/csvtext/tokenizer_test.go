package csvtext

import (
	"slices"
	"strings"
	"testing"
)

// render joins fields with | and puts quoted fields in angle brackets.
func render(fields []Field) string {
	out := make([]string, len(fields))
	for i, f := range fields {
		if out[i] = string(f.Text); f.Quoted {
			out[i] = "<" + out[i] + ">"
		}
	}
	return strings.Join(out, "|")
}

func tokenizer(s Syntax, escape byte) *Tokenizer {
	return NewTokenizer(Dialect{Syntax: s, Delimiter: ',', Quote: '"', Escape: escape, Terminator: '\n', MaxFields: 3})
}

func readRecord(tok *Tokenizer, b []byte) (fields []Field, n int, status Status) {
	if tok.Syntax != Message {
		n, status = tok.Split(b)
		return tok.Fields, n, status
	}
	rest, status := tok.EachField(b, func(f Field) bool {
		fields = append(fields, Field{slices.Clone(f.Text), f.Quoted})
		return true
	})
	if status == OK {
		n = len(b) - len(rest)
	}
	return fields, n, status
}

func TestSplit(t *testing.T) {
	for _, c := range []struct {
		syntax   Syntax
		escape   byte
		in, want string
		n        int
		status   Status
	}{
		{File, 0, "a,,b\r\nc", "a||b", 6, OK},
		{File, 0, "a\rb,\"c\n\"\r\n", "a\rb|<c\n>", 10, OK},
		{File, 0, "a,b", "a", 0, Incomplete},
		{File, 0, `"a"`, "", 0, Incomplete},
		{File, 0, "\"a\"\r", "", 0, Incomplete},
		{File, '\\', `"a\"\\\b""c"` + "\n", `<a"\\b"c>`, 13, OK},
		{File, 0, "a,b,c,d\n", "a|b|c", 0, TooManyFields},
		{Message, 0, "a\rb", "a", 2, OK},
		{Message, 0, `"a""b","c""d",""`, `<a"b>|<c"d>|<>`, 16, OK},
		{Message, 0, `a"b,"c"d`, `a"b|<c>`, 0, TextAfterQuote},
		{Message, 0, `a,"b""`, "a", 0, Incomplete},
		{Postgres, '"', "a\r,", "a\r|", 3, OK},
		{Postgres, '"', `a"b,c"d,"""",`, `<ab,cd>|<">|`, 13, OK},
		{Postgres, '\\', `"a""b\"c"`, `<ab"c>`, 9, OK},
		{Postgres, '"', `a,b"`, "a", 0, Incomplete},
	} {
		tok := tokenizer(c.syntax, c.escape)
		fields, n, status := readRecord(tok, []byte(c.in))
		if got := render(fields); got != c.want || n != c.n || status != c.status {
			t.Errorf("syntax %d, %q: got %q, %d, %d, want %q, %d, %d", c.syntax, c.in, got, n, status, c.want, c.n, c.status)
		}
	}
}

func TestRecordEnd(t *testing.T) {
	for in, want := range map[string]int{"a\n\"": 1, "a": -1, "a\"\n\"\n": 4, "\"\\\"\n": -1, "\\\"\"\n": 3} {
		if got := tokenizer(Postgres, '\\').RecordEnd([]byte(in)); got != want {
			t.Errorf("%q: got %d, want %d", in, got, want)
		}
	}
}

func TestBackslashEvidence(t *testing.T) {
	tok := tokenizer(File, 0)
	for _, c := range []struct {
		in          string
		quote, pair bool
	}{{`"a\"b"`, true, false}, {`"a\\b"`, false, true}, {`a`, false, true}} {
		if tok.Split([]byte(c.in + "\n")); tok.BackslashQuote != c.quote || tok.BackslashPair != c.pair {
			t.Errorf("%s: got %v, %v, want %v, %v", c.in, tok.BackslashQuote, tok.BackslashPair, c.quote, c.pair)
		}
	}
}
