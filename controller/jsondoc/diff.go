// Package jsondoc compares and encodes JSON documents, such as schemas and table configs.
package jsondoc

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/rest"
)

// maxPathBytes limits the total size of the paths in a list of differences. Each path repeats the names of
// its ancestors, so the paths can be thousands of times larger than the documents.
const maxPathBytes = 4 << 20

// Diff compares two JSON documents, ignoring whitespace, key order and null members. Arrays of
// named objects are matched by name, so an added column is one difference. Diff fails if a document is
// invalid, or if the differences are too many to list.
func Diff(path string, from, to []byte) ([]rest.Difference, error) {
	var out []rest.Difference
	pathBytes := 0
	err := compare(from, to, func(steps []string, a, b any) bool {
		d := rest.Difference{Path: path + strings.Join(steps, ""), From: Encode(a), To: Encode(b)}
		out, pathBytes = append(out, d), pathBytes+len(d.Path)
		return pathBytes <= maxPathBytes
	})
	if pathBytes > maxPathBytes {
		return nil, api.Errorf(http.StatusUnprocessableEntity, "the documents have too many differences to list")
	}
	return out, err
}

// A visitor receives a difference and the steps of its path. It returns false to end the comparison.
type visitor func(steps []string, from, to any) bool

func compare(from, to []byte, visit visitor) error {
	a, errA := decodeJSON(from)
	b, errB := decodeJSON(to)
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	compareValues(nil, a, b, visit)
	return nil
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

// compareValues returns false as soon as visit does.
func compareValues(steps []string, a, b any, visit visitor) bool {
	left, okA := childrenByPath(a)
	right, okB := childrenByPath(b)
	if !okA || !okB {
		// Only leaves are compared as a whole. Otherwise each ancestor of a difference would compare it again.
		return reflect.DeepEqual(a, b) || visit(steps, a, b)
	}
	if !sameOrder(a, b) && !visit(append(steps, ".order"), names(a), names(b)) {
		return false
	}
	keys := maps.Clone(left)
	maps.Copy(keys, right)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if !compareValues(append(steps, k), left[k], right[k], visit) {
			return false
		}
	}
	return true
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
	equal := true
	err := compare(a, b, func([]string, any, any) bool {
		equal = false
		return false
	})
	return err == nil && equal
}

// NonNull returns doc, or nil if it is empty or JSON null.
func NonNull(doc json.RawMessage) json.RawMessage {
	if len(doc) == 0 || string(doc) == "null" {
		return nil
	}
	return doc
}
