package subcolumn

import (
	"regexp"
	"strings"

	"github.com/alluviumdb/alluvium/query/plan"
)

// rootAccessor matches, in the canonical text of a jsonpath, a string literal, or $ with the member
// accessors that follow it. It stops before a key that has escapes.
var rootAccessor = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\$(?:\."[^"\\]*")*`)

// accessedMembers returns the keys that follow each $ of a jsonpath, such as [a b] for $.a.b. It
// returns nil if the result of the jsonpath can depend on any other part of the document. This is
// the case in strict mode, which distinguishes a missing ancestor from a scalar, and with
// keyvalue(), which returns IDs based on positions in the document.
func accessedMembers(jsonpath string) (members [][]string) {
	if strings.HasPrefix(jsonpath, "strict") || strings.Contains(jsonpath, ".keyvalue()") {
		return nil
	}
	for _, match := range rootAccessor.FindAllString(jsonpath, -1) {
		if match == "$" {
			return nil
		}
		if match[0] == '$' {
			var keys []string
			for parts := strings.Split(match, `"`); len(parts) > 1; parts = parts[2:] {
				keys = append(keys, parts[1])
			}
			members = append(members, keys)
		}
	}
	return members
}

// jsonPathCall evaluates a jsonpath on only the members of root that it accesses. If these are in
// one dictionary-encoded sub-column, the executor evaluates it once per distinct value.
func (r *rewriter) jsonPathCall(root *path, e *plan.Call, jsonpath string) plan.Expr {
	members := parseOnce(r.Planner, e, func() [][]string { return accessedMembers(jsonpath) })
	if len(members) == 0 || r.types(root)&arrayType != 0 {
		return nil
	}
	paths := make([]*path, len(members))
	for i, keys := range members {
		// Stop descending at a path that can hold an array, and read that whole value. In
		// jsonpath's lax mode, $.a.b also matches b in each element of an array a.
		for paths[i] = root; len(keys) > 0 && r.types(paths[i])&arrayType == 0; keys = keys[1:] {
			paths[i] = paths[i].child(keys[0])
		}
	}
	return withArgs(e, r.project(root, paths))
}
