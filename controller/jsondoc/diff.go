// Package jsondoc compares and encodes JSON documents, such as schemas and table configs.
package jsondoc

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/alluviumdb/alluvium/api/rest"
)

// Diff compares two JSON documents, ignoring whitespace, key order and null members. Arrays of
// named objects are matched by name, so an added column is one difference.
func Diff(path string, from, to []byte) ([]rest.Difference, error) {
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

func diffValues(out []rest.Difference, path string, a, b any) []rest.Difference {
	if reflect.DeepEqual(a, b) {
		return out
	}
	left, okA := childrenByPath(a)
	right, okB := childrenByPath(b)
	if !okA || !okB {
		return append(out, rest.Difference{Path: path, From: Encode(a), To: Encode(b)})
	}
	if !sameOrder(a, b) {
		out = append(out, rest.Difference{Path: path + ".order", From: Encode(names(a)), To: Encode(names(b))})
	}
	keys := maps.Clone(left)
	maps.Copy(keys, right)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		out = diffValues(out, path+k, left[k], right[k])
	}
	return out
}

// childrenByPath returns the children of a JSON value, keyed by ".key" for an object or by "[name]"
// for an array of objects with distinct names. It returns false for any other value.
func childrenByPath(v any) (map[string]any, bool) {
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

// names returns the "name" member of each object in a JSON array, or nil if v is not an array.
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
		inOther := make(map[string]bool, len(other))
		for _, n := range other {
			inOther[n] = true
		}
		return slices.DeleteFunc(slices.Clone(list), func(n string) bool { return !inOther[n] })
	}
	return slices.Equal(common(left, right), common(right, left))
}

// Encode marshals v. It returns nil if v is nil or cannot be encoded.
func Encode(v any) json.RawMessage {
	if v == nil {
		return nil
	}
	raw, err := json.Marshal(v)
	if err != nil {
		return nil // callers pass only encodable values
	}
	return raw
}

// Equal reports whether two JSON documents have no differences.
func Equal(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	diff, err := Diff("", a, b)
	return err == nil && len(diff) == 0
}

// NonNull returns doc, or nil if it is empty or JSON null.
func NonNull(doc json.RawMessage) json.RawMessage {
	if len(doc) == 0 || string(doc) == "null" {
		return nil
	}
	return doc
}
