package pinotconf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/editdist"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// maxDocumentBytes bounds a schema or table-config document.
const maxDocumentBytes = 16 << 20

// ParseBytes estimates the memory that parsing a document takes.
func ParseBytes(doc []byte) int64 {
	const textCopies, valueBytes = 4, 64
	values := bytes.Count(doc, []byte(",")) + bytes.Count(doc, []byte("{")) + bytes.Count(doc, []byte("["))
	return int64(textCopies*len(doc) + valueBytes*values)
}

// document accumulates errors and warnings while parsing, so that they are reported together.
type document struct {
	errs, warnings messageList
}

func (d *document) fail(path, format string, args ...any) {
	d.errs.add(path+": ", format, args...)
}

func (d *document) warn(path, format string, args ...any) {
	d.warnings.add(path+": ", format, args...)
}

func (d *document) result() ([]string, error) {
	sort.Strings(d.warnings.messages)
	return d.warnings.lines(), d.errs.err()
}

// object is a JSON object being parsed. done warns about keys that were not read, ignored or
// rejected.
type object struct {
	doc   *document
	path  string // "" for the root
	keys  map[string]any
	taken map[string]bool
}

// parseObject reads the root object of a document.
func (d *document) parseObject(b []byte) (*object, error) {
	if len(b) > maxDocumentBytes {
		return nil, fmt.Errorf("the document is longer than %d bytes", maxDocumentBytes)
	}
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, jsontext.LocateError(b, err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("invalid JSON: unexpected text after the document")
	}
	m, ok := v.(map[string]any)
	if !ok {
		return nil, errors.New("the document must be a JSON object")
	}
	return d.object("", m), nil
}

func (d *document) object(path string, m map[string]any) *object {
	return &object{doc: d, path: path, keys: m, taken: map[string]bool{}}
}

// at returns the path of a key.
func (o *object) at(key string) string {
	const maxKeyBytes = 256 // the path of each descendant repeats the key
	if len(key) > maxKeyBytes {
		key = strings.ToValidUTF8(key[:maxKeyBytes], "") + "…"
	}
	if strings.ContainsAny(key, ".[") {
		key = "[" + strconv.Quote(key) + "]"
		return o.path + key
	}
	if o.path == "" {
		return key
	}
	return o.path + "." + key
}

func (o *object) fail(key, format string, args ...any) { o.doc.fail(o.at(key), format, args...) }
func (o *object) warn(key, format string, args ...any) { o.doc.warn(o.at(key), format, args...) }

// take returns the value of a key and marks the key as read. JSON null counts as absent.
func (o *object) take(key string) (any, bool) {
	o.taken[key] = true
	v := o.keys[key]
	return v, v != nil
}

// str reads a string. As in Pinot, numbers and booleans are converted.
func (o *object) str(key string) (string, bool) {
	v, ok := o.take(key)
	if !ok {
		return "", false
	}
	s, ok := scalarText(v)
	if !ok {
		o.fail(key, "must be a string, not %s", jsonKind(v))
	}
	return s, ok
}

