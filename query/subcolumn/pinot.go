package subcolumn

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// pinotPath resolves the constant path argument, such as $.a[0], of a Pinot JSON function. It
// returns the leading object keys as p and the steps from the first possible array index on as
// rest.
func (r *rewriter) pinotPath(e *plan.Call) (p *path, rest []string) {
	text := constantStrings(e.Args[1])
	if p = r.parentOf(e.Args[0]); p == nil || text == nil {
		return nil, nil
	}
	steps, plain := pinotfn.JSONExtractPath(text[0])
	if p, rest = r.follow(p, steps); !plain || len(p.keys) == 0 {
		return nil, nil
	}
	return p, rest
}

// pinotExtraction rewrites jsonExtractScalar and jsonPathString. Both treat a NULL document like a
// missing path, so they can be applied to the value at the path instead.
func (r *rewriter) pinotExtraction(e *plan.Call) plan.Expr {
	defaultArg := pinotfn.TypeArgIndex + 1
	switch name := e.Fn.Name; {
	case name == "jsonpathstring":
		defaultArg = 2
	case name != "jsonextractscalar" && !strings.HasPrefix(name, "jsonextractas"):
		return nil
	}
	p, rest := r.pinotPath(e)
	if p == nil || slices.ContainsFunc(e.Args[2:], func(arg plan.Expr) bool { _, ok := arg.(*plan.Const); return !ok }) {
		return nil
	}
	if p.isVerbatim() && len(rest) > 0 {
		return nil
	}
	var direct plan.Expr
	switch m := r.stored(p, r.types(p)&^nullType); {
	case m == nil || len(rest) > 0:
	case e.Typ == schema.Text && m.Type != schema.JSONB:
		direct = r.text(p)
	default:
		direct = r.converted(p, m, e.Typ)
	}
	switch {
	case direct == nil && p.isVerbatim():
		if value := r.verbatimValue(p, schema.JSON); value != nil {
			return withArgs(e, value, textConst("$"))
		}
		return nil
	case direct == nil:
		return withArgs(e, r.valueAt(p, rest), textConst("$"))
	case len(e.Args) > defaultArg:
		return plan.OrElse(direct, e.Args[defaultArg])
	}
	return direct
}

// jsonMatch splits a JSON_MATCH condition into conditions on the paths below root.
func (r *rewriter) jsonMatch(root *path, e *plan.Call, text string) plan.Expr {
	cond := parseOnce(r.Planner, e, func() *jsonmatch.Cond {
		cond, err := jsonfn.ParseJSONMatch(r.Ctx, text)
		if err != nil || anyPath(cond, func(p jsonmatch.Path) bool { return len(p) == 0 || p[0].Array }) {
			return nil // leave the call unchanged; evaluating it reports any syntax error
		}
		return cond
	})
	if cond == nil {
		return nil
	}
	return r.matchCondition(root, cond, text)
}

func anyPath(c *jsonmatch.Cond, f func(jsonmatch.Path) bool) (found bool) {
	c.Tests(func(t *jsonmatch.Cond) { found = found || f(t.Path) })
	return found
}

func entersArray(p jsonmatch.Path) bool {
	return slices.ContainsFunc(p, func(s jsonmatch.Step) bool { return s.Array })
}

// matchCondition translates JSON_MATCH condition c into a never-NULL expression. label identifies c
// in the predicate cache.
func (r *rewriter) matchCondition(root *path, c *jsonmatch.Cond, label string) plan.Expr {
	withArrays := 0
	for _, arg := range c.Args {
		if anyPath(arg, entersArray) {
			withArrays++
		}
	}
	// If several operands of an AND look inside arrays, as in a[*].x = 1 AND a[*].y = 2, the same
	// array element must satisfy them all. Such an AND cannot be split into independent conditions.
	if c.Op == jsonmatch.OpTest || c.Op == jsonmatch.OpAnd && withArrays > 1 {
		return r.matchPaths(root, c, label)
	}
	args := make([]plan.Expr, len(c.Args))
	for i, arg := range c.Args {
		args[i] = r.matchCondition(root, arg, fmt.Sprint(label, " #", i+1))
	}
	if c.Op == jsonmatch.OpNot {
		return &plan.Not{Arg: args[0]}
	}
	return plan.FoldLogic(args, c.Op == jsonmatch.OpOr)
}

// matchPaths returns an expression that evaluates the JSON_MATCH condition c by reading only the
// paths that c references, instead of the whole document.
func (r *rewriter) matchPaths(root *path, c *jsonmatch.Cond, label string) plan.Expr {
	var paths []*path
	c.Tests(func(t *jsonmatch.Cond) {
		p := root
		for steps := t.Path; len(steps) > 0 && !steps[0].Array; steps = steps[1:] {
			p = p.child(steps[0].Key)
		}
		paths = append(paths, p)
	})
	if test, ok := c.Test.(*jsonmatch.Equals); ok && !entersArray(c.Path) && r.types(paths[0])&(arrayType|objectType) == 0 {
		var values []column.Value
		for _, v := range slices.Sorted(maps.Keys(test.Values)) {
			values = append(values, column.TextValue(v))
		}
		text := r.text(paths[0])
		return and(plan.NewIn(text, values, test.Not), notNull(text))
	}
	match := newFunc("match_paths", schema.Bool, func(call *fn.Call, i int) error {
		if call.Memo == nil {
			call.Memo = jsonmatch.NewMatcher(c, call.CancelCheck())
		}
		return jsonfn.PutMatch(call, call.Memo.(*jsonmatch.Matcher), call.Bytes(0, i))
	})
	return apply(match, r.project(root, paths), textConst(label))
}
