package textfn

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/internal/substring"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// LikePattern is a compiled LIKE pattern. It is safe for concurrent use.
type LikePattern struct {
	parts []likePart
	fold  bool
}

// likeStepsPerCheck is the number of characters that a search compares between two checks for cancellation.
const likeStepsPerCheck = 1 << 16

// maxLikeWildcards limits the % wildcards of a pattern, because each takes about 100 bytes once compiled.
const maxLikeWildcards = 4096

// likePart is the part of a pattern between two % wildcards.
type likePart struct {
	text []byte
	wild []bool // marks the bytes of text that are _ wildcards; nil if there are none
	n    int    // length in characters
}

// CompileLike compiles a LIKE pattern. escape is the escape character, or 0 for none. If fold is
// true, matching ignores case, as in ILIKE.
func CompileLike(pattern string, escape rune, fold bool) (*LikePattern, error) {
	p := &LikePattern{fold: fold}
	if fold {
		pattern = strings.ToLower(pattern)
	}
	var cur likePart
	hasWild := false
	flush := func() {
		if !hasWild {
			cur.wild = nil
		}
		p.parts = append(p.parts, cur)
		cur, hasWild = likePart{}, false
	}
	add := func(b []byte, wild bool) {
		for range b {
			cur.wild = append(cur.wild, wild)
		}
		cur.text = append(cur.text, b...)
		cur.n++
		hasWild = hasWild || wild
	}
	for s := pattern; s != ""; {
		r, n := utf8.DecodeRuneInString(s)
		switch {
		case r == escape && escape != 0:
			s = s[n:]
			if s == "" {
				return nil, sqlerr.New(sqlerr.InvalidEscape, "LIKE pattern must not end with escape character")
			}
			_, n = utf8.DecodeRuneInString(s)
			add([]byte(s[:n]), false)
		case r == '%':
			if len(p.parts) == maxLikeWildcards {
				return nil, sqlerr.New(sqlerr.StatementTooComplex, "LIKE pattern has more than %d %% wildcards", maxLikeWildcards)
			}
			flush()
		case r == '_':
			add([]byte{'_'}, true)
		default:
			add([]byte(s[:n]), false)
		}
		s = s[n:]
	}
	flush()
	return p, nil
}

// Prefix returns the literal prefix of every match, and whether the pattern matches only that
// string.
func (p *LikePattern) Prefix() (prefix []byte, exact bool) {
	if p.fold || p.parts[0].wild != nil {
		return nil, false
	}
	return p.parts[0].text, len(p.parts) == 1
}

// PrefixOnly reports whether the pattern has the form 'prefix%'.
func (p *LikePattern) PrefixOnly() bool {
	return !p.fold && len(p.parts) == 2 && p.parts[0].wild == nil && len(p.parts[1].text) == 0
}

// MatchUntil reports whether all of b matches. A long search calls stop periodically and ends with its error.
func (p *LikePattern) MatchUntil(b []byte, stop func() error) (_ bool, err error) {
	if p.fold {
		var buf [512]byte
		if lower, ok := appendFlippedCase(slices.Grow(buf[:0], len(b)), b, 'A'); ok {
			b = lower
		} else {
			b = bytes.ToLower(b)
		}
	}
	n, ok := p.parts[0].matchPrefix(b)
	if !ok {
		return false, nil
	}
	b = b[n:]
	last := len(p.parts) - 1
	if last == 0 {
		return len(b) == 0, nil
	}
	steps := 0
	for _, part := range p.parts[1:last] {
		if b, ok, err = part.find(b, &steps, stop); !ok {
			return false, err
		}
	}
	return p.parts[last].matchSuffix(b), nil
}

// matchPrefix reports whether b starts with a match of this part of the pattern, and returns the
// length of the match in bytes.
func (l *likePart) matchPrefix(b []byte) (int, bool) {
	if l.wild == nil {
		return len(l.text), bytes.HasPrefix(b, l.text)
	}
	at := 0
	for k := range l.text {
		if at == len(b) {
			return 0, false
		}
		if l.wild[k] {
			_, n := utf8.DecodeRune(b[at:])
			at += n
			continue
		}
		if b[at] != l.text[k] {
			return 0, false
		}
		at++
	}
	return at, true
}

