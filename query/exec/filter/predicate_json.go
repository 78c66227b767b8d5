package filter

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	costJSONTerm = 30.0  // nanoseconds to scan one indexed value of a JSON path
	costJSONRow  = 500.0 // nanoseconds to evaluate a condition for one JSON document
)

// jsonIndex returns the JSON index of a column, nil if it has none.
func (flt *Filter) jsonIndex(col int) segment.JSONIndex {
	if c, ok := flt.Cols[col].Source.(segment.JSONIndexed); ok {
		return c.JSON()
	}
	return nil
}

// findJSONMatch uses the JSON index for JSON_MATCH(column, condition).
func findJSONMatch(flt *Filter, ctx *fn.Context, col int, e plan.Expr) (*indexResult, error) {
	text, ok := columnCall(e, "json_match", col)
	if !ok {
		return nil, nil
	}
	x := flt.jsonIndex(col)
	if x == nil {
		return nil, nil
	}
	cond, err := jsonfn.ParseJSONMatch(ctx, string(text.B))
	if err != nil {
		return nil, err
	}
	return flt.queryJSONIndex(ctx, x, cond)
}

func (flt *Filter) queryJSONIndex(ctx *fn.Context, x segment.JSONIndex, cond *jsonmatch.Cond) (*indexResult, error) {
	bytes := x.MatchBytes(cond)
	if float64(x.Terms(cond))*costJSONTerm > flt.rowsHint*costJSONRow || !ctx.Account().TryReserve(bytes) {
		return nil, nil
	}
	defer ctx.Account().Release(bytes)
	docs, exact, covered, err := x.Match(cond, ctx.Canceled)
	if err != nil || !covered {
		return nil, err
	}
	return &indexResult{docs: docs, exact: exact, method: "json index"}, nil
}

// findJSONValue uses the JSON index for comparisons such as JSONEXTRACTSCALAR(column, '$.a',
// 'STRING') = 'x' or column->'a'->>'b' IN (…). Results are rechecked because the index ignores
// casts and defaults.
func findJSONValue(flt *Filter, ctx *fn.Context, col int, e plan.Expr) (*indexResult, error) {
	if _, isLookup := classify(e); isLookup {
		return nil, nil // a bare column has no path, so do not collect the constants
	}
	arg, values, ok := stringsCompared(e)
	if !ok {
		return nil, nil
	}
	path, ok := extractedPath(arg, col)
	if !ok {
		return nil, nil
	}
	x := flt.jsonIndex(col)
	if x == nil {
		return nil, nil
	}
	r, err := flt.queryJSONIndex(ctx, x, &jsonmatch.Cond{Path: path, Test: &jsonmatch.Equals{Values: values}})
	if r != nil {
		r.exact = false
	}
	return r, err
}

// stringsCompared matches arg = constant and arg IN (constants) for strings that do not look like
// JSON objects or arrays.
func stringsCompared(e plan.Expr) (arg plan.Expr, values map[string]bool, ok bool) {
	values = map[string]bool{}
	add := func(v column.Value) bool {
		b := bytes.TrimSpace(v.B)
		values[string(v.B)] = true
		return !v.Null && v.Type.IsText() && (len(b) == 0 || b[0] != '{' && b[0] != '[')
	}
	switch e := e.(type) {
	case *plan.In:
		if e.Negated {
			return nil, nil, false
		}
		for i := range e.List.N {
			if !add(e.List.Value(i)) {
				return nil, nil, false
			}
		}
		return e.Arg, values, true
	case *plan.Call:
		if e.Fn.Name != "=" || len(e.Args) != 2 {
			return nil, nil, false
		}
		l, r := e.Args[0], e.Args[1]
		if _, isConst := l.(*plan.Const); isConst {
			l, r = r, l
		}
		k, isConst := r.(*plan.Const)
		return l, values, isConst && add(k.Value)
	}
	return nil, nil, false
}

// extractedPath returns the JSON path of an expression that extracts a scalar from the column.
func extractedPath(e plan.Expr, col int) (jsonmatch.Path, bool) {
	call, ok := e.(*plan.Call)
	if !ok || len(call.Args) < 2 {
		return nil, false
	}
	k, ok := call.Args[1].(*plan.Const)
	if !ok || k.Value.Null {
		return nil, false
	}
	switch call.Fn.Name {
	case "->>":
		parent, ok := objectPath(call.Args[0], col)
		if !ok {
			return nil, false
		}
		return appendStep(parent, call.Args[0].Type(), k.Value)
	case "jsonextractscalar":
		if ref, ok := call.Args[0].(*plan.ColRef); !ok || ref.Index != col || len(call.Args) > 3 {
			return nil, false
		}
		if steps, ok := pinotfn.JSONExtractPath(string(k.Value.B)); ok {
			return memberPath(steps)
		}
	}
	return nil, false
}

// objectPath returns the JSON path of a chain of -> operators on column col, such as col->'a'->1.
// The bare column has the empty path.
func objectPath(e plan.Expr, col int) (jsonmatch.Path, bool) {
	switch e := e.(type) {
	case *plan.ColRef:
		return nil, e.Index == col
	case *plan.Call:
		if e.Fn.Name != "->" || len(e.Args) != 2 {
			return nil, false
		}
		k, ok := e.Args[1].(*plan.Const)
		if !ok || k.Value.Null {
			return nil, false
		}
		parent, ok := objectPath(e.Args[0], col)
		if !ok {
			return nil, false
		}
		return appendStep(parent, e.Args[0].Type(), k.Value)
	}
	return nil, false
}

func appendStep(p jsonmatch.Path, doc schema.Type, v column.Value) (jsonmatch.Path, bool) {
	switch {
	case v.Type.IsText():
		return append(p, jsonmatch.Step{Key: string(v.B)}), true
	// Index 0 is special: applied to a jsonb scalar, it returns the scalar itself.
	case v.Type.IsInteger() && (v.I > 0 || v.I == 0 && doc != schema.JSONB):
		return append(p, jsonmatch.Step{Array: true, Index: int(v.I)}), true
	}
	return nil, false
}

// memberPath builds a path of object keys. It rejects numeric steps, which could be keys or array
// indexes.
func memberPath(steps []string) (jsonmatch.Path, bool) {
	var p jsonmatch.Path
	for _, s := range steps {
		if _, err := strconv.Atoi(strings.TrimSpace(s)); err == nil {
			return nil, false
		}
		p = append(p, jsonmatch.Step{Key: s})
	}
	return p, len(p) > 0
}
