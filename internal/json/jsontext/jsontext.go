// Package jsontext navigates JSON without decoding it; values are subslices of the input. It does
// not validate, but never reads out of bounds on invalid input.
package jsontext

import (
	"bytes"
	"encoding/json"
)

// SkipSpace returns the position of the next non-whitespace byte.
func SkipSpace(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == '\n' || b[i] == '\t' || b[i] == '\r') {
		i++
	}
	return i
}

// SkipValue returns the position after the value that begins at i.
func SkipValue(b []byte, i int) int {
	if i >= len(b) {
		return i
	}
	switch b[i] {
	case '"':
		return skipString(b, i)
	case '{', '[':
		return skipNested(b, i)
	}
	for i < len(b) && !endsScalar(b[i]) {
		i++
	}
	return i
}

// skipNested returns the position after the object or array that begins at i.
func skipNested(b []byte, i int) int {
	depth := 0
	for i < len(b) {
		switch b[i] {
		case '"':
			i = skipString(b, i)
			continue
		case '{', '[':
			depth++
		case '}', ']':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
		i++
	}
	return i
}

// MaxDepth is the deepest nesting of arrays and objects that encoding/json accepts.
const MaxDepth = 10_000

// TooDeep reports whether the nesting of b exceeds MaxDepth. It does not read a text that is too short for that.
func TooDeep(b []byte) bool {
	if len(b) <= 2*MaxDepth || bytes.Count(b, []byte("["))+bytes.Count(b, []byte("{")) <= MaxDepth {
		return false
	}
	depth := 0
	for i := 0; i < len(b) && depth <= MaxDepth; i++ {
		switch b[i] {
		case '"':
			i = skipString(b, i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}
	return depth > MaxDepth
}

func endsScalar(c byte) bool {
	switch c {
	case ',', ']', '}', ' ', '\n', '\t', '\r':
		return true
	}
	return false
}

func skipString(b []byte, i int) int {
	for i++; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(b)
}

// EachMember calls f for each member of a JSON object until f returns false. The key still has its
// quotes. EachMember reports whether b is an object.
func EachMember(b []byte, f func(key, value []byte) (more bool)) bool {
	i := SkipSpace(b, 0)
	if i >= len(b) || b[i] != '{' {
		return false
	}
	i = SkipSpace(b, i+1)
	for i < len(b) && b[i] == '"' {
		end := skipString(b, i)
		key := b[i:end]
		i = SkipSpace(b, SkipSpace(b, end)+1) // skip the colon
		end = SkipValue(b, i)
		if end <= i || !f(key, b[i:end]) {
			return true
		}
		i = SkipSpace(b, end)
		if i >= len(b) || b[i] != ',' {
			return true
		}
		i = SkipSpace(b, i+1)
	}
	return true
}

// EachItem calls f for each element of a JSON array until f returns false. It reports whether b is
// an array.
func EachItem(b []byte, f func(value []byte) (more bool)) bool {
	i := SkipSpace(b, 0)
	if i >= len(b) || b[i] != '[' {
		return false
	}
	i = SkipSpace(b, i+1)
	for i < len(b) && b[i] != ']' {
		end := SkipValue(b, i)
		if end <= i || !f(b[i:end]) {
			return true
		}
		i = SkipSpace(b, end)
		if i >= len(b) || b[i] != ',' {
			return true
		}
		i = SkipSpace(b, i+1)
	}
	return true
}

// Unquote decodes a quoted JSON string. The result aliases b if the string has no escapes.
func Unquote(b []byte) []byte {
	if len(b) < 2 {
		return b
	}
	if bytes.IndexByte(b, '\\') < 0 {
		return b[1 : len(b)-1]
	}
	var s string
	if json.Unmarshal(b, &s) != nil {
		return b[1 : len(b)-1]
	}
	return []byte(s)
}

// Field returns the value of key, or nil. The last duplicate wins.
func Field(b []byte, key string) []byte {
	var found []byte
	escaped := bytes.IndexByte(b, '\\') >= 0
	EachMember(b, func(k, v []byte) bool {
		if escaped && string(Unquote(k)) == key || !escaped && len(k) == len(key)+2 && string(k[1:len(k)-1]) == key {
			found = v
		}
		return true
	})
	return found
}

// Element returns element n of a JSON array, or nil if there is none. A negative n counts from the
// end.
func Element(b []byte, n int) []byte {
	if n < 0 {
		total := 0
		EachItem(b, func([]byte) bool { total++; return true })
		n += total
	}
	var found []byte
	k := 0
	EachItem(b, func(v []byte) bool {
		if k == n {
			found = v
		}
		k++
		return k <= n
	})
	return found
}

// Scalar returns the text of a string, number, true or false, strings without
// quotes; ok is false for null, objects, arrays and no value.
func Scalar(b []byte) (text []byte, ok bool) {
	b = bytes.TrimSpace(b)
	if len(b) == 0 {
		return nil, false
	}
	switch b[0] {
	case '{', '[', 'n':
		return nil, false
	case '"':
		return Unquote(b), true
	}
	return b, true
}