// find searches b for the first match of this part of the pattern and returns the rest of b after
// it. steps counts the comparisons since the last call of stop.
func (l *likePart) find(b []byte, steps *int, stop func() error) ([]byte, bool, error) {
	if l.wild == nil {
		k := substring.Index(b, l.text)
		if k < 0 {
			return nil, false, nil
		}
		return b[k+len(l.text):], true, nil
	}
	for {
		if n, ok := l.matchPrefix(b); ok {
			return b[n:], true, nil
		}
		if len(b) < l.n {
			return nil, false, nil
		}
		if *steps += l.n; *steps >= likeStepsPerCheck {
			*steps = 0
			if err := stop(); err != nil {
				return nil, false, err
			}
		}
		_, n := utf8.DecodeRune(b)
		b = b[n:]
	}
}

func (l *likePart) matchSuffix(b []byte) bool {
	if l.wild == nil {
		return bytes.HasSuffix(b, l.text)
	}
	skip := pgtype.RuneCount(b) - l.n
	if skip < 0 {
		return false
	}
	b = b[pgtype.RunePrefix(b, skip):]
	n, ok := l.matchPrefix(b)
	return ok && n == len(b)
}

// registerLike registers LIKE and ILIKE.
func registerLike(r *fn.Registry) {
	for _, op := range []struct {
		name      string
		fold, not bool
	}{{"~~", false, false}, {"!~~", false, true}, {"~~*", true, false}, {"!~~*", true, true}} {
		f := likeRow(op.fold, op.not)
		r.Row(op.name+"(text,text) bool", f)
		r.Row(op.name+"(bpchar,text) bool", f)
		r.Row(op.name+"(text,text,text) bool", f)
	}
	r.Alias("~~", "like")
	r.Alias("!~~", "notlike")
	r.Row("like_escape(text,text) text", likeEscape)
	r.Alias("like_escape", "ilike_escape")
}

func likeRow(fold, not bool) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		p, err := fn.Memoize(c, func() (*LikePattern, error) { return likeOf(c, i, fold) }, 1, 2)
		if err != nil {
			return err
		}
		b := c.Bytes(0, i)
		if t := c.Args[0].Type; t.ID == schema.TypeChar && t.Length > 0 {
			b = pgtype.PadChar(b, int(t.Length))
		}
		matches, err := p.MatchUntil(b, c.Ctx.Canceled)
		if err != nil {
			return err
		}
		return c.PutBool(matches != not)
	}
}

func likeOf(c *fn.Call, i int, fold bool) (*LikePattern, error) {
	escape := '\\'
	if len(c.Args) > 2 {
		var err error
		if escape, err = escapeRune(c.Str(2, i)); err != nil {
			return nil, err
		}
	}
	return CompileLike(c.Str(1, i), escape, fold)
}

func escapeRune(s string) (rune, error) {
	if s == "" {
		return 0, nil
	}
	r, n := utf8.DecodeRuneInString(s)
	if n != len(s) {
		return 0, sqlerr.New(sqlerr.InvalidEscape, "invalid escape string").WithHint("Escape string must be empty or one character.")
	}
	return r, nil
}

// likeEscape rewrites a pattern with a custom escape character to use backslash.
func likeEscape(c *fn.Call, i int) error {
	esc, err := escapeRune(c.Str(1, i))
	if err != nil {
		return err
	}
	after := false
	for _, r := range c.Str(0, i) {
		switch {
		case r == esc && esc != 0 && !after:
			after = true
			c.Out.Data = append(c.Out.Data, '\\')
			continue
		case r == '\\' && !after:
			c.Out.Data = append(c.Out.Data, '\\', '\\')
		default:
			c.Out.Data = utf8.AppendRune(c.Out.Data, r)
		}
		after = false
	}
	return c.EndRow()
}
