package textio

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// ParseList parses '{a,"b c",NULL}', or 'a b' for int2vector and oidvector.
func ParseList(ctx *fn.Context, s string, t schema.Type) (column.Value, error) {
	if !t.List {
		elems, memory := column.New(t.Elem(), 4), fn.GrowingVector{Ctx: ctx}
		defer memory.Release()
		for word := range strings.FieldsSeq(s) {
			if err := cmp.Or(appendParsed(ctx, elems, word, t.Elem()), memory.Track(elems)); err != nil {
				return column.Value{}, err
			}
		}
		return column.Value{Type: t, List: elems}, nil
	}
	p := listParser{s: s}
	p.skipBounds()
	for bound := range strings.SplitSeq(s[:p.pos], "[") {
		if lower, _, ok := strings.Cut(bound, ":"); ok && strings.TrimSpace(lower) != "1" {
			return column.Value{}, sqlerr.Unsupported("an array with a lower bound other than 1")
		}
	}
	p.space()
	list, err := p.list(ctx, t)
	if err == nil {
		err = p.end()
	}
	return column.Value{Type: t, List: list}, err
}

// list parses one level of braces, and recurses if t has more dimensions.
func (p *listParser) list(ctx *fn.Context, t schema.Type) (*column.Vector, error) {
	elems := column.New(t.Elem(), 4)
	item := func() error {
		if t.More > 0 {
			part, err := p.list(ctx, t.Elem())
			if err == nil && (part.N == 0 || elems.N > 0 && !slices.Equal(pgtype.Lengths(part), pgtype.Lengths(elems.Value(0).List))) {
				err = p.malformed()
			}
			if err == nil {
				elems.Append(column.Value{Type: t.Elem(), List: part})
			}
			return err
		}
		text, quoted, err := p.element()
		switch {
		case err != nil:
			return err
		case !quoted && strings.EqualFold(text, "null"):
			elems.AppendNull()
			return nil
		}
		return appendParsed(ctx, elems, text, t.Elem())
	}
	memory := fn.GrowingVector{Ctx: ctx}
	defer memory.Release()
	return elems, p.items(func() error { return cmp.Or(item(), memory.Track(elems)) })
}

func appendParsed(ctx *fn.Context, elems *column.Vector, text string, t schema.Type) error {
	v, err := ParseText(ctx, []byte(text), t)
	if err != nil {
		return err
	}
	elems.Append(v)
	return nil
}

// listParser reads an array literal.
type listParser struct {
	s   string
	pos int
}

// items calls item for each comma-separated item between braces.
func (p *listParser) items(item func() error) error {
	if !p.take('{') {
		return p.malformed()
	}
	p.space()
	if p.take('}') {
		return nil
	}
	for {
		p.space()
		if err := item(); err != nil {
			return err
		}
		p.space()
		switch {
		case p.take('}'):
			return nil
		case !p.take(','):
			return p.malformed()
		}
	}
}

// skipBounds skips an explicit lower and upper bound: '[1:3]='.
func (p *listParser) skipBounds() {
	if strings.HasPrefix(strings.TrimSpace(p.s), "[") {
		if i := strings.Index(p.s, "]="); i >= 0 {
			p.pos = i + 2
		}
	}
}

func (p *listParser) space() {
	for p.pos < len(p.s) && strings.IndexByte(" \t\n\r\v\f", p.s[p.pos]) >= 0 {
		p.pos++
	}
}

func (p *listParser) take(c byte) bool {
	if p.pos < len(p.s) && p.s[p.pos] == c {
		p.pos++
		return true
	}
	return false
}

func (p *listParser) end() error {
	p.space()
	if p.pos != len(p.s) {
		return p.malformed()
	}
	return nil
}

func (p *listParser) malformed() error {
	return sqlerr.New(sqlerr.InvalidText, "malformed array literal: %q", p.s)
}

func (p *listParser) element() (text string, quoted bool, err error) {
	p.space()
	if p.pos < len(p.s) && p.s[p.pos] == '{' {
		return "", false, pgtype.ErrDimensions()
	}
	if p.take('"') {
		text, err = p.quoted()
		return text, true, err
	}
	var b strings.Builder
	for p.pos < len(p.s) && strings.IndexByte(",}", p.s[p.pos]) < 0 {
		switch p.s[p.pos] {
		case '"', '{':
			return "", false, p.malformed()
		case '\\':
			p.pos++
			quoted = true
			if p.pos == len(p.s) {
				return "", false, p.malformed()
			}
		}
		b.WriteByte(p.s[p.pos])
		p.pos++
	}
	text = strings.TrimRight(b.String(), " \t\n\r\v\f")
	if text == "" && !quoted {
		return "", false, p.malformed()
	}
	return text, quoted, nil
}

func (p *listParser) quoted() (string, error) {
	var b strings.Builder
	for p.pos < len(p.s) {
		c := p.s[p.pos]
		p.pos++
		switch c {
		case '"':
			return b.String(), nil
		case '\\':
			if p.pos == len(p.s) {
				return "", p.malformed()
			}
			c = p.s[p.pos]
			p.pos++
		}
		b.WriteByte(c)
	}
	return "", p.malformed()
}

// LiteralType returns the array type t with as many dimensions as the array literal s has leading
// braces. It returns t unchanged unless t is a one-dimensional array type.
func LiteralType(s []byte, t schema.Type) schema.Type {
	if !t.List || t.More > 0 {
		return t
	}
	p := listParser{s: string(s)}
	p.skipBounds()
	n := -1
	for p.space(); p.take('{'); p.space() {
		n++
	}
	t.More = uint8(max(min(n, schema.MaxDimensions-1), 0))
	return t
}

// parseNested parses an array literal for a multidimensional array column.
func parseNested(ctx *fn.Context, s []byte, t schema.Type) (column.Value, error) {
	array, ok := t.Array()
	if !ok {
		return column.Value{}, sqlerr.Unsupported("an array of unknown type")
	}
	read := LiteralType(s, array.Base().AsList())
	v, err := ParseList(ctx, string(s), read)
	if err != nil {
		return v, err
	}
	return NestedValue(ctx, v, t)
}

// NestedValue encodes an array for a multidimensional array column, which stores its text in the
// default styles. An empty array fits any number of dimensions.
func NestedValue(ctx *fn.Context, v column.Value, t schema.Type) (column.Value, error) {
	array, _ := t.Array()
	if n := len(pgtype.Lengths(v.List)); n > 0 && n != int(array.More)+1 {
		return v, pgtype.ErrDimensions()
	}
	if err := pgtype.CheckShape(v.List); err != nil {
		return v, err
	}
	if err := ctx.CheckMemory(fn.WorkFactor * int64(fn.TextBytes(v.List, 0, v.List.N))); err != nil {
		return v, err
	}
	one := column.New(v.Type, 1)
	one.Append(v)
	return column.BytesValue(t, FormatText(nil, nil, one, 0)), nil
}
