package avroschema

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

// maxDefaultsCost limits the values and bytes in all defaults of a schema. The default of a record
// includes the defaults of its fields, so a small schema can describe exponentially many values.
const maxDefaultsCost = 1 << 20

// ParseReader parses a reader schema for Resolve. It fails if a default does not match its type.
func ParseReader(text string) (*Type, error) {
	root, err := Parse(text)
	if err != nil {
		return nil, err
	}
	e, seen := defaultEncoder{budget: maxDefaultsCost}, map[*Type]bool{nil: true}
	for todo := []*Type{root}; len(todo) > 0; todo = todo[1:] {
		t := todo[0]
		if seen[t] {
			continue
		}
		seen[t], todo = true, append(append(todo, t.Items), t.Options...)
		for i := range t.Fields {
			f := &t.Fields[i]
			if f.hasDefault && !e.encode(f.Type, f.defaultJSON, 0) {
				return nil, fmt.Errorf("schema: the default of field %q does not match its type or is too large", f.Name)
			}
			f.defaultBytes, e.out, todo = e.out, nil, append(todo, f.Type)
		}
	}
	return root, nil
}

// defaultEncoder converts defaults from their JSON form to the binary encoding.
type defaultEncoder struct {
	out    []byte
	budget int
}

func (e *defaultEncoder) putLong(n int) { e.out = binary.AppendVarint(e.out, int64(n)) }

func (e *defaultEncoder) putString(s string) {
	e.putLong(len(s))
	e.out, e.budget = append(e.out, s...), e.budget-len(s)
}

// encode appends v and reports whether it is a value of type t.
func (e *defaultEncoder) encode(t *Type, v any, depth int) bool {
	if e.budget--; e.budget < 0 || depth > MaxDepth {
		return false
	}
	start := len(e.out)
	for i, option := range t.Options {
		if e.putLong(i); e.encode(option, v, depth+1) {
			return true
		}
		e.out = e.out[:start]
	}
	switch v := v.(type) {
	case bool:
		if e.out = append(e.out, 0); v {
			e.out[start] = 1
		}
		return t.Kind == Bool
	case json.Number:
		return e.encodeNumber(t, string(v))
	case string:
		return e.encodeString(t, v)
	case []any:
		for _, item := range v {
			// Encode each item as an Avro array block of length 1.
			if e.putLong(1); t.Kind != Array || !e.encode(t.Items, item, depth+1) {
				return false
			}
		}
		e.putLong(0)
		return t.Kind == Array
	case map[string]any:
		return e.encodeObject(t, v, depth)
	}
	return t.Kind == Null
}

func (e *defaultEncoder) encodeNumber(t *Type, s string) bool {
	switch t.Kind {
	case Float:
		f, err := strconv.ParseFloat(s, 32)
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
		return err == nil
	case Double:
		f, err := strconv.ParseFloat(s, 64)
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
		return err == nil
	}
	n, err := strconv.ParseInt(s, 10, 64)
	e.out = binary.AppendVarint(e.out, n)
	return err == nil && (t.Kind == Long || t.Kind == Int && n == int64(int32(n)))
}

func (e *defaultEncoder) encodeString(t *Type, s string) bool {
	switch t.Kind {
	case String:
		e.putString(s)
		return true
	case Enum:
		i := slices.Index(t.Symbols, s)
		e.putLong(i)
		return i >= 0
	case Float, Double:
		return (s == "NaN" || s == "Infinity" || s == "-Infinity") && e.encodeNumber(t, s)
	}
	// In the JSON default of a bytes or fixed field, each code point represents one byte.
	codePoints := []rune(s)
	if e.budget -= len(s); t.Kind == Bytes {
		e.putLong(len(codePoints))
	}
	for _, c := range codePoints {
		if c > math.MaxUint8 {
			return false
		}
		e.out = append(e.out, byte(c))
	}
	return t.Kind == Bytes || t.Kind == Fixed && len(codePoints) == t.Size
}

func (e *defaultEncoder) encodeObject(t *Type, members map[string]any, depth int) bool {
	if t.Kind == Map {
		for _, key := range slices.Sorted(maps.Keys(members)) {
			e.putLong(1)
			if e.putString(key); !e.encode(t.Items, members[key], depth+1) {
				return false
			}
		}
		e.putLong(0)
		return true
	}
	for _, f := range t.Fields {
		v, ok := members[f.Name]
		if !ok {
			v, ok = f.defaultJSON, f.hasDefault
		}
		if !ok || !e.encode(f.Type, v, depth+1) {
			return false
		}
	}
	return t.Kind == Record
}