func scalarText(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

// boolean reads a JSON boolean or a string such as "true". It returns def if the key is absent.
func (o *object) boolean(key string, def bool) bool {
	s, ok := o.str(key)
	if !ok {
		return def
	}
	b, err := strconv.ParseBool(strings.ToLower(s))
	if err != nil {
		o.fail(key, "must be true or false, not %q", s)
	}
	return b
}

// integer reads a JSON number or numeric string, which must be an integer of at least lo.
func (o *object) integer(key string, lo int) (int, bool) {
	s, ok := o.str(key)
	if !ok {
		return 0, false
	}
	n, err := strconv.Atoi(strings.TrimSpace(s))
	if err != nil || n < lo {
		o.fail(key, "must be an integer of at least %d, not %q", lo, s)
		return 0, false
	}
	return n, true
}

// list reads an array.
func (o *object) list(key string) []any {
	v, ok := o.take(key)
	if !ok {
		return nil
	}
	l, ok := v.([]any)
	if !ok {
		o.fail(key, "must be an array, not %s", jsonKind(v))
	}
	return l
}

// names reads an array of non-empty strings without duplicates.
func (o *object) names(key string) []string {
	var out []string
	seen := map[string]bool{}
	for i, v := range o.list(key) {
		s, ok := v.(string)
		switch path := fmt.Sprintf("%s[%d]", key, i); {
		case !ok || s == "":
			o.fail(path, "must be a non-empty string")
		case seen[s]:
			o.fail(path, "%q is specified more than once", s)
		default:
			seen[s] = true
			out = append(out, s)
		}
	}
	return out
}

// child reads an object; nil when absent.
func (o *object) child(key string) *object {
	v, ok := o.take(key)
	if !ok {
		return nil
	}
	m, ok := v.(map[string]any)
	if !ok {
		o.fail(key, "must be an object, not %s", jsonKind(v))
		return nil
	}
	return o.doc.object(o.at(key), m)
}

// children reads an array of objects.
func (o *object) children(key string) []*object {
	var out []*object
	for i, v := range o.list(key) {
		path := fmt.Sprintf("%s[%d]", o.at(key), i)
		m, ok := v.(map[string]any)
		if !ok {
			o.doc.fail(path, "must be an object, not %s", jsonKind(v))
			continue
		}
		out = append(out, o.doc.object(path, m))
	}
	return out
}

// unreadKeys returns the keys not yet read, sorted.
func (o *object) unreadKeys() []string {
	keys := slices.Sorted(maps.Keys(o.keys))
	return slices.DeleteFunc(keys, func(k string) bool { return o.taken[k] })
}

// ignore warns that known keys have no effect.
func (o *object) ignore(keys ...string) {
	for _, k := range keys {
		if _, ok := o.take(k); ok {
			o.warn(k, "has no effect in Alluvium")
		}
	}
}

// silent accepts keys without a warning.
func (o *object) silent(keys ...string) {
	for _, k := range keys {
		o.taken[k] = true
	}
}

// reject fails on unsupported keys, unless the value is empty, false or an object of such values.
func (o *object) reject(keys ...string) {
	for _, k := range keys {
		if v, ok := o.take(k); ok && !isEmpty(v) {
			o.fail(k, "is not supported yet")
		}
	}
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case bool:
		return !v
	case string:
		return v == "" || strings.EqualFold(v, "NONE") || strings.EqualFold(v, "false")
	case []any:
		return len(v) == 0
	case map[string]any:
		for _, e := range v {
			if !isEmpty(e) {
				return false
			}
		}
		return true
	}
	return false
}

// done warns about unknown keys.
func (o *object) done() {
	known := slices.Sorted(maps.Keys(o.taken))
	for k := range o.keys {
		if o.taken[k] {
			continue
		}
		if near, ok := nearest(k, known); ok {
			o.warn(k, "unknown key has no effect; did you mean %s?", near)
		} else {
			o.warn(k, "unknown key has no effect")
		}
	}
}

func jsonKind(v any) string {
	switch v.(type) {
	case string:
		return "a string"
	case json.Number:
		return "a number"
	case bool:
		return "a boolean"
	case []any:
		return "an array"
	case map[string]any:
		return "an object"
	}
	return "null"
}

// nearest returns the candidate closest to name by edit distance, within a third of its length, or
// one that starts with name.
func nearest(name string, candidates []string) (best string, ok bool) {
	limit := min(len(name)/3, 4)
	low := strings.ToLower(name)
	for _, c := range candidates {
		if len(c) > len(name)+limit || len(c) < len(name)-limit || len(name) > 100 {
			continue
		}
		if d := editdist.Levenshtein(low, strings.ToLower(c)); d <= limit {
			best, limit, ok = c, d-1, true
		}
	}
	for i := 0; i < len(candidates) && !ok && len(name) > 3; i++ {
		if strings.HasPrefix(strings.ToLower(candidates[i]), low) {
			best, ok = candidates[i], true
		}
	}
	return best, ok
}
