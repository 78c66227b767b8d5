package controller

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// difference is one difference between two documents. From is nil for an addition, and To for a
// removal.
type difference struct {
	Path string          `json:"path"`
	From json.RawMessage `json:"from,omitempty"`
	To   json.RawMessage `json:"to,omitempty"`
}

// String formats the difference as one line.
func (d difference) String() string {
	switch {
	case d.From == nil:
		return fmt.Sprintf("+ %s: %s", d.Path, d.To)
	case d.To == nil:
		return fmt.Sprintf("- %s: %s", d.Path, d.From)
	}
	return fmt.Sprintf("~ %s: %s -> %s", d.Path, d.From, d.To)
}

// diffJSON compares two JSON documents, ignoring whitespace, key order and null members. Arrays of
// named objects are matched by name, so an added column is one difference.
func diffJSON(path string, from, to []byte) ([]difference, error) {
	a, err := decodeJSON(from)
	if err != nil {
		return nil, err
	}
	b, err := decodeJSON(to)
	if err != nil {
		return nil, err
	}
	return diffValues(nil, path, a, b), nil
}

// decodeJSON preserves the text of numbers. An empty document decodes as null.
func decodeJSON(doc []byte) (v any, err error) {
	if len(bytes.TrimSpace(doc)) == 0 {
		return nil, nil
	}
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	err = d.Decode(&v)
	return v, err
}

func diffValues(out []difference, path string, a, b any) []difference {
	if reflect.DeepEqual(a, b) {
		return out
	}
	left, okA := keyed(a)
	right, okB := keyed(b)
	if !okA || !okB {
		return append(out, difference{path, encodeJSON(a), encodeJSON(b)})
	}
	if !sameOrder(a, b) {
		out = append(out, difference{path + ".order", encodeJSON(names(a)), encodeJSON(names(b))})
	}
	keys := maps.Clone(left)
	maps.Copy(keys, right)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		out = diffValues(out, path+k, left[k], right[k])
	}
	return out
}

// keyed returns the members of an object, or of an array of named objects, by path suffix.
func keyed(v any) (map[string]any, bool) {
	out := map[string]any{}
	switch v := v.(type) {
	case map[string]any:
		for k, part := range v {
			out["."+k] = part
		}
		return out, true
	case []any:
		for _, part := range v {
			o, _ := part.(map[string]any)
			name, ok := o["name"].(string)
			if key := "[" + name + "]"; !ok || out[key] != nil {
				return nil, false
			} else {
				out[key] = part
			}
		}
		return out, len(v) > 0
	}
	return nil, false
}

// names returns the names of a list of named objects, nil for an object.
func names(v any) []string {
	var out []string
	list, _ := v.([]any)
	for _, part := range list {
		name, _ := part.(map[string]any)["name"].(string)
		out = append(out, name)
	}
	return out
}

// sameOrder reports whether the elements common to two arrays are in the same order.
func sameOrder(a, b any) bool {
	left, right := names(a), names(b)
	common := func(list, other []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(n string) bool { return !slices.Contains(other, n) })
	}
	return slices.Equal(common(left, right), common(right, left))
}

func encodeJSON(v any) json.RawMessage {
	if v == nil {
		return nil
	}
	raw, err := json.Marshal(v)
	if err != nil {
		return nil // callers pass only encodable values
	}
	return raw
}
