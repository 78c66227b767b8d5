// Package jsonmatch parses and evaluates JSON_MATCH conditions. JSON indexes and scans share it so
// that their results agree.
//
// A document is treated as the set of its flattened forms, one for each way to choose an element of
// every array. Within a form, a path has at most one value. A document matches if any form does, so
// "$.a[*].x" = 1 AND "$.a[*].y" = 2 requires both values in the same element. NOT and IS NULL
// require that no form satisfies the negated condition.
package jsonmatch

import (
	"fmt"
	"strconv"
	"strings"
)

// AnyElement is the Index of a [*] step.
const AnyElement = -1

// Step is one step of a path: to the member Key of an object, or to an element
// of an array.
type Step struct {
	Key   string
	Array bool
	Index int // array index, or AnyElement
}

// Path leads from the root of a document to a value.
type Path []Step

// maxSteps bounds the length of a path.
const maxSteps = 100

// ParsePath reads a path such as $.a.b[*].c[0]['x y'].
func ParsePath(s string) (Path, error) {
	rest, ok := strings.CutPrefix(s, "$")
	if !ok {
		rest = "." + s // a bare name is a member of the root
	}
	var p Path
	for rest != "" {
		step, left, err := parseStep(rest)
		if err != nil {
			return nil, fmt.Errorf("invalid JSON path %q: %w", s, err)
		}
		p, rest = append(p, step), left
		if len(p) > maxSteps {
			return nil, fmt.Errorf("invalid JSON path %q: more than %d steps", s, maxSteps)
		}
	}
	if len(p) == 0 && s != "$" {
		return nil, fmt.Errorf("invalid JSON path %q", s)
	}
	return p, nil
}

// ParseKeys reads a path of one or more object keys, such as $.a.b.
func ParseKeys(s string) ([]string, error) {
	p, err := ParsePath(s)
	if err != nil {
		return nil, err
	}
	if len(p) == 0 || p.lastArray() > 0 {
		return nil, fmt.Errorf("invalid JSON path %q: expected one or more object keys", s)
	}
	keys := make([]string, len(p))
	for i, step := range p {
		keys[i] = step.Key
	}
	return keys, nil
}

// FormatKeys returns the text of the path that consists of object keys.
func FormatKeys(keys []string) string {
	p := make(Path, len(keys))
	for i, key := range keys {
		p[i].Key = key
	}
	return p.String()
}

func parseStep(s string) (Step, string, error) {
	switch s[0] {
	case '.':
		return parseName(s[1:])
	case '[':
		return parseBracket(s)
	}
	return Step{}, "", fmt.Errorf("invalid step %q: a step must begin with . or [", s)
}

func parseName(s string) (Step, string, error) {
	end := strings.IndexAny(s, ".[")
	if end < 0 {
		end = len(s)
	}
	if end == 0 {
		return Step{}, "", fmt.Errorf("an object key name is missing")
	}
	return Step{Key: s[:end]}, s[end:], nil
}

func parseBracket(s string) (Step, string, error) {
	if len(s) > 1 && (s[1] == '\'' || s[1] == '"') {
		return parseQuoted(s)
	}
	end := strings.IndexByte(s, ']')
	if end < 0 {
		return Step{}, "", fmt.Errorf("missing ] after %q", s)
	}
	inner, rest := s[1:end], s[end+1:]
	if inner == "*" {
		return Step{Array: true, Index: AnyElement}, rest, nil
	}
	n, err := strconv.ParseInt(inner, 10, 32)
	if err != nil || n < 0 {
		return Step{}, "", fmt.Errorf("invalid array index %q", inner)
	}
	return Step{Array: true, Index: int(n)}, rest, nil
}

// parseQuoted reads ['key'] or ["key"].
func parseQuoted(s string) (Step, string, error) {
	end := strings.Index(s[2:], s[1:2]+"]")
	if end < 0 {
		return Step{}, "", fmt.Errorf("missing %c] after %q", s[1], s)
	}
	return Step{Key: s[2 : 2+end]}, s[2+end+2:], nil
}

// String returns the path as it is written.
func (p Path) String() string {
	var b strings.Builder
	b.WriteByte('$')
	for _, s := range p {
		switch {
		case s.Array && s.Index == AnyElement:
			b.WriteString("[*]")
		case s.Array:
			fmt.Fprintf(&b, "[%d]", s.Index)
		case strings.ContainsAny(s.Key, ".[]'\"") || s.Key == "":
			b.WriteString("['" + s.Key + "']")
		default:
			b.WriteString("." + s.Key)
		}
	}
	return b.String()
}

// The bytes that begin a step in a path's key.
const (
	keyMember  = 0x01
	keyElement = 0x02
	keyEscape  = 0x00
)

// A path key encodes a path without its array indexes. It preserves equality and prefixes.

// AppendMember appends an object member step to an encoded path key.
func AppendMember(key []byte, name []byte) []byte {
	key = append(key, keyMember)
	for _, c := range name {
		if c <= keyElement {
			key = append(key, keyEscape, c+keyElement+1)
			continue
		}
		key = append(key, c)
	}
	return key
}

// AppendElement appends an array element step to an encoded path key.
func AppendElement(key []byte) []byte { return append(key, keyElement) }

// Key returns the path key: an encoding of the path without its array indexes.
func (p Path) Key() string {
	var key []byte
	for _, s := range p {
		if s.Array {
			key = AppendElement(key)
		} else {
			key = AppendMember(key, []byte(s.Key))
		}
	}
	return string(key)
}

// lastArray returns the length of the longest prefix of p that ends in an array step, or 0 if p has
// no array step.
func (p Path) lastArray() int {
	for i := len(p) - 1; i >= 0; i-- {
		if p[i].Array {
			return i + 1
		}
	}
	return 0
}
