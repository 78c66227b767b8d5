package subcolumn

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxPatternBytes limits the constants that are decomposed into one test per path.
const maxPatternBytes = 4096

// falseIfMissing lists the functions that documentCall rewrites to an expression that is FALSE when
// the path is missing. In a filter, they need no separate check that the path exists.
var falseIfMissing = map[string]bool{"@>": true, "<@": true, "=": true, "?": true, "jsonb_exists": true, "?|": true, "?&": true}

// documentCall rewrites a call such as doc->'a' @> constant: a strict function of the value at path
// p and a constant. The result is valid only in rows that contain p, so the caller must handle the
// other rows.
func (r *rewriter) documentCall(e *plan.Call) (p *path, result plan.Expr) {
	name := e.Fn.Name
	isJSONPath := name == "@?" || name == "@@" || strings.HasPrefix(name, "jsonb_path_")
	if len(e.Args) != 2 || !falseIfMissing[name] && !isJSONPath && name != "json_match" {
		return nil, nil
	}
	doc, arg := e.Args[0], e.Args[1]
	if name == "<@" {
		name, doc, arg = "@>", arg, doc
	}
	k, ok := arg.(*plan.Const)
	if !ok || k.Value.Null || len(k.Value.B) > maxPatternBytes {
		return nil, nil
	}
	if p = r.pathOf(doc); p == nil || r.abandoned() || p.keyBytes() > maxPatternBytes { // each member of the pattern repeats the keys
		return nil, nil
	}
	if p.isVerbatim() || name == "=" && len(p.keys) == 0 {
		return nil, nil
	}
	switch {
	case isJSONPath:
		return p, r.jsonPathCall(p, e, string(k.Value.B))
	case name == "json_match":
		return p, r.jsonMatch(p, e, string(k.Value.B))
	case name == "@>" && hasMembers(k.Value.B):
		return p, r.contains(p, k.Value.B)
	case name == "@>":
		return nil, nil
	case name == "=":
		return p, r.typedEquals(p, k.Value.B)
	}
	return p, r.hasKeys(p, constantStrings(k), name == "?&")
}

func hasMembers(value []byte) bool { return len(value) > len("{}") && value[0] == '{' }

// hasKeys implements ?, ?| and ?& for objects. It returns nil if p can hold an array or a string,
// because these operators also match array elements and string values.
func (r *rewriter) hasKeys(p *path, keys []string, all bool) plan.Expr {
	if len(keys) == 0 || len(keys) > maxAssembled || r.types(p)&(arrayType|stringType) != 0 {
		return nil
	}
	tests := make([]plan.Expr, len(keys))
	for i, key := range keys {
		tests[i] = r.exists(p.child(key))
	}
	return plan.FoldLogic(tests, !all)
}

// contains returns a never-NULL condition that the value at p contains pattern, as in @>. It
// applies the rules for nested values: unlike at the top level, the array [1] does not contain the
// scalar 1.
func (r *rewriter) contains(p *path, pattern []byte) plan.Expr {
	if hasMembers(pattern) {
		var tests []plan.Expr
		jsontext.EachMember(pattern, func(key, value []byte) bool {
			tests = append(tests, r.contains(p.child(string(jsontext.Unquote(key))), value))
			return true
		})
		return and(tests...)
	}
	if test := r.typedEquals(p, pattern); test != nil {
		return test
	}
	types, op := comparableTypes(pattern), "="
	if types == arrayType || types == objectType {
		op = "@>"
	}
	value := r.valueOfTypes(p, types)
	if isStringArray(pattern) {
		return and(notNull(value), apply(hasElements, value, textConst(string(pattern))))
	}
	return and(notNull(value), operator(op, value, column.BytesValue(schema.JSONB, pattern)))
}

// isStringArray reports whether value is a short, non-empty array of strings.
func isStringArray(value []byte) (ok bool) {
	const maxElements = 16
	n := 0
	jsontext.EachItem(value, func(element []byte) bool {
		n++
		ok = element[0] == '"' && n <= maxElements
		return ok
	})
	return ok
}

// comparableTypes returns the types of the values that can equal a canonical jsonb value.
func comparableTypes(value []byte) typeSet {
	switch value[0] {
	case '{':
		return objectType
	case '[':
		return arrayType
	case '"':
		return stringType
	case 't', 'f':
		return boolType
	case 'n':
		return nullType
	}
	return numberTypes
}

// typedEquals compares a typed sub-column with a jsonb constant. The condition is never NULL.
func (r *rewriter) typedEquals(p *path, value []byte) plan.Expr {
	types := r.types(p) & comparableTypes(value)
	if types == 0 {
		return plan.BoolConst(false)
	}
	m := r.stored(p, types)
	var k column.Value
	switch n, isInteger := canonicalInteger(string(value)); {
	case m == nil:
		return nil
	case m.Type == schema.Text:
		k = column.BytesValue(schema.Text, jsontext.Unquote(value))
	case m.Type == schema.Bool:
		k = column.BoolValue(value[0] == 't')
	case m.Type == schema.Int64 && isInteger:
		k = column.IntValue(schema.Int64, n)
	default:
		return nil
	}
	ref := r.input(p, m)
	return and(operator("=", ref, k), notNull(ref))
}

