// Package jsonb converts JSON to the canonical text that stores jsonb values: keys sorted by length
// and then bytes, the last duplicate kept, and one space after each colon and comma. Equal
// documents without numbers are byte-identical.
package jsonb

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Canonical returns the canonical form of a JSON document.
func Canonical(s []byte) ([]byte, error) {
	doc, err := AppendCanonical(make([]byte, 0, len(s)+len(s)/8), s)
	if err != nil {
		return nil, err
	}
	return doc, nil
}

// Member is a key and value of an object, in the order of the text.
type Member struct {
	Key   string
	Value any
}

// Object keeps the order and duplicates of its members.
type Object []Member

// Get returns the value of the first member with a key.
func (o Object) Get(key string) (value any, ok bool) {
	for _, m := range o {
		if m.Key == key {
			return m.Value, true
		}
	}
	return nil, false
}

var errTrailing = errors.New("unexpected text after the JSON value")

// Decode reads a JSON text into nil, bool, json.Number, string, []any and Object. It fails with ErrGrowth if
// Append would expand the numbers by more than MaxGrowth.
func Decode(s []byte) (any, error) {
	if !json.Valid(s) {
		return nil, errTrailing
	}
	d := &decoder{Decoder: json.NewDecoder(bytes.NewReader(s))}
	d.UseNumber()
	return decodeNext(d)
}

type decoder struct {
	*json.Decoder
	growth int // see MaxGrowth
}

func decodeNext(d *decoder) (any, error) {
	tok, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch tok {
	case json.Delim('{'):
		return decodeObject(d)
	case json.Delim('['):
		out := []any{}
		for d.More() {
			v, err := decodeNext(d)
			if err != nil {
				return nil, err
			}
			out = append(out, v)
		}
		_, err := d.Token()
		return out, err
	}
	if n, ok := tok.(json.Number); ok && strings.ContainsAny(string(n), "eE") {
		// Append leaves the numbers unchanged that checkNumber rejects for other reasons.
		if d.growth, _ = checkNumber([]byte(strings.TrimPrefix(string(n), "-")), d.growth); d.growth > MaxGrowth {
			return nil, ErrGrowth
		}
	}
	return tok, nil
}

func decodeObject(d *decoder) (any, error) {
	out := Object{}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return nil, err
		}
		name, ok := key.(string)
		if !ok {
			return nil, io.ErrUnexpectedEOF
		}
		v, err := decodeNext(d)
		if err != nil {
			return nil, err
		}
		out = append(out, Member{name, v})
	}
	_, err := d.Token()
	return out, err
}

// Append prints a decoded value canonically.
func Append(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case bool:
		return strconv.AppendBool(dst, v)
	case string:
		return AppendString(dst, v)
	case json.Number:
		return append(dst, number(v)...)
	case []any:
		dst = append(dst, '[')
		for i, e := range v {
			if i > 0 {
				dst = append(dst, ", "...)
			}
			dst = Append(dst, e)
		}
		return append(dst, ']')
	case Object:
		return appendObject(dst, v)
	}
	return dst
}

func appendObject(dst []byte, o Object) []byte {
	dst = append(dst, '{')
	for i, m := range Members(o) {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		dst = AppendString(dst, m.Key)
		dst = append(dst, ": "...)
		dst = Append(dst, m.Value)
	}
	return append(dst, '}')
}

// Members sorts by key length and bytes and keeps the last duplicate.
func Members(o Object) Object {
	last := map[string]int{}
	for i, m := range o {
		last[m.Key] = i
	}
	out := make(Object, 0, len(last))
	for i, m := range o {
		if last[m.Key] == i {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b Member) int {
		if len(a.Key) != len(b.Key) {
			return len(a.Key) - len(b.Key)
		}
		return strings.Compare(a.Key, b.Key)
	})
	return out
}

// maxDigits bounds the expansion of a number in exponent notation, such as 1e100000.
const maxDigits = 1000

// number formats n like a PostgreSQL numeric. A number that would exceed maxDigits is unchanged;
// Check rejects it in new input. It moves the decimal point in the text, because a conversion to
// binary takes quadratic time.
func number(n json.Number) string {
	text, exponent := n.String(), 0
	mantissa, negative := strings.CutPrefix(text, "-")
	if at := strings.IndexAny(mantissa, "eE"); at >= 0 {
		e, err := strconv.ParseInt(mantissa[at+1:], 10, 32)
		if err != nil {
			return text
		}
		mantissa, exponent = mantissa[:at], int(e)
	} else if !negative || strings.Trim(mantissa, "0.") != "" {
		return text
	}
	integer, fraction, _ := strings.Cut(mantissa, ".")
	digits, scale := strings.TrimLeft(integer+fraction, "0"), len(fraction)-exponent
	if digits == "" {
		negative, scale = false, max(scale, 0)
	}
	whole := max(len(digits)-scale, 0)
	if scale > column.MaxNumericScale || whole > column.MaxWholeDigits || whole+max(scale, 0) > max(maxDigits, len(text)) {
		return text
	}
	switch {
	case scale <= 0:
		text = cmp.Or(digits+strings.Repeat("0", -scale), "0")
	case whole == 0:
		text = "0." + strings.Repeat("0", scale-len(digits)) + digits
	default:
		text = digits[:whole] + "." + digits[whole:]
	}
	if negative {
		return "-" + text
	}
	return text
}

// AppendString appends a JSON string. Like PostgreSQL, it escapes only the characters that JSON
// requires.
func AppendString(dst []byte, s string) []byte {
	const hexDigits = "0123456789abcdef"
	dst = append(dst, '"')
	for i := range len(s) {
		switch c := s[i]; c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\b':
			dst = append(dst, '\\', 'b')
		case '\f':
			dst = append(dst, '\\', 'f')
		case '\n':
			dst = append(dst, '\\', 'n')
		case '\r':
			dst = append(dst, '\\', 'r')
		case '\t':
			dst = append(dst, '\\', 't')
		default:
			if c < 0x20 {
				dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
				continue
			}
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
