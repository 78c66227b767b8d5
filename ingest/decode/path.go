package decode

import (
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// PathKeys returns the keys of f's path, or its name if it has no path. The path "$" has no keys. A
// path with [*] is an error.
func PathKeys(f *schema.Field) ([]string, error) {
	steps, err := pathSteps(f)
	switch {
	case err != nil:
		return nil, err
	case len(steps) > 1:
		return nil, fmt.Errorf("path %q: %w", f.Path, errPositions)
	}
	return steps[0], nil
}

// OuterKeys is like PathKeys, but for a path through an array it returns the keys of that array.
func OuterKeys(f *schema.Field) ([]string, error) {
	steps, err := pathSteps(f)
	if err != nil {
		return nil, err
	}
	return steps[0], nil
}

// CheckPaths returns an error if a field of s has an invalid path, or if the paths unnest independent arrays.
func CheckPaths(s *schema.Schema) error {
	var d jsonDecoder
	d.root.at = &level{}
	for _, f := range s.Fields {
		if f.Path == "" || f.Path == schema.UnknownFieldsPath {
			continue
		}
		if _, err := d.addPath(&f); err != nil {
			return fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	return nil
}

// pathSteps returns the keys of f's path, split at each [*]: a.b[*].c gives [[a b] [c]]. A field
// without a path uses its name.
func pathSteps(f *schema.Field) ([][]string, error) {
	if f.Path == "" {
		return [][]string{{strings.TrimPrefix(f.Name, nullProbePrefix)}}, nil
	}
	return parseSteps(f.Path)
}

// The decoder keeps a node and a prefix of the path for each step.
const maxPathBytes, maxPathSteps = 1024, 64

// parseSteps splits a JSON path such as "a.b", "$.a.b" or "$['a b'].c" into lists of keys. Each
// [*], which selects all elements of an array, starts a new list. "$" alone is the record itself
// and has no keys. Array indexes are not supported.
func parseSteps(path string) ([][]string, error) {
	rest, steps := path, [][]string{nil}
	switch {
	case len(path) > maxPathBytes || strings.Count(path, ".")+strings.Count(path, "[") > maxPathSteps:
		return nil, fmt.Errorf("path %q has more than %d bytes or %d steps", clip(path, maxValueBytes), maxPathBytes, maxPathSteps)
	case rest == "$":
		return steps, nil
	case strings.HasPrefix(rest, "$.") || strings.HasPrefix(rest, "$["):
		rest = strings.TrimPrefix(rest[1:], ".")
	}
	for {
		last := len(steps) - 1
		tail, all := strings.CutPrefix(rest, "[*]")
		if all && last == 0 && len(steps[0]) == 0 {
			return nil, fmt.Errorf("path %q cannot start with [*]: a top-level array is already split into one row per element", path)
		}
		if all {
			steps = append(steps, nil)
		} else {
			key, after, err := cutKey(rest)
			if err != nil {
				return nil, fmt.Errorf("path %q: %w", path, err)
			}
			steps[last], tail = append(steps[last], key), after
		}
		if tail == "" {
			return steps, nil
		}
		rest = strings.TrimPrefix(tail, ".")
	}
}

var errPositions = errors.New("array positions and wildcards are not supported")

// cutKey splits the first key off a path.
func cutKey(path string) (key, rest string, err error) {
	if strings.HasPrefix(path, "[") {
		if len(path) < 2 || path[1] != '\'' && path[1] != '"' {
			return "", "", errPositions
		}
		quote := path[1:2]
		key, rest, ok := strings.Cut(path[2:], quote+"]")
		if !ok {
			return "", "", fmt.Errorf("unterminated quoted key: %q is missing its closing %q", path, quote+"]")
		}
		return key, rest, nil
	}
	n := strings.IndexAny(path, ".[")
	if n < 0 {
		n = len(path)
	}
	switch key, rest = path[:n], path[n:]; {
	case key == "":
		return "", "", fmt.Errorf("empty key")
	case key == "*":
		return "", "", errPositions
	case rest == ".":
		return "", "", fmt.Errorf("empty key")
	}
	return key, rest, nil
}

// JoinPath appends keys to a JSON path such as "$". It returns false if a key cannot be quoted.
func JoinPath(path string, keys ...string) (_ string, ok bool) {
	ok = true
	for _, k := range keys {
		switch {
		case k != "" && !strings.ContainsAny(k, ".[]'\"*"):
			path += "." + k
		case !strings.Contains(k, "']"):
			path += "['" + k + "']"
		default:
			path += `["` + k + `"]`
			ok = ok && !strings.Contains(k, `"]`)
		}
	}
	return path, ok
}