// mixedEquals rewrites the condition path ->> key = constant, for a path with several types, to
// comparisons on the typed sub-columns whose values can have that text.
func (r *rewriter) mixedEquals(e *plan.Call) plan.Expr {
	if e.Fn.Name != "=" {
		return nil
	}
	p, asText := r.extraction(e.Args[0])
	k := constantStrings(e.Args[1])
	if p == nil || p.isVerbatim() || !asText || k == nil || r.stored(p, allTypes&^nullType) != nil {
		return nil
	}
	n, isInteger := canonicalInteger(k[0])
	if !isInteger && json.Valid([]byte(k[0])) {
		return nil
	}
	var tests []plan.Expr
	compare := func(t typeSet, v column.Value) bool {
		m := r.stored(p, t)
		if m != nil {
			tests = append(tests, operator("=", r.input(p, m), v))
		}
		return m != nil || r.types(p)&t == 0
	}
	if !compare(stringType, column.TextValue(k[0])) || isInteger && !compare(integerType, column.IntValue(schema.Int64, n)) {
		return nil
	}
	return or(tests...)
}

// withPrefilter adds "remainder IS NOT NULL" to a condition on a path that is stored only in the
// remainder column, which holds the values that have no sub-column. The column's NULL bitmap then
// skips the other rows without reading any values.
func (r *rewriter) withPrefilter(cond plan.Expr) plan.Expr {
	value := cond
	switch e := cond.(type) {
	case *plan.And, *plan.Or:
		return plan.RewriteChildren(e, r.withPrefilter)
	case *plan.IsNull:
		if e.Negated {
			value = e.Arg
		}
	}
	ref := strictInput(value)
	if ref == nil || ref.Index < r.FirstInput || r.ignoreContents {
		return cond
	}
	in := r.inputs[ref.Index-r.FirstInput]
	if len(in.Reads) != 1 || !segment.Hidden(in.Reads[0]) {
		return cond
	}
	remainder := &path{doc: &plan.ColRef{Index: in.Parent}, keys: []string{"$remainder"}}
	return and(notNull(r.input(remainder, r.meta.Column(in.Reads[0]))), cond)
}

// strictInput returns a column such that e is NULL whenever the column is NULL. It returns nil if
// it finds none.
func strictInput(e plan.Expr) *plan.ColRef {
	switch e := e.(type) {
	case *plan.ColRef:
		return e
	case *plan.Cast:
		return strictInput(e.Arg)
	case *plan.In:
		if !e.Negated {
			return strictInput(e.Arg)
		}
	case *plan.Call:
		if !e.Fn.NullCall && len(e.Args) > 0 {
			return strictInput(e.Args[0])
		}
	}
	return nil
}

// canonicalInteger parses s if it is exactly how a bigint is printed.
func canonicalInteger(s string) (int64, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == s
}

// simplifyComparison simplifies a rewritten comparison with a constant so that pruning and indexes
// can use it. It folds the comparison to NULL if the path is absent from the segment, and removes a
// lossless cast from a bigint sub-column.
func (r *rewriter) simplifyComparison(e plan.Expr) plan.Expr {
	call, ok := e.(*plan.Call)
	if !ok || !slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, call.Fn.Name) {
		return e
	}
	k, ok := call.Args[1].(*plan.Const)
	if !ok || k.Value.Null {
		return e
	}
	if left, ok := call.Args[0].(*plan.Const); ok && left.Value.Null {
		return null(schema.Bool)
	}
	cast, ok := call.Args[0].(*plan.Cast)
	if !ok || !r.isLossless(cast) {
		return e
	}
	if cast.Typ == schema.Text && call.Fn.Name != "=" && call.Fn.Name != "<>" {
		return e
	}
	if n, ok := canonicalInteger(textio.FormatValue(nil, k.Value)); ok {
		return operator(call.Fn.Name, cast.Arg, column.IntValue(schema.Int64, n))
	}
	return e
}

// isLossless reports whether e casts a bigint sub-column to a type that represents all its values.
func (r *rewriter) isLossless(e *plan.Cast) bool {
	ref, ok := e.Arg.(*plan.ColRef)
	return ok && ref.Index >= r.FirstInput && ref.Typ == schema.Int64 &&
		(e.Typ == schema.Text || holdsIntegers(e.Typ, r.meta.Column(r.inputs[ref.Index-r.FirstInput].ID)))
}

// maxScannedCardinality is the number of distinct values up to which scanning a sub-column is
// preferred to a JSON index, whose matches are rechecked on whole documents.
const maxScannedCardinality = 4096

// prefersJSONIndex reports whether a condition should stay unchanged so that package filter can
// look it up in the JSON index of its column.
func (r *rewriter) prefersJSONIndex(e plan.Expr) bool {
	indexed := func(p *path) bool { return p != nil && slices.Contains(p.column.Indexes, "json") }
	var arg plan.Expr
	switch e := e.(type) {
	case *plan.In:
		if !e.Negated {
			arg = e.Arg
		}
	case *plan.Call:
		if e.Fn.Name == "json_match" {
			p := r.pathOf(e.Args[0])
			return indexed(p) && len(p.keys) == 0
		}
		if e.Fn.Name == "=" && constantStrings(e.Args[1]) != nil {
			arg = e.Args[0]
		}
	}
	// A json column stores each document verbatim, so rechecking an index match is cheap: the
	// document does not have to be reassembled from sub-columns.
	if plan.Contains(arg, r.isIndexedVerbatim) {
		return true
	}
	var p *path
	if call, ok := arg.(*plan.Call); ok && call.Fn.Name == "->>" {
		p, _ = r.extraction(call)
	} else if ok && call.Fn.Name == "jsonextractscalar" && len(call.Args) == 3 {
		p, _ = r.pinotPath(call)
	}
	if !indexed(p) || r.types(p) == 0 {
		return false
	}
	m := r.stored(p, r.types(p)&^nullType)
	return m == nil || !slices.Contains(m.Indexes, "inverted") && (m.Cardinality == 0 || m.Cardinality > maxScannedCardinality)
}
